// Package owner is the data path of one volume. Its Owner orders the volume's reads and writes,
// encodes and replicates them to disks, and rebuilds, migrates and scrubs shards in the background.
//
// The package is pure: it has no goroutine, clock, socket or file. Events and the time go in; disk
// requests, Raft proposals and completions come out, so production and the simulator run the same
// code. It knows nothing of AoE, leases or Raft itself: package core decides when replies may be
// sent, package membership applies the proposals, and package store implements the disks.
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
// Read owner.go and config.go first. Then follow one write through queue.go, batching.go and
// commit.go.
//
//	takeover    fencing.go; recovery.go and force.go after the loss of metadata or of disks
//	power cuts  lostwrites.go, salvage.go
//	writes      queue.go, batching.go, groupcommit.go, stripewait.go, batch.go, encode.go,
//	            commit.go
//	reads       read.go, fetch.go, cache.go, readahead.go, inflightreads.go, strictread.go,
//	            unreadable.go; bypass.go for long reads
//	disks       disks.go, diskhealth.go, verdicts.go, flowcontrol.go, insynclist.go, shardmap.go
//	background  regionjob.go, regioncopy.go, regionlock.go; scheduler.go and throttle.go share the
//	            node between hosts and the three kinds of work below
//	resync      resync.go, resyncplan.go, dirtyblocks.go
//	migration   migration.go; relayoutcopy.go and relayoutwrite.go for a new layout
//	scrubbing   scrub.go, scrubschedule.go
package owner
