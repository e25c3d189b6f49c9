package core

import (
	"cmp"
	"slices"

	"clade/cluster/core/nvme/target"
	"clade/cluster/core/report"
	"clade/membership"
)

// nvmeRetryNs is when a proposal counts as lost.
const nvmeRetryNs = 200 * ms

// nvmeBarrier is the target's wait for everything that Raft has committed (N9).
type nvmeBarrier struct {
	id       uint64 // the target's; 0: none runs
	proposal uint64 // id of its first proposal
	retryNs  int64
	untilNs  int64
	applied  bool
	growing  volumes // other nodes may already have told hosts their new sizes
}

// Barrier implements target.Node.
func (x *nvmeFront) Barrier(id uint64) {
	x.barrier = nvmeBarrier{id: id, untilNs: x.out.now + target.BarrierMaxNs}
	x.again = true
}

func (x *nvmeFront) proposeBarrier() {
	b := &x.barrier
	if b.applied || x.out.now < b.retryNs || x.out.now >= b.untilNs {
		return
	}
	b.retryNs = x.out.now + nvmeRetryNs
	id, _ := x.out.propose(&membership.Barrier{}) // lost: proposed again
	b.proposal = cmp.Or(b.proposal, id)
}

// applied takes the id of one of this node's commands. Any that is not older than the barrier's
// first proposal will do.
func (x *nvmeFront) applied(id uint64) {
	b := &x.barrier
	if b.proposal != 0 && !b.applied && x.out.ids.made(id) && id >= b.proposal {
		b.applied = true
		b.growing = slices.Clone(x.growing)
	}
}

// informed reports whether this process has had the chance to learn its peers' sessions. A
// restarted owner would otherwise admit a clone, and the peers would disconnect the original (N13).
func (x *nvmeFront) informed() bool {
	x.informedNs = cmp.Or(x.informedNs, x.out.now+wholeReportsEveryNs+report.NodeDownNs)
	if x.out.now >= x.informedNs {
		return true
	}
	return !slices.ContainsFunc(x.nodes, func(n membership.Node) bool {
		peer := x.book.last(n.ID)
		return n.ID != x.out.self && n.NVMe != "" && (peer == nil || peer.hb == nil || peer.reports.unknown)
	})
}

func (x *nvmeFront) passBarrier() {
	b := &x.barrier
	grown := func(v *volume) bool { return v.nvme.sizeIsCurrent() }
	x.growing = slices.DeleteFunc(x.growing, grown)
	b.growing = slices.DeleteFunc(b.growing, grown)
	if x.informed() && b.applied && len(b.growing) == 0 {
		x.target.BarrierPassed(x.out.now, b.id)
		*b = nvmeBarrier{}
	}
}
