// Package raid defines what all parts of Clade share about an erasure-coded volume: identifiers,
// the volume's replicated state, its geometry, Reed-Solomon coding, and the messages between its
// owner and its disks. The data path itself is in package owner. Both packages are pure: they have
// no goroutine, clock, socket or file.
//
// docs/dev/protocol.md explains the protocol. Comments cite its rules by labels such as A.4.3 and
// I4, and the failures that they prevent (docs/dev/reasons.md) by labels such as C18 or "B: C18".
// Search docs/dev for a label to find it. Comments also use these letters:
//
//	W   the write set: the disks that commits wait for, which include all in-sync disks
//	J   the joining disks, which are being resynced
//	S   a stale disk's stale point: the disk is complete up to this seq
//	F   the disks with which a takeover continues; Z are those that have lost acknowledged writes
//	C0  the highest commit point that those disks report
//
// # Files
//
// Read ids.go, volume.go and geometry.go first.
//
//	state     volume.go, and command.go, which changes it; epochs.go, force.go, insynclist.go,
//	          migration.go, relayout.go. Raft applies this code, so it is part of the format.
//	data      geometry.go, coding.go, buffers.go
//	messages  request.go and message.go (owner and disks); io.go and status.go (owner and node)
//
// # Layout
//
// A volume is cut into extents; an extent has k+m shards on as many disks; a shard is a whole number of 1 MiB regions. A row is the k+m blocks
// of 4 KiB that have one block number in an extent's shards. Encoding, old bytes and rebuilding go by row, locks by region; the stripe unit only
// maps addresses.
//
//	volume  |<------- extent 0 ------->|<------- extent 1 ------->| ...
//	extent   unit0 unit1 .. unit(k-1) | unit k ...               (data, striped)
//	shard p |region 0|region 1| ...      each 1 MiB = 256 blocks of 4 KiB
//
// In region r the shard at position p has role (p - r) mod (k+m). Roles below k are data, the others parity: so parity is spread over all disks
// of an extent, and a disk has one role in a region.
package raid
