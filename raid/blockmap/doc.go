// Package blockmap implements snapshots and thin provisioning. It sits between the hosts' requests
// and the volume's owner, and translates addresses.
//
// A volume with a map has more 4 KiB blocks than hosts see. Its home blocks, 0 to Home-1, are the
// blocks that it had before its first snapshot; a thin volume has none. The pool follows them. It
// holds the map itself, and the data that is no longer stored in its home block. Map and data are
// ordinary blocks of the volume, so parity, journal, resync and takeover treat them alike.
//
// # The idea
//
// The map is a copy-on-write tree of four levels, with 512 entries per block. One block at a fixed
// address, the head, names the root of the live volume and the current generation. An entry gives
// the block that holds the data, and the generation in which the data was written there. Taking a
// snapshot copies nothing: it saves the root in the snapshot table, and begins a new generation.
//
// There are no reference counts. A block belongs to the live volume alone if it is newer than the
// volume's parent snapshot, the one that was last taken or rolled back to. Such a block is
// overwritten in place, which is the steady state. Any other write goes to a free block, and so do
// the map blocks above it that a snapshot still shares:
//
//	                          address 0          address 1
//	snapshot of generation 1  block 70, gen. 1   block 71, gen. 1
//	live volume, generation 2 block 70, gen. 1   block 95, gen. 2
//	the next write there      takes a new block  overwrites block 95
//
// Deleting a snapshot marks it in the table, and then compares its tree with its successor's, in
// small steps. A block is freed if it is newer than the snapshot's parent, and the successor no
// longer refers to it: block 71 above. The head records the progress, so the next owner resumes
// there. A rollback gives the live volume an older snapshot as its parent, so snapshots form a
// tree.
//
// Raft knows only the pool's extents and the number of rollbacks. Snapshots and their schedule are
// stored in the volume, where they change atomically with its data.
//
// # Invariants
//
// The label after each rule names the mutation that disables it, which TestHistories detects.
//
// After any crash, the map on disk matches the data, so it needs no log or repair of its own:
//
//   - A write's data and all map blocks that it changes form one request to the owner, which
//     commits atomically (V1).
//   - Every change of the map also writes the head. Requests that share a block keep their order,
//     so changes commit in the order in which they were made (V2).
//   - The cached map runs ahead of the disks. If a write that changes it is dropped, the owner
//     drops all writes that depend on it (raid.IO.Era), and the map discards its cache (V8).
//   - A change begins only if there is space for all of it, and everything that it needs is in
//     memory. Deleting needs no space, so a full volume can always recover (V11).
//
// A snapshot never changes once it has been reported:
//
//   - Each snapshot begins a new generation, or later writes would overwrite its blocks (V3).
//   - It is reported only when all writes that were in flight have ended, because some of them
//     still change its blocks (V5).
//   - A deletion starts only when its mark has committed and all reads of the snapshot have ended,
//     because from then on the live volume overwrites the blocks that they shared (V4).
//   - A deleted snapshot with two children stays, hidden, until it has only one. A comparison with
//     one child would free blocks that the other needs (V9).
//
// Hosts see an ordinary disk:
//
//   - Requests for the same block leave in order of admission, and a barrier waits for the writes
//     that are queued here (V12).
//   - A freed block is not reused while a read that was admitted earlier is in flight (V6).
//   - A read of an unmapped block returns zeros, but first reads the map block that says so. It
//     thus waits for pending changes, and never shows a trim that a crash could undo (V7).
//   - A newly allocated block is written in full, so its previous contents never show. A partial
//     write reads the old block first (V10).
//   - A free block that cannot be written, because its row has lost too many blocks, is skipped
//     (V13).
//
// The pool grows in parts. Before its last parts are returned to the disks, they are vacated
// (vacate.go), and nothing is left in them:
//
//   - No block is allocated in a part that is being vacated. Every owner learns of such parts from
//     the replicated state before its first write (V18).
//   - Data there is not overwritten in place, or a busy block would never leave (V15).
//   - Parts count as vacated only when their allocation bitmaps are empty (V17). They are checked
//     again after a dropped change (VACATE_RECOUNT).
//
// # Moving blocks
//
// A sweep (sweep.go) visits all addresses, and moves the blocks that are in the wrong place. Its
// cursor is stored in the head, so a takeover does not restart it (SWEEP_CURSOR). A move (move.go)
// copies up to 128 blocks, relinks the map blocks that refer to them, and frees the old blocks. If
// possible, that is one commit. But 2,016 snapshots may each have a leaf that refers to one block.
// The first commit then adds a move record to the head, and further commits do the rest. Commits
// are smaller if the volume's journal quota is small (MOVE_QUOTA).
//
// A move changes nothing but locations:
//
//   - A block moves in all trees (V16), including those of deleted snapshots (MOVE_HIDDEN). Equal
//     entries thus stay equal: snapshots stay shared, and incrementals do not grow.
//   - Entries keep their generation, or a shared block would look exclusive (MOVE_GENERATION).
//   - Only entries that name a place move. Original home blocks, whose entry is 0, stay.
//   - A move does not count as a write to the volume (MOVE_UNCHANGED).
//   - A block that is written (MOVE_OVERWRITTEN) or freed (MOVE_RELEASED) after its read was issued
//     leaves the move. A dropped change discards all that was read (MOVE_FORGET). Map blocks are
//     copied from the cache, in the turn that commits them.
//   - In a tree that is being deleted, the entries before the deletion's cursor do not count. Their
//     blocks may have been reused (MOVE_FREED).
//   - Unreadable data stays where it is (MOVE_LOST_DATA).
//
// While a record exists, the map behaves as if the move were complete:
//
//   - The record commits with the copies (MOVE_DURABLE), and block.entry applies it to every entry
//     that is read (MOVE_REDIRECT). Roots are not read that way, so they always move in one commit
//     (MOVE_ROOTS). No other move starts meanwhile (MOVE_ONE).
//   - The old blocks stay allocated, so no write can recreate an old entry (MOVE_KEEP_OLD).
//   - They are freed in a turn that sees all trees without an old entry (MOVE_RELINK_ALL), and that
//     has their bitmap blocks (MOVE_BITMAPS). The cache grows to hold all that (MOVE_PIN).
//   - If a tree is unreadable there (MOVE_LOST_MAP) or unwritable (MOVE_UNWRITABLE), no move
//     starts, and an existing record stays. Hosts and deletions continue.
//   - Earlier releases refuse a head with a record, so creating one needs a feature level
//     (MOVE_LEVEL). Finishing one does not, because a recovery can restore an earlier level.
//
// Defragmenting (defragment.go) uses the same moves. It is optional work, so it leaves 1,024 blocks
// free (DEFRAG_SPARE). Unless an operator has asked for it, it writes at most four blocks for each
// block that hosts have allocated (DEFRAG_CREDIT).
//
// # Free space and placement
//
// Bitmaps in the pool say which blocks are free. The allocator reads only as many of them
// as it needs, starting from hints in the head, and does bounded work in each turn. The placer
// keeps logical neighbours close together, so that a volume can still be read in order after years
// of snapshots. combine.go lets the writes of a stream share their copies of the map blocks.
//
//   - A hint is never taken for a count, and may name a page that no longer exists (HINT_RANGE).
//   - A page without usable blocks is skipped until one has rested (SKIP_RESTED), or a search has
//     failed (SKIP_RETRY).
//   - A stream relocates a block that it could overwrite only if that needs no new map block
//     (RELOCATE_OWNED), leaks nothing (RELOCATE_BITMAP), and space is at hand (RELOCATE_OPTIONAL,
//     RELOCATE_SPARE). So a thick volume without snapshots never waits for space. If the map
//     cannot be written, the host resends the write, which then stays in place (RELOCATE_RETRY).
//   - Combined writes leave before any later request (COMBINE_ORDER) and before each step of a move
//     (COMBINE_MOVE). They are dropped like writes in the owner's queue (COMBINE_FORGET,
//     COMBINE_DROP), and none fails because of another (COMBINE_BLAME).
//
// # Clones
//
// A clone (clone.go) inherits blocks from its parent, and has further rules. Their mutations are
// named in parentheses.
//
//   - Inherited is not zero: zeros that are written over an inherited block are stored as an entry
//     (INHERIT_ZEROS), and a partial write fetches the block first (INHERIT_PART).
//   - After each reply of the parent, a request walks the map again (INHERIT_REWALK). On a strict
//     volume it then reads from the clone's own disks, which confirm the epoch (INHERIT_STRICT).
//   - An unavailable parent never reads as zeros (INHERIT_LOST). Requests wait while it answers
//     others (INHERIT_BUSY). They end when a host is fenced (INHERIT_DROP), or after a silence of
//     one second (INHERIT_EXPIRE), which is longer for a slow parent (INHERIT_SLOW).
//   - A block that the parent has lost fails only the requests that need it (INHERIT_JOIN).
//   - Find and a full Changes include inherited blocks (INHERIT_FIND, INHERIT_SEND), and a clone is
//     never empty (INHERIT_EMPTY).
//   - A flatten writes only the base tree. It copies what the oldest tree inherits
//     (FLATTEN_OLDEST), ignores a tree that is being freed (FLATTEN_FREED), and never passes a
//     block that the parent cannot read (FLATTEN_LOST). Its end is reported only after it has
//     committed (FLATTEN_COMMIT).
//   - Base blocks are older than every snapshot, but are never overwritten in place
//     (BASE_IN_PLACE). The change that frees one also clears its entry (BASE_UNLINK), and Vacate
//     moves them like all other blocks (BASE_VACATE).
//   - Cancelling resets the cursor, unless the last step has been made (FLATTEN_VOID). The next
//     flatten begins only after the copies have been freed (FLATTEN_RESTART).
//
// # Where to read on
//
// translate.go has reads and writes, snapshots.go the snapshot table, and receive.go unfinished
// copies. sets.go holds writes for a group snapshot, which package cluster/core/groups explains.
// link.go stores the state of package cluster/core/replication. zeros.go decides when a block is
// unmapped, and readonly.go checks reads after a violated invariant. A salvage is the one event
// that breaks V1: seal.go, checksum.go, sparehead.go and durable.go prepare for it, and mend.go and
// freeze.go follow it.
//
// Map leaves three jobs to other types: loader.go reads the map's own blocks, allocator.go
// allocates and releases blocks, and placement.go chooses where the blocks of a write go.
package blockmap
