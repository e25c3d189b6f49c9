package owner

import (
	"slices"

	"clade/raid"
)

// A write passes through three stages, and many writes are in each at any time:
//
//  1. It waits in the queue, in the order of admission (queue.go).
//  2. It becomes part of a batch. The batch gets the next seq, and each disk that stores one of its
//     data or parity blocks gets a Prepare (batching.go). These participants append the blocks to
//     their journals, and acknowledge when they have synced.
//  3. The batch commits (this file). Its blocks become visible to reads, and hosts are answered.
//
// A commit waits for every participant in the write set, W, and not for a majority. Erasure coding
// needs any k blocks of a row to be of one version, so a disk that may be read later must not miss
// a write. It also makes a takeover simple: a batch that some participant lacks was never answered,
// and can be dropped.
//
// Batches commit in the order of their seqs, although they are acknowledged in any order. A later
// batch's parity is computed over the earlier batches' data, so it is valid only together with
// them. And one number, the commit point, then tells disks and later owners what is final.
//
// The write set is consulted when a batch commits, not when it is formed. A failed disk leaves the
// set once Raft has marked it stale, and the batches that waited for it then commit as they are.
//
// A commit costs no message and no sync. The disks learn the commit point with their next request,
// and only then overwrite the old blocks. docs/dev/protocol.md has an example.

// settle commits the oldest batches, as long as all their participants in the write set have
// acknowledged them (A.4.3).
func (o *Owner) settle() {
	if len(o.queue.batches) > 0 && !o.lists.mayCommit(o.disks) {
		return // the disks left in W have yet to hear that another one is out (D3)
	}
	for len(o.queue.batches) > 0 {
		b := o.queue.batches[0]
		acked, all := b.acked()
		if !all {
			return
		}
		// Stale keeps k disks of every extent in sync, and every row's parities are participants.
		o.guard.Require(acked > 0, "a batch has a participant left in W (I12)")
		o.queue.batches = slices.Delete(o.queue.batches, 0, 1)
		o.committed(b)
		o.forming.give(b)
	}
}

// acked returns how many participants in W have acknowledged the batch, and whether all have.
func (b *batch) acked() (n int, all bool) {
	for _, x := range b.disks {
		switch {
		case !x.inW:
		case x.chain.acked < b.seq:
			return n, false
		default:
			n++
		}
	}
	return n, true
}

// committed makes a batch visible: its participants learn of it with their next message, reads see it, initiators are answered.
func (o *Owner) committed(b *batch) {
	o.guard.Require(b.seq == o.commit+1, "batches commit in order")
	o.commit, o.commitTimers.movedNs = b.seq, o.now
	o.lists.noteChange()
	o.forming.groupCommit.committed(o.now, o.now-b.atNs, hostWrites(b.reqs...)+len(o.queue.writes), b.bytes)
	for _, x := range b.disks {
		if (x.inW || x.inJ) && b.seq >= x.chain.from {
			x.chain.touch = b.seq
		}
	}
	b.findDone(o.disks)
	result := raid.DoneWrite
	for _, br := range b.rows {
		if o.forming.encoder.unstored(&br) {
			result = raid.DoneMuted
		}
		for role, block := range br.fresh {
			o.shards.disk(br.row.key, role).chain.oweCommit(b.seq, o.now)
			if isNoParity(block) {
				o.cache.drop(br.row, role)
			} else if block != nil {
				done := o.shards.disk(br.row.key, role).part.done
				if t := o.shards.destination(br.row.key, role); t != nil {
					done = done && t.x.part.done
				}
				o.cache.install(br.row, role, block, done)
			}
		}
		o.guard.Require(br.row.commSeq < b.seq && b.seq <= br.row.pendSeq, "the batches of a row commit in order")
		br.row.commSeq = b.seq
		if br.row.pendSeq == b.seq {
			clear(br.row.pend)
		}
		o.locks.committed(br.row.key.Region())
		o.reads.away.written(br.row.key)
	}
	o.demoteWritten(b)
	for _, r := range b.reqs {
		o.queue.finish(r, result, nil)
	}
	o.queue.dirty = true
}

// findDone notes for every disk whether the owner may reuse the memory of its part of the batch. If one disk may still refer to its part, the shared
// request headers are left to the garbage collector.
func (b *batch) findDone(disks []*disk) {
	for _, x := range disks {
		x.part.done = true
	}
	for _, x := range b.disks {
		if x.part.done = x.chain.done(b.seq); !x.part.done {
			b.headers = nil
		}
	}
}
