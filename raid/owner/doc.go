// Package owner is the data path of one volume. Its Owner orders the volume's reads and writes,
// encodes and replicates them to disks, and rebuilds, migrates and scrubs shards in the background.
//
// The package is pure: it has no goroutine, clock, socket or file. Events and the time go in; disk
// requests, Raft proposals and completions come out, so production and the simulator run the same
// code. It knows nothing of AoE, leases or Raft itself: package core decides when replies may be
// sent, package membership applies the proposals, and package store implements the disks.
//
// The rules are in docs/dev/protocol.md. Labels such as A.4.5, C18 and I4 in comments refer to that
// page, and "B:" to its second part, reasons.md.
//
// # Files
//
// Read owner.go and config.go first. Then follow one write through queue.go, batching.go and
// commit.go.
//
//	takeover    fencing.go; recovery.go and force.go after the loss of metadata or of disks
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
