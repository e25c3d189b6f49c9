// Package blockmap lets a volume keep snapshots, and take room only for what was written. It stands between the requests of hosts and the volume's
// owner, and translates their addresses.
//
// A volume with a map has more blocks of 4 KiB than hosts see. Its home blocks, 0 to Home-1, are those that it had before its first snapshot; a thin
// volume has none. The pool follows. It holds the map itself, and the data that no longer lie at home. Map and data are ordinary blocks of the
// volume, so parity, journal, resync and takeover treat them alike.
//
// The map is a tree: 512 entries in a block, four levels. An entry says in which block the data lie, and in which generation they were written there.
// Each snapshot ends a generation and keeps the root of the tree. So a block belongs to the present alone if it is younger than the snapshot that the
// present goes back to. Then it is overwritten in place, which is the steady state. Otherwise the write takes a free block, and the map changes.
//
// The rules. Each can be switched off as a mutation, and TestHistories notices.
//
//	V1   The data of a write and all blocks of the map that it changes are one request, which commits whole or not at all.
//	V2   Each change of the map writes the head, too. Requests that share a block keep their order, so all changes commit in the order in which
//	     they were made.
//	V3   Each snapshot begins a new generation.
//	V4   The steps of a deletion begin when its mark has committed, and when all reads of the snapshot have ended: from then on the present
//	     overwrites in place what both had.
//	V5   A new snapshot is reported when all writes have ended that were under way: some of them still change blocks that it has.
//	V6   A freed block is not used while a read lasts that was admitted before.
//	V7   A read that finds no block, and so zeros, reads the block of the map that says so. Thus it waits for the changes of that block.
//	V8   If a write that changes the map is dropped, the owner drops all that rely on it (raid.IO.Era), and the map forgets what it knows.
//	V9   A snapshot that two others go back to stays, hidden, until only one does.
//	V10  A new place is written whole. For a part of a block, the old block is read first.
//	V11  A change of the map begins only if there is room for all of it, and all that it needs is in memory. Deleting takes no room.
//	V12  Requests for the same block leave in the order of admission, and a barrier waits for the writes that wait here.
//	V13  A free block that cannot be written, because its row has lost too many blocks, is passed over.
//	V15  Data in a part of the pool that is being vacated are not overwritten in place: they may have been read for their move.
//	V16  A block that moves is changed in all trees that name it, at once.
//	V17  Parts count as vacated when their bitmaps say so.
//	V18  No block is taken there. Every owner knows that from the replicated state, before its first write.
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
