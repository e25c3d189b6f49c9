package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

// Stories of Raft's state that is lost, and what the disks' in-sync lists say then
// (docs/dev/lost-state.md).

func init() {
	stories = append(stories, []story{
		{"R1", answeredWhenAllHaveStarted},
		{"R2", namedWhenCaughtUp},
		{"R3", othersAreToldFirst},
		{"UNSURE", whoWentOnAloneIsWaitedFor},
		{"ACCEPTED", whoWentOnAloneIsCopiedWhole},
		{"WIPED_EARLY", wipedDiskKnowsThatItIsOut},
	}...)
}

// forget takes Raft's state away, with all nodes. What it was at a version is found somewhere, and all disks but those that are away.
func (tr *trace) forget(version int, away ...DiskID) *tracedOwner {
	for _, w := range tr.owners {
		w.kill()
		w.pending = nil
	}
	tr.gone = NewDiskSet(away...)
	f := Found{Accepted: tr.accepted}
	for _, m := range tr.disks {
		if tr.gone.Has(m.ID()) {
			continue
		}
		f.Fence = max(f.Fence, m.Fence())
		if r := m.InSyncList(); r.Compare(f.InSyncList) > 0 {
			f.InSyncList = r
		}
	}
	v := tr.versions[version].Refound(f)
	v.SkipEpochs(uint16(len(tr.versions)))
	v.Ver = tr.v.Ver + 1
	tr.set(v)
	return tr.takeover()
}

func rostered(t testing.TB, l Layout) (*trace, *tracedOwner) {
	tr := newTrace(t, l)
	tr.rosters = true
	o := tr.serve()
	o.write(0, 1)
	tr.pass(second)
	return tr, o
}

// answeredWhenAllHaveStarted (R1): the takeover keeps 2, which C never had. If Raft forgets the takeover before a disk has heard of it, and A is
// away, then 2 never was.
func answeredWhenAllHaveStarted(t testing.TB) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	o.held = func(r DiskRequest) bool { return r.Env().Disk == diskC }
	o.begin(0, 2)
	tr.run()
	o.kill()
	tr.lose(diskC)
	n := tr.takeover()
	n.held = func(r DiskRequest) bool { return is[*ReqStart](r) }
	tr.run()
	if n.o.State() != OwnerActive {
		t.Fatalf("no takeover: %+v", n.o.Status())
	}
	if len(n.forward) > 0 {
		tr.want[0] = 2 // its initiator is answered
	}
	n = tr.forget(0, diskA)
	tr.until("B and C serve", func() bool { return n.o.State() == OwnerActive && n.o.Admitting() })
	tr.heal()
}

// namedWhenCaughtUp (R2): C joins. 2 commits on A alone, and C's last Fill is acknowledged before C has 2. Then A is lost.
func namedWhenCaughtUp(t testing.TB) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	tr.lose(diskC)
	tr.pass(second)
	o.write(0, 2)
	closing := false
	o.held = func(r DiskRequest) bool {
		ends := r.Env().Disk == diskC && last(r)
		closing = closing || ends
		return ends
	}
	tr.restore(diskC)
	tr.until("C is about to be filled", func() bool { return closing })
	o.write(0, 3)
	o.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqPrepare](r) }
	tr.run()
	tr.forget(0, diskA)
	tr.pass(6 * second)
	tr.heal()
}

// othersAreToldFirst (R3): C has left, 2 changes A alone, and B has not heard of that. Then A is lost.
func othersAreToldFirst(t testing.TB) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	o.held = func(r DiskRequest) bool { return r.Env().Disk == diskB && is[*ReqInSyncList](r) }
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	token := o.begin(0, 2)
	tr.run()
	if o.acked(token) {
		tr.want[0] = 2
	}
	tr.forget(0, diskA)
	tr.pass(6 * second)
	tr.heal()
}

// wipedDiskKnowsThatItIsOut (WIPED_EARLY): C was damaged, and is wiped. B has not heard of that, and A is lost.
func wipedDiskKnowsThatItIsOut(t testing.TB) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	o.write(0, 2)
	tr.pass(second)
	wiped := false
	o.held = func(r DiskRequest) bool {
		wiped = wiped || is[*ReqWipe](r)
		return (r.Env().Disk == diskB && is[*ReqInSyncList](r)) || (r.Env().Disk == diskC && is[*ReqFill](r))
	}
	tr.disk(diskC).Damage()
	tr.disk(diskC).Trust()
	o.cut(diskC)
	o.connect(diskC)
	tr.until("C is wiped", func() bool { return wiped })
	tr.forget(0, diskA)
	tr.pass(6 * second)
	tr.heal()
}

// whoWentOnAloneIsWaitedFor (UNSURE): A has gone on without B, and is away when B comes back to a Raft that knows neither.
func whoWentOnAloneIsWaitedFor(t testing.TB) {
	tr, o := rostered(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	tr.lose(diskB)
	tr.pass(second)
	o.write(0, 2)
	n := tr.forget(0, diskA)
	tr.pass(6 * second)
	if n.o.State() == OwnerActive {
		t.Fatal("old data is served")
	}
	tr.heal()
}

// whoWentOnAloneIsCopiedWhole (ACCEPTED): A has gone on without B and is given up, so B serves what it has. When A is found after all, nothing of it
// counts.
func whoWentOnAloneIsCopiedWhole(t testing.TB) {
	tr, o := rostered(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	tr.lose(diskB)
	tr.pass(second)
	o.write(0, 2)
	o.write(1, 2)
	tr.pass(second)
	tr.applyOn(diskA)
	tr.accepted = true
	n := tr.forget(0, diskA)
	tr.until("B serves", func() bool { return n.o.State() == OwnerActive && n.o.Admitting() })
	tr.want = map[int]byte{0: 1, 1: 0}
	n.mustRead(0, 1)
	for i := range 4 {
		n.write(BlocksPerRegion+i, 3) // B's history is now the longer one, and region 0 has changed on A alone
	}
	tr.restore(diskA)
	tr.heal()
}

// TestAcceptedLossMixesNothing: of 2+2, A and B have gone on alone, and C left before D. What C and D have is of two times: it is not served,
// accepted or not.
func TestAcceptedLossMixesNothing(t *testing.T) {
	tr, o := rostered(t, Layout{K: 2, M: 2, UnitBytes: 4096})
	tr.lose(diskC)
	tr.pass(second)
	o.write(0, 2)
	tr.lose(diskC + 1)
	tr.pass(second)
	o.write(0, 3)
	tr.accepted = true
	n := tr.forget(0, diskA, diskB)
	tr.pass(6 * second)
	if n.o.State() != OwnerDead {
		t.Fatalf("old and new data are mixed: %+v", n.o.Status())
	}
}

// TestRaftHasForgottenWhoIsInSync: a majority of nodes came back from a backup in which B was in sync, not C. The disks know better, and nobody had
// to say so.
func TestRaftHasForgottenWhoIsInSync(t *testing.T) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	old := len(tr.versions) - 1
	tr.lose(diskB)
	tr.pass(second)
	o.write(0, 2)
	n := tr.forget(old)
	v := tr.v.Clone()
	v.Unsure = false
	n.kill()
	tr.set(v)
	n = tr.serve()
	if !slices.ContainsFunc(tr.versions, func(v *Volume) bool { return v.Unsure && v.Ver > tr.v.Ver-9 }) {
		t.Error("it was not noticed")
	}
	n.mustRead(0, 2)
	tr.heal()
}
