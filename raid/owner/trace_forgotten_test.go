package owner_test

import (
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

// In these tests, disks return from a branch of history that Raft has forgotten and the volume has
// abandoned (docs/dev/lost-state.md).

func init() {
	stories = append(stories, []story{
		{"VOID", aForgottenWriteIsDiscarded},
		{"VOID", anAbandonedResyncIsDiscarded},
		{"NEXT_EPOCH", lastForgottenEpochIsVoid},
		{"VOID_SKIPPED", aDrillsWritesAreDiscarded},
		{"BEGUN_TWICE", forgottenEpochIsNotBegunAgain},
		{"SAME_EPOCH", forgottenEpochHadTheSameNumber},
		{"STEPS_OUTRANK", forgottenEpochWasLonger},
		{"KEEP_STALE", staleDiskKeepsWhatItHas},
	}...)
}

// onlyAKeepsTwo makes a failover keep the unacknowledged write of 2. Only A applies it: C is down,
// and B never learns of that epoch.
func onlyAKeepsTwo(t testing.TB, tr *trace, o *tracedOwner) *tracedOwner {
	t.Helper()
	o.held = func(r DiskRequest) bool { return r.Env().Disk == diskC }
	o.begin(0, 2)
	tr.run()
	o.kill()
	tr.lose(diskC)
	n := tr.takeover()
	n.held = func(r DiskRequest) bool { return is[*ReqStart](r) && r.Env().Disk == diskB }
	tr.run()
	tr.applyOn(diskA)
	if n.o.State() != OwnerActive || len(n.forward) > 0 {
		t.Fatalf("the setup has failed: %+v", n.o.Status())
	}
	// Pretend that C was about to rejoin. With the epoch's first in-sync list, the rule SAME_EPOCH
	// would already detect the forgotten epoch.
	r := tr.disk(diskA).InSyncList()
	tr.disk(diskA).LearnInSyncList(&InSyncList{Epoch: r.Epoch, No: r.No + 1, In: r.In.With(diskC)})
	return n
}

// mustVoidEpochOf checks the history itself, because a disk's discarded commit point also causes a
// full resync, which would hide the mistake.
func (tr *trace) mustVoidEpochOf(d DiskID) {
	if epoch := tr.disk(d).Fence(); !Void(tr.v.Hist, epoch) {
		tr.t.Fatalf("the forgotten epoch %d counts in %v", epoch, tr.v.Hist)
	}
}

// mustDistrustStaleDisks checks that Raft demands their full resync, whatever they notice
// themselves.
func (tr *trace) mustDistrustStaleDisks() {
	for _, m := range tr.v.Members {
		if !m.InSync && m.Stale != 0 {
			tr.t.Fatalf("disk %d counts as complete up to batch %d", m.Disk, m.Stale)
		}
	}
}

// aForgottenWriteIsDiscarded tests VOID. A failover keeps write 2, which only A applies. Raft
// forgets that failover while A is down, so the write is void. The volume continues on B and C,
// which have no record that A's region 0 has changed.
func aForgottenWriteIsDiscarded(t testing.TB) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	onlyAKeepsTwo(t, tr, o)
	n := tr.forget(0, diskA)
	tr.serves(n)
	tr.mustVoidEpochOf(diskA)
	for i := range 4 {
		n.write(2*BlocksPerRegion+i, 3) // in region 1
	}
	tr.heal()
}

// anAbandonedResyncIsDiscarded tests VOID on a three-way mirror. Only B has batches 2 and 3
// of epoch 1. A continues without them, and fully resyncs C as of its own batch 3. Then A and C are
// abandoned, and B continues with its batches.
func anAbandonedResyncIsDiscarded(t testing.TB) {
	tr, o := rostered(t, Layout{K: 1, M: 2, UnitBytes: 4096})
	o.held = func(r DiskRequest) bool { return r.Env().Disk != diskB }
	for val := byte(2); val <= 3; val++ {
		o.begin(0, val)
		tr.pass(10 * ms)
	}
	o.kill()
	tr.lose(diskB)
	tr.disk(diskC).Damage()
	n := tr.takeover()
	closing := false
	n.held = func(r DiskRequest) bool {
		ends := r.Env().Disk == diskC && last(r)
		closing = closing || ends
		return r.Env().Disk == diskC && (ends || (is[*ReqWipe](r) && n.o.Committed() < 3))
	}
	tr.serves(n)
	n.write(0, 7)
	n.write(1, 7)
	tr.until("C is about to be filled", func() bool { return closing })
	tr.accepted = true
	n = tr.forget(0, diskA, diskC)
	tr.serves(n)
	tr.want = map[int]byte{0: 3, 1: 0}
	n.mustRead(0, 3)
	tr.restore(diskC)
	tr.heal()
}

// lastForgottenEpochIsVoid tests NEXT_EPOCH. All logs are restored from backups at epoch 1, but all
// disks have started epoch 2. As in the test of VOID, only A has started epoch 3, which keeps 2,
// and A is down.
func lastForgottenEpochIsVoid(t testing.TB) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	backup := tr.v
	o.kill()
	o = tr.serve()
	tr.pass(second)
	n := onlyAKeepsTwo(t, tr, o)
	n.kill()
	n.pending = nil
	tr.gone = DiskSet{diskA}
	v := backup.Clone()
	v.Epoch, v.Ver = v.NextEpoch(tr.disk(diskB).Fence())-1, tr.v.Ver+1
	tr.set(v)
	n = tr.takeover()
	tr.serves(n)
	tr.mustVoidEpochOf(diskA)
	for i := range 4 {
		n.write(2*BlocksPerRegion+i, 3) // in region 1
	}
	tr.heal()
}

// staleDiskKeepsWhatItHas tests KEEP_STALE. C went down before block 1 changed. Then B and the Raft
// state are lost. Abandoning B loses only the writes that C has missed, not all of C's data.
func staleDiskKeepsWhatItHas(t testing.TB) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	o.write(1, 1)
	for i := range 8 {
		o.write(2*BlocksPerRegion+i, 1) // there B and C have the data
	}
	tr.pass(second)
	tr.leaveOut(diskC, DiskSet{diskA, diskB})
	o.write(1, 2)
	tr.pass(second)
	tr.forget(len(tr.versions)-1, diskB).kill()
	w := tr.giveUp(false, diskB)
	tr.serves(w)
	if n := tr.rightOrLost(w); n != 1 {
		t.Fatalf("%d blocks are errors, not the one that is lost", n)
	}
	tr.blank(diskB)
	tr.until("B is filled", func() bool { return tr.inSync(diskA, diskB, diskC) })
	tr.again(w)
	tr.heal()
}

// A and C continue without B, and C becomes stale at batch 2. Both are then abandoned, and B
// continues. That cluster's metadata is lost too. The surviving metadata lists C as merely stale,
// but C's batches up to 2 differ from B's.
func TestAbandonedDataStaysAbandoned(t *testing.T) {
	tr, o := rostered(t, Layout{K: 1, M: 2, UnitBytes: 4096})
	tr.leaveOut(diskB, DiskSet{diskA, diskC})
	o.write(0, 7)
	tr.pass(second)
	tr.leaveOut(diskC, DiskSet{diskA})
	old := len(tr.versions) - 1
	tr.accepted = true
	n := tr.forget(0, diskA, diskC)
	tr.serves(n)
	tr.want = map[int]byte{0: 1}
	for i := range 4 {
		n.write(BlocksPerRegion+i, 3) // in region 1
	}
	tr.accepted = false
	tr.serves(tr.forget(old, diskA))
	tr.heal()
}

// Raft records that C is complete up to some batch, but C has since been wiped and not resynced.
func TestAnEmptiedDiskIsNotStale(t *testing.T) {
	for _, late := range []bool{false, true} {
		tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
		o.write(1, 1)
		tr.leaveOut(diskC, DiskSet{diskA, diskB})
		old := len(tr.versions) - 1
		closing := false
		o.held = func(r DiskRequest) bool {
			ends := r.Env().Disk == diskC && is[*ReqFill](r)
			closing = closing || ends
			return ends
		}
		tr.disk(diskC).Damage()
		tr.restore(diskC)
		tr.until("C is wiped", func() bool { return closing })
		var away DiskSet
		if late {
			away = DiskSet{diskC}
		}
		n := tr.forget(old, away...)
		tr.serves(n)
		tr.heal()
	}
}

// resumeWithout resumes the volume from older metadata, and writes to region 1. The forgotten
// writes exist only on the missing disks, and are void.
func (tr *trace) resumeWithout(known *Volume, away ...DiskID) *tracedOwner {
	tr.want = map[int]byte{0: 1, 1: 1}
	tr.gone = NewDiskSet(away...)
	v := known.Clone()
	v.Ver = tr.v.Ver + 1
	tr.set(v)
	n := tr.takeover()
	tr.serves(n)
	for i := range 4 {
		n.write(BlocksPerRegion+i, 3)
	}
	return n
}

// aDrillsWritesAreDiscarded tests VOID_SKIPPED. In a drill, a second cluster is recovered from
// disk B of a mirror, replaces A, and writes. B then returns to the original cluster, which has
// continued on A. SAME_EPOCH does not apply, because B's in-sync list is not its epoch's first.
func aDrillsWritesAreDiscarded(t testing.TB) {
	tr, o := rostered(t, Layout{K: 1, M: 1, UnitBytes: 4096})
	o.write(1, 1)
	tr.pass(second)
	tr.leaveOut(diskB, DiskSet{diskA})
	home := tr.v
	tr.accepted = true
	drill := tr.forget(len(tr.versions)-1, diskA)
	tr.serves(drill)
	drill.write(0, 9)
	atHome := tr.disk(diskA)
	tr.disks[diskA-1] = raidtest.New(diskA)
	tr.bringBack(diskA, DiskSet{diskA, diskB}) // a new disk is in sync in A's place
	tr.pass(second)
	tr.applyOn(diskB)
	drill.kill()
	drill.pending = nil
	tr.disks[diskA-1] = atHome
	n := tr.resumeWithout(home, diskB)
	tr.restore(diskB)
	tr.until("B refuses the owner", func() bool { return n.o.State() == OwnerDead })
	v := tr.v.Clone()
	v.Epoch, v.Ver = v.NextEpoch(tr.disk(diskB).Fence())-1, v.Ver+1
	tr.set(v)
	tr.serves(tr.takeover())
	tr.heal()
}

// forgottenEpochIsNotBegunAgain tests BEGUN_TWICE. All logs are restored from backups that predate
// the volume's first epoch, which the disks have already started.
func forgottenEpochIsNotBegunAgain(t testing.TB) {
	tr, o := rostered(t, Layout{K: 2, M: 1, UnitBytes: 4096})
	o.write(1, 1)
	tr.pass(second)
	o.kill()
	o.pending = nil
	v := tr.versions[0].Clone()
	v.Ver = tr.v.Ver + 1
	tr.set(v)
	n := tr.takeover()
	tr.pass(second)
	if n.o.State() != OwnerDead {
		t.Fatalf("epoch %d begins a second time", tr.v.Epoch)
	}
	var fenced Epoch
	for _, e := range n.events {
		fenced = max(fenced, e.Fence)
	}
	v = tr.v.Clone()
	v.Epoch, v.Ver = v.NextEpoch(fenced)-1, v.Ver+1
	tr.set(v)
	tr.serves(tr.takeover())
	tr.heal()
}

// forgottenEpochHadTheSameNumber tests SAME_EPOCH. Only B has started epoch 2 and written in it.
// All logs are restored from backups at epoch 1 while B is down, so A starts a different epoch 2.
func forgottenEpochHadTheSameNumber(t testing.TB) {
	for _, later := range []bool{false, true} {
		tr, o := rostered(t, Layout{K: 1, M: 1, UnitBytes: 4096})
		o.write(1, 1)
		tr.pass(second)
		backup := tr.v
		o.kill()
		tr.lose(diskA)
		o = tr.takeover()
		tr.serves(o)
		o.write(0, 9)
		tr.pass(second)
		tr.applyOn(diskB)
		o.kill()
		o.pending = nil
		n := tr.resumeWithout(backup, diskB)
		if later {
			n.kill()
			tr.serves(tr.takeover())
		}
		tr.restore(diskB)
		tr.heal()
	}
}

// forgottenEpochWasLonger tests STEPS_OUTRANK on a three-way mirror. B and C served the forgotten
// epoch 2 for longer than A serves the new one. B is resynced while C stays down. The next owner
// must trust A's in-sync list, not B's list from the forgotten epoch.
func forgottenEpochWasLonger(t testing.TB) {
	tr, o := rostered(t, Layout{K: 1, M: 2, UnitBytes: 4096})
	o.write(1, 1)
	tr.pass(second)
	backup := tr.v
	o.kill()
	tr.lose(diskA)
	o = tr.takeover()
	tr.serves(o)
	tr.writesFor(o, 5, 9)
	o.kill()
	o.pending = nil
	n := tr.resumeWithout(backup, diskB, diskC)
	tr.bringBack(diskB, DiskSet{diskA, diskB}) // B is resynced
	n.write(0, 2)
	n.kill()
	n = tr.takeover()
	tr.serves(n)
	if !tr.inSync(diskA, diskB) {
		t.Fatalf("in sync: %v", tr.v.InSync())
	}
	n.mustRead(0, 2)
	tr.restore(diskC)
	tr.heal()
}
