// Package blockmap implements snapshots and thin provisioning. It sits between the hosts' requests
// and the volume's owner, and translates addresses.
//
// A volume with a map has more 4 KiB blocks than hosts see. Its home blocks, 0 to Home-1, are the
// blocks that it had before its first snapshot; a thin volume has none. The pool follows them. It
// holds the map itself, and the data that is no longer stored in its home block. Map and data are
// ordinary blocks of the volume, so parity, journal, resync and takeover treat them alike.
//
// The map is a tree of four levels, with 512 entries per block. An entry gives the block that holds
// the data, and the generation in which the data was written there. Each snapshot ends a generation
// and keeps the root of the tree. So a block belongs to the live volume alone if it is newer than
// the live volume's parent snapshot. Such a block is overwritten in place, which is the steady
// state. Any other write allocates a free block, and changes the map.
//
// Each of the following rules can be disabled as a mutation, which TestHistories detects.
//
//	V1   A write's data and all map blocks that it changes form one request, which commits
//	     atomically.
//	V2   Every change of the map also writes the head. Requests that share a block keep their
//	     order, so changes commit in the order in which they were made.
//	V3   Each snapshot begins a new generation.
//	V4   A deletion starts only when its mark has committed and all reads of the snapshot have
//	     ended, because from then on the live volume overwrites the blocks that they shared in
//	     place.
//	V5   A new snapshot is reported only when all writes that were in flight have ended, because
//	     some of them still change its blocks.
//	V6   A freed block is not reused while a read that was admitted earlier is in flight.
//	V7   A read of an unmapped block, which returns zeros, reads the map block that says so. It
//	     thus waits for pending changes of that map block.
//	V8   If a write that changes the map is dropped, the owner drops all writes that depend on
//	     it (raid.IO.Era), and the map discards its cached state.
//	V9   A deleted snapshot with two children stays, hidden, until it has only one.
//	V10  A newly allocated block is written in full. A partial write reads the old block first.
//	V11  A change of the map begins only if there is space for all of it, and everything that it
//	     needs is in memory. Deleting needs no space.
//	V12  Requests for the same block leave in order of admission, and a barrier waits for the
//	     writes that are queued here.
//	V13  A free block that cannot be written, because its row has lost too many blocks, is
//	     skipped.
//	V15  Data in a part of the pool that is being vacated is not overwritten in place, because
//	     it may already have been read for relocation.
//	V16  A relocated block is updated atomically in all trees that refer to it.
//	V17  Parts count as vacated when their bitmaps say so.
//	V18  No block is allocated in a part that is being vacated. Every owner learns of such parts
//	     from the replicated state before its first write.
//
// A clone (clone.go) inherits blocks from its parent, and has further rules. Their mutations are
// named in parentheses.
//
//   - Inherited is not zero: zeros that are written over an inherited block are stored as an entry
//     (INHERIT_ZEROS), and a partial write fetches the block first (INHERIT_PART).
//   - After each reply of the parent, a request walks the map again (INHERIT_REWALK). On a strict
//     volume it then reads from the clone's own disks, which confirm the epoch (INHERIT_STRICT).
//   - An unavailable parent never reads as zeros (INHERIT_LOST). Requests wait for it for one
//     second (INHERIT_EXPIRE), and not at all when a host is fenced (INHERIT_DROP).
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
// The rules of unfinished copies are in receive.go, and their mutations are named COPY and CLONE.
//
// Sets (sets.go) holds writes while several volumes take their snapshots: see docs/dev/groups.md.
//
// A replicated volume has a Link (link.go). Its rules are in docs/dev/replication.md.
package blockmap
