package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
)

// Stories in which the cluster metadata is lost, so that the on-disk in-sync lists decide
// (docs/dev/lost-state.md).

func init() {
	stories = append(stories, []story{
		{"D1", answeredWhenAllHaveStarted},
		{"D2", namedWhenCaughtUp},
		{"D3", othersAreToldFirst},
		{"UNSURE", aPossiblyNewerDiskIsAwaited},
		{"ACCEPTED", aDiscardedNewerDiskIsResynced},
		{"WIPED_EARLY", wipedDiskKnowsThatItIsOut},
	}...)
}

// forget kills all owners, and recovers the volume from an earlier version of its metadata, with
// all disks except those in away.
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

// answeredWhenAllHaveStarted (D1): the takeover keeps write 2, which C never received. If Raft
// loses the takeover before any disk has recorded it, and A is missing, then write 2 is lost.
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
		tr.want[0] = 2 // the write is acknowledged
	}
	n = tr.forget(0, diskA)
	tr.until("B and C serve", func() bool { return n.o.State() == OwnerActive && n.o.Admitting() })
	tr.heal()
}

// namedWhenCaughtUp (D2): C is resyncing. Write 2 commits on A alone, and C's last Fill is
// acknowledged before C has that write. Then A is lost.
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
	tr.until("C is about to finish its resync", func() bool { return closing })
	o.write(0, 3)
	o.held = func(r DiskRequest) bool { return r.Env().Disk == diskC && is[*ReqPrepare](r) }
	tr.run()
	tr.forget(0, diskA)
	tr.pass(6 * second)
	tr.heal()
}

// othersAreToldFirst (D3): C has become stale, but B has not recorded that yet. Write 2 changes
// only A. Then A is lost.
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

// wipedDiskKnowsThatItIsOut (WIPED_EARLY): the damaged disk C is wiped before B has recorded that C
// is stale. Then A is lost.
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

// aPossiblyNewerDiskIsAwaited (UNSURE): A has served writes without B. The volume is then recovered
// from B and from metadata that predates B's failure.
func aPossiblyNewerDiskIsAwaited(t testing.TB) {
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

// aDiscardedNewerDiskIsResynced (ACCEPTED): A has served writes without B, but its loss is
// accepted, so B serves older data. When A returns, none of its data may be used.
func aDiscardedNewerDiskIsResynced(t testing.TB) {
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
	tr.mustDistrustStaleDisks()
	tr.want = map[int]byte{0: 1, 1: 0}
	n.mustRead(0, 1)
	for i := range 4 {
		n.write(BlocksPerRegion+i, 3) // B's history is now the longer one, and region 0 has changed on A alone
	}
	tr.restore(diskA)
	tr.heal()
}

// In a 2+2 volume, first C and then D became stale, and A and B are lost. C and D hold data from
// different times, which must not be served even if the loss is accepted.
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

// A majority of the nodes is restored from a backup that lists the stale disk B as in sync. The
// on-disk lists correct that without an operator.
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
		t.Error("the volume was never marked unsure")
	}
	n.mustRead(0, 2)
	tr.heal()
}
