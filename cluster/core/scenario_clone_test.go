package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// cloning asks for a clone of a snapshot, or without a name of the live volume.
func cloning(snapshot string, slot membership.Slot) wire.SnapshotRequest {
	return wire.SnapshotRequest{Op: wire.SnapshotClone, Name: snapshot, Clone: &wire.CloneRequest{
		Volume: membership.Create{Slot: slot, Name: fmt.Sprint("c", slot), Identity: membership.Identity{MACs: 1}}}}
}

// clone makes a clone, and waits until it is served.
func (l *lab) clone(parent raid.VolumeID, q wire.SnapshotRequest) raid.VolumeID {
	l.t.Helper()
	r := l.snap(l.running().id, parent, q)
	if r.Err != "" {
		l.t.Fatalf("clone: %s", r.Err)
	}
	l.until("the clone is served", func() bool { return l.server(q.Clone.Volume.Slot) != nil })
	return r.Snapshots.Clone
}

func (l *lab) running() *box {
	return l.boxes[slices.IndexFunc(l.boxes, func(b *box) bool { return b.node != nil })]
}

// beginSnap is snap without the wait: the function has the reply once there is one.
func (l *lab) beginSnap(b *box, vol raid.VolumeID, q wire.SnapshotRequest) func() *wire.AdminReply {
	l.next++
	r := wire.AdminRequest{ID: l.next, Kind: "snapshot", Vol: vol, Snapshot: &q}
	b.input(func(now int64) { b.node.Admin(now, r) })
	return func() *wire.AdminReply { return l.calls[r.ID] }
}

// reads fails unless the first blocks of a slot are filled with these values.
func (s *station) reads(slot membership.Slot, want ...byte) {
	s.lab.t.Helper()
	for b, value := range want {
		s.got, s.when = nil, nil
		if got := s.read(slot, 8*uint64(b)); got != value {
			s.lab.t.Fatalf("block %d of slot %d has %d, not %d", b, slot, got, value)
		}
	}
}

// volumeStatus returns the status of a slot, once its owner has reported.
func (l *lab) volumeStatus(slot membership.Slot) (*report.Status, *report.VolumeStatus) {
	l.pass(400 * ms)
	st := l.running().status()
	return st, &st.Volumes[slices.IndexFunc(st.Volumes, func(v report.VolumeStatus) bool { return v.Slot == slot })]
}

// problemWith returns the text of the problem whose key ends with a suffix, or "".
func problemWith(st *report.Status, suffix string) string {
	for _, p := range st.Problems {
		if strings.HasSuffix(p.Key, suffix) {
			return p.What + "; " + p.Do
		}
	}
	return ""
}

// parentLab has a thin parent in slot 1, on the disk of node 3 alone, and owned by that node. Its
// first three blocks were 1 at the snapshot "base", and are 2 now.
func parentLab(t *testing.T) (*lab, raid.VolumeID, *station) {
	l := runningLab(t, 3)
	parent := l.must(1, &membership.Create{Slot: 1, Name: "v1", SizeBytes: 8 << 20, Thin: true, Disks: l.box(3).disks,
		Layout: raid.Layout{K: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}}).Volume
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	l.moveTo(parent, 1, 3)
	s := l.station(1)
	s.fill(0, 3, 1)
	l.mustSnap(parent, wire.SnapshotCreate, "base")
	s.fill(0, 3, 2)
	return l, parent, s
}

// cloneLab adds a clone of "base" in slot 2, which does not depend on node 3 for its own blocks.
func cloneLab(t *testing.T) (l *lab, parent, clone raid.VolumeID, s *station) {
	l, parent, s = parentLab(t)
	q := cloning("base", 2)
	q.Clone.Volume.Layout, q.Clone.Volume.Disks = raid.Layout{K: 1, M: 1}, slices.Concat(l.box(1).disks, l.box(2).disks)
	q.Clone.Volume.ExtentMiB = 16
	clone = l.clone(parent, q)
	l.moveTo(clone, 2, 2)
	return l, parent, clone, s
}

func TestACloneReadsItsSnapshotWhereverTheOwnersAre(t *testing.T) {
	l, parent, clone, s := cloneLab(t)
	s.reads(2, 1, 1, 1, 0)
	s.put(2, 0, 5)
	s.put(2, 8, 0)
	for _, owner := range []raid.NodeID{2, 1, 3} {
		l.moveTo(parent, 1, owner)
		s.reads(2, 5, 0, 1, 0)
	}
	l.moveTo(clone, 2, 1)
	l.setCut(1, 3, true) // fetches go through node 2
	s.reads(2, 5, 0, 1)
	l.setCut(1, 3, false)
	s.reads(1, 2, 2, 2)

	_, v := l.volumeStatus(2)
	if o := v.Origin; o == nil || o.Parent != "v1" || o.Snapshot != "base" || o.State != report.OriginLinked ||
		o.Ancestors != 1 || o.Unavailable != "" || v.Tolerates != 0 {
		t.Errorf("the clone tolerates %d failures, and its origin is %+v", v.Tolerates, o)
	}
	if x := l.mustSnap(parent, wire.SnapshotList, "")[0]; !slices.Equal(x.Clones, []string{"c2"}) ||
		!slices.Equal(x.PinnedBy, []string{"clone"}) {
		t.Errorf("the snapshot is %+v", x)
	}
}

func TestACloneIsAFullVolume(t *testing.T) {
	l, _, clone, s := cloneLab(t)
	s.put(2, 0, 5)
	own := l.mustSnap(clone, wire.SnapshotCreate, "own")[0]
	s.put(2, 8, 6)
	l.snap(1, clone, showing("own", 8))
	s.reads(8, 5, 1, 1, 0)
	s.identity(2)
	l.mustSnap(clone, wire.SnapshotRollback, "own")
	s.reads(2, 5, 1, 1, 0)

	step := func(q wire.TransferRequest) *wire.TransferReply {
		q.Stream.ID, q.Stream.Size = own.RawID(), own.SizeBytes
		return l.snap(1, clone, wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &q}).Snapshots.Transfer
	}
	var sent []byte
	for at := (transfer.Header{}); at.From < own.SizeBytes; {
		r := step(wire.TransferRequest{Step: wire.StepChanges, Stream: at})
		if at.From = r.Next; len(r.Spans) > 0 {
			sent = append(sent, step(wire.TransferRequest{Step: wire.StepRead, Spans: r.Spans}).Data...)
		}
	}
	if len(sent) != 3*raid.BlockBytes || sent[0] != 5 || sent[len(sent)-1] != 1 {
		t.Errorf("a full send has %d bytes", len(sent))
	}
	found := s.ask(aoe.AppendATARequest(nil, s.header(2), aoe.ATA{Sectors: 1, Command: aoe.ATAFindData, LBA: 16}))
	if d, _ := aoe.ParseDataRange(found.Frame[aoe.ATAHeaderBytes:], 16); d.From != 16 || d.To < 24 {
		t.Errorf("block status finds data at %+v", d)
	}

	l.must(1, &membership.Grow{Vol: clone, SizeBytes: 16 << 20})
	l.must(1, &membership.VolumeRename{Vol: clone, Name: "other"})
	l.must(1, &membership.SetLimit{Vol: clone, IOPS: new(uint32(1000))})
	l.until("it has grown", func() bool { return l.box(1).node.State().Volume(clone).SizeBytes() == 16<<20 })
	s.expectSector(2, 12<<11, 0)
	s.put(2, 12<<11, 7)
	l.clone(clone, cloning("", 3))
	if s.reads(3, 5, 1, 1, 0); s.read(3, 12<<11) != 7 {
		t.Error("its own clone lacks a write")
	}
}

func TestALiveCloneFreesItsSnapshot(t *testing.T) {
	l := runningLab(t, 3)
	parent, s := l.create(1, 2, 1), l.station(1)
	s.put(1, 0, 1)
	r := l.snap(2, parent, cloning("", 1))
	if r.Code != refusal.Exists || l.box(2).node.State().Volume(parent).Pool != nil {
		t.Errorf("a clone in a used slot: %+v; or the parent has got a pool for it", r)
	}
	first, second := l.clone(parent, cloning("", 2)), l.clone(parent, cloning("", 3))
	s.put(1, 0, 2)
	third := l.clone(parent, cloning("", 4))
	s.reads(3, 1, 0)
	s.reads(4, 2, 0)
	for _, step := range []struct {
		remove    raid.VolumeID
		snapshots int
	}{{first, 2}, {third, 1}, {second, 0}} {
		l.operate(1, wire.AdminRequest{Kind: "delete", Vol: step.remove})
		if l.pass(600 * ms); len(l.listed(parent)) != step.snapshots {
			t.Fatalf("without volume %d the parent has %v", step.remove, l.listed(parent))
		}
	}
}

func TestFiftyClonesAreMadeTogether(t *testing.T) {
	l := runningLab(t, 3)
	parent, s := l.createThin(1, 8<<20), l.station(1)
	s.put(1, 0, 1)
	var replies []func() *wire.AdminReply
	began := l.now
	for i := range membership.Slot(50) {
		replies = append(replies, l.beginSnap(l.boxes[i%3], parent, cloning("", 2+i)))
	}
	for i, reply := range replies {
		if l.until("a clone is made", func() bool { return reply() != nil }); reply().Err != "" {
			t.Fatalf("clone %d: %s", i, reply().Err)
		}
	}
	if took := l.now - began; took > 2*second || len(l.listed(parent)) != 1 {
		t.Errorf("they took %d ms, and the snapshots %v", took/ms, l.listed(parent))
	}
	s.reads(51, 1, 0)
}

func TestAChainOfClonesEndsAtItsLimit(t *testing.T) {
	l, _, last, s := cloneLab(t)
	for slot := membership.Slot(3); slot < 2+membership.MaxAncestors; slot++ {
		last = l.clone(last, cloning("", slot))
	}
	s.reads(5, 1, 1, 1, 0)
	if r := l.snap(1, last, cloning("", 9)); r.Code != refusal.TooDeep || len(l.listed(last)) != 0 {
		t.Errorf("a fifth generation: %+v; snapshots %v", r, l.listed(last))
	}
}

// TestACloneIsMadeOnceThroughAFailover: the parent's owner dies between the commit and its answer.
func TestACloneIsMadeOnceThroughAFailover(t *testing.T) {
	l := runningLab(t, 3)
	parent := l.createThin(1, 8<<20)
	l.moveTo(parent, 1, 3)
	reply := l.beginSnap(l.box(1), parent, cloning("", 2))
	l.until("the clone exists", func() bool { return l.box(1).node.State().Slot(2) != nil })
	l.box(3).kill()
	l.box(3).proveDeath()
	l.until("the request is answered", func() bool { return reply() != nil })
	if r := reply(); r.Err != "" || r.Snapshots.Clone != l.box(1).node.State().Slot(2).ID() {
		t.Errorf("%+v", r)
	}
}

func TestAParentAndItsSnapshotAreNotDeleted(t *testing.T) {
	l, parent, clone, s := cloneLab(t)
	l.moveTo(parent, 1, 2) // a new owner knows the pin, too
	epoch := l.box(1).node.State().Volume(parent).Data.Epoch
	for _, r := range []wire.AdminReply{
		l.snap(2, parent, wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: "base"}),
		l.operate(2, wire.AdminRequest{Kind: "delete", Vol: parent}),
		l.operate(2, wire.AdminRequest{Kind: "delete", Vol: parent, DryRun: true}),
		l.operate(2, wire.AdminRequest{Kind: "delete", Vol: parent, AfterClones: true}),
	} {
		if r.Code != refusal.InUse || !strings.Contains(r.Err, "c2") {
			t.Fatalf("%+v", r)
		}
	}
	for _, b := range l.boxes {
		dry := wire.AdminRequest{Kind: "delete", Vol: parent, DryRun: true, AfterClones: true}
		if r := l.operate(b.id, dry); r.Err != "" {
			t.Errorf("a dry run after the clones: %+v", r)
		}
	}
	l.pass(second)
	if d := l.box(1).node.State().Volume(parent).Data; d.Epoch != epoch || d.Released == epoch {
		t.Error("a refused deletion or a dry run has interrupted the parent")
	}
	s.identity(1)
	l.mustSnap(parent, wire.SnapshotRollback, "base")
	s.put(1, 0, 9)
	s.reads(2, 1, 1, 1, 0)
	l.operate(2, wire.AdminRequest{Kind: "delete", Vol: clone})
	l.mustSnap(parent, wire.SnapshotDelete, "base")
}

// TestAHoldLastsWhileItsCommandCanApply: the owner's proposals do not reach the leader for 40 s.
func TestAHoldLastsWhileItsCommandCanApply(t *testing.T) {
	l := newLab(t, 3)
	l.found()
	vol := l.createThin(1, 8<<20)
	lead, _ := l.box(1).node.group.Leader()
	owner := l.box(lead%3 + 1)
	l.moveTo(vol, 1, owner.id)
	l.mustSnap(vol, wire.SnapshotCreate, "base")
	state := owner.node.State()
	id := state.NextVolume
	owner.loses = func(m *wire.PeerMessage) bool { return len(m.Raft.GetEntries()) > 0 }
	l.beginSnap(owner, vol, showing("base", 9))
	l.pass(32 * second)
	remove := wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: "base"}
	if r := l.snap(owner.id, vol, remove); r.Code != refusal.InUse || state.NextVolume != id {
		t.Fatalf("while the export can still apply, a deletion gets %+v", r)
	}
	owner.loses = nil
	l.until("the id is used up", func() bool { return state.NextVolume > id })
	if l.mustSnap(vol, wire.SnapshotHide, "base"); len(l.mustSnap(vol, wire.SnapshotDelete, "base")) != 0 {
		t.Error("the snapshot stays")
	}
}

// TestASnapshotThatIsBeingClonedIsNotDeleted: the deletion comes while Raft decides on the clone.
func TestASnapshotThatIsBeingClonedIsNotDeleted(t *testing.T) {
	l, parent, s := parentLab(t)
	owner := l.server(1)
	owner.hung = true
	clone := l.beginSnap(owner, parent, cloning("base", 2))
	l.pass(20 * ms)
	remove := l.beginSnap(owner, parent, wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: "base"})
	l.pass(20 * ms)
	owner.unhang()
	l.until("both are answered", func() bool { return clone() != nil && remove() != nil })
	if clone().Err != "" || remove().Code != refusal.InUse {
		t.Fatalf("clone: %q; delete: %q", clone().Err, remove().Err)
	}
	s.reads(2, 1)
}

func TestASilentParentNeitherReadsAsZerosNorDelaysFencing(t *testing.T) {
	l, _, clone, s := cloneLab(t)
	x, y := l.host(2), l.host(3)
	s.identity(2)
	l.must(1, attach(clone, "h2", "h3"))
	x.put(2, 0, 5)
	l.box(3).kill()
	l.box(3).proveDeath()
	for range 4 {
		if !x.unanswered(x.readRequest(2, 8)) {
			t.Fatal("an inherited block is read without the parent")
		}
	}
	x.reads(2, 5)
	st, v := l.volumeStatus(2)
	if text := problemWith(st, "-clones"); !strings.Contains(text, "e7.1 (v1) is not served") ||
		!strings.Contains(text, "e7.2 (c2)") || v.Health == "healthy" {
		t.Errorf("the clone is %s, and status says %q", v.Health, text)
	}
	partial := func(h *station) []byte { // it has to fetch the rest of its block
		ata := aoe.ATA{AFlags: aoe.AFlagExtended | aoe.AFlagWrite, Sectors: 1, Command: aoe.ATAWriteExt, LBA: 8}
		return append(aoe.AppendATARequest(nil, h.header(2), ata), make([]byte, aoe.SectorBytes)...)
	}
	for _, fence := range []func() wire.AdminReply{
		func() wire.AdminReply { return l.command(1, detach(clone, "h2")) },
		func() wire.AdminReply {
			return l.operate(1, wire.AdminRequest{Kind: "control", Vol: clone,
				Control: &aoe.ControlRequest{Kind: aoe.ControlReserveForce, MACs: []aoe.MAC{s.mac}}})
		},
	} {
		l.transmit(nil, partial(x))
		l.transmit(nil, partial(y))
		l.pass(ms)
		began := l.now
		if r := fence(); r.Err != "" || l.now-began > 200*ms {
			t.Errorf("a fence took %d ms: %+v", (l.now-began)/ms, r)
		}
	}
	l.operate(1, wire.AdminRequest{Kind: "control", Vol: clone,
		Control: &aoe.ControlRequest{Kind: aoe.ControlReserveForce}})
	l.box(3).start(true)
	l.until("the parent is served", func() bool { return l.server(1) != nil })
	l.pass(second)
	if st, _ = l.volumeStatus(2); problemWith(st, "-clones") != "" {
		t.Errorf("the problem stays: %+v", st.Problems)
	}
	y.reads(2, 5, 1, 1)
}

// TestAFetchFollowsTheParentsOwner: a read that is sent once gets its answer from the next owner.
func TestAFetchFollowsTheParentsOwner(t *testing.T) {
	l, parent, _, s := cloneLab(t)
	l.moveTo(parent, 1, 1)
	s.reads(2, 1)
	l.box(1).loses = func(m *wire.PeerMessage) bool { return m.Fetched != nil }
	read, began := s.readRequest(2, 16), l.now
	l.transmit(nil, read)
	l.moveTo(parent, 1, 3)
	l.until("the read is answered", func() bool { return s.answer(read) != nil })
	if took := l.now - began; took > 150*ms {
		t.Errorf("it took %d ms", took/ms)
	}
}

// fetchAt gives the owner of a volume fetches as if node 1 had sent them, and returns the replies.
func (l *lab) fetchAt(owner *box, fetches ...wire.Fetch) (replies []*wire.Fetched) {
	owner.loses = func(m *wire.PeerMessage) bool {
		if m.Fetched != nil && m.Fetched.Clone > 100 {
			replies = append(replies, m.Fetched)
		}
		return false
	}
	owner.input(func(now int64) {
		for i := range fetches {
			owner.node.Peer(now, 1, &wire.PeerMessage{Fetch: &fetches[i]})
		}
	})
	l.pass(100 * ms)
	return replies
}

// TestAnEarlierOwnerDoesNotAnswerAFetch: it would report a snapshot of its successor as missing.
func TestAnEarlierOwnerDoesNotAnswerAFetch(t *testing.T) {
	l, parent, _ := parentLab(t)
	f := wire.Fetch{Clone: 101, Parent: parent, Epoch: l.box(3).node.vols.of(parent).Epoch,
		Snapshot: [16]byte{1}, To: 1}
	if got := l.fetchAt(l.box(3), f); len(got) != 1 || got[0].Outcome != wire.FetchMissing {
		t.Fatalf("a fetch of an unknown snapshot gets %+v", got)
	}
	if f.Epoch++; len(l.fetchAt(l.box(3), f)) != 0 {
		t.Error("a fetch for the next epoch is answered")
	}
}

func TestAClonesFetchesAreBounded(t *testing.T) {
	l, parent, s := parentLab(t)
	owner := l.box(3)
	f := wire.Fetch{Clone: 101, Parent: parent, Epoch: owner.node.vols.of(parent).Epoch,
		Snapshot: l.mustSnap(parent, wire.SnapshotList, "")[0].RawID()}
	var flood []wire.Fetch
	for f.From = range uint64(3000) {
		f.To = f.From + 1
		flood = append(flood, f, f)
	}
	f.Clone, f.From, f.To = 102, 0, 1
	got := l.fetchAt(owner, append(flood, f)...)
	other := func(r *wire.Fetched) bool { return r.Clone == 102 && r.Data[0] == 1 }
	if len(got) != 1024+1 || !slices.ContainsFunc(got, other) {
		t.Errorf("%d fetches are answered; or not that of the other clone", len(got))
	}
	if s.reads(1, 2); owner.node.front.Mapped.MapOf(parent).Fetches.Open() != 0 {
		t.Error("fetches stay open")
	}
}

// TestAnOriginThatIsGoneFailsReads: a recovery from older metadata revives a clone whose snapshot
// was deleted.
func TestAnOriginThatIsGoneFailsReads(t *testing.T) {
	l, parent, s := parentLab(t)
	base, owner := l.mustSnap(parent, wire.SnapshotList, "")[0], l.box(3)
	l.mustSnap(parent, wire.SnapshotDelete, "base")
	s.fill(3, 9, 3) // it reuses the snapshot's blocks
	state := owner.node.State()
	wants := &owner.node.front.Wants
	wants.Commands = append(wants.Commands, &membership.Clone{
		Epoch: state.Volume(parent).Data.Epoch, ID: state.NextVolume,
		Volume: cloning("", 2).Clone.Volume.WithDefaults(state.Volume(parent), base.SizeBytes),
		Origin: membership.Origin{Parent: parent, Snapshot: base.RawID(), Name: "base", SizeBytes: base.SizeBytes,
			State: membership.Linked}})
	l.until("the clone is served", func() bool { return l.server(2) != nil })
	l.pass(second)
	if st, _ := l.volumeStatus(2); !strings.Contains(problemWith(st, "-origin"), "e7.2 (c2) has LOST") {
		t.Errorf("before any read, the problems are %+v", st.Problems)
	}
	if r := s.ask(s.readRequest(2, 0)); r.Frame[27] != aoe.StatusError {
		t.Errorf("a read ends with status %#x", r.Frame[27])
	}
	s.put(2, 0, 4)
	s.reads(2, 4)
}

// TestAReplicaIsAParentAndACloneIsAPrimary: a drill's clone keeps its point while newer ones come.
func TestAReplicaIsAParentAndACloneIsAPrimary(t *testing.T) {
	l, _, clone, s := cloneLab(t)
	k := l.link(clone, 3)
	if r := l.snap(1, k.vols[1], cloning("", 4)); r.Code != refusal.NotFound {
		t.Errorf("a clone of a replica without a point: %+v", r)
	}
	s.put(2, 0, 5)
	k.pull(1)
	l.clone(k.vols[1], cloning("", 4))
	for value := range byte(2) {
		s.put(2, 8, 6+value)
		k.order(0, replication.Request{Op: replication.OpSync})
		k.pull(1)
	}
	l.clone(k.vols[1], cloning("", 5))
	l.box(3).kill() // the first volume has its only disk there
	l.box(3).proveDeath()
	s.reads(4, 5, 1, 1, 0)
	s.reads(5, 5, 7, 1, 0)
}

// TestASuspendedParentNamesItsClones: its owner lives, its only disk does not, and no host reads.
func TestASuspendedParentNamesItsClones(t *testing.T) {
	l, parent, clone, _ := cloneLab(t)
	l.moveTo(parent, 1, 1)
	l.box(3).kill()
	l.box(3).proveDeath()
	l.until("status names the clone", func() bool {
		return strings.Contains(problemWith(l.box(2).status(), "-clones"), "e7.2 (c2)")
	})
	l.snap(2, clone, startFlatten)
	if _, v := l.volumeStatus(2); v.Origin.State != report.OriginFlattening || v.Origin.Waiting == "" {
		t.Errorf("the origin is %+v", v.Origin)
	}
}

// TestASuspendedParentSaysWhereItHasData: a flatten or a full send of a clone needs that answer
// before it can copy the blocks that are still readable.
func TestASuspendedParentSaysWhereItHasData(t *testing.T) {
	l, parent, _ := parentLab(t)
	l.moveTo(parent, 1, 2)
	owner := l.box(2)
	v := owner.node.vols.of(parent)
	f := wire.Fetch{Clone: 101, Parent: parent, Epoch: v.Epoch, Ranges: true,
		Snapshot: l.mustSnap(parent, wire.SnapshotList, "")[0].RawID()}
	l.fetchAt(owner, f) // the map blocks are now in memory
	l.box(3).kill()
	l.box(3).proveDeath()
	l.until("the parent is suspended", func() bool { return !v.Owner.Admitting() && v.Owner.AdmittingReads() })
	got := l.fetchAt(owner, f)
	if len(got) != 1 || !slices.Equal(got[0].Allocated, []wire.Span{{Bytes: 3 * raid.BlockBytes}}) {
		t.Errorf("the replies are %+v", got)
	}
}

// TestACloneIsJudgedWithItsParent: the clone has parity, and its parent has none.
func TestACloneIsJudgedWithItsParent(t *testing.T) {
	l := runningLab(t, 3)
	parent, q := l.create(1, 1, 0), cloning("", 2)
	q.Clone.Volume.Layout = raid.Layout{K: 2, M: 1}
	l.clone(parent, q)
	disk := l.running().node.State().Volume(parent).Data.Disks()[0]
	st, v := l.volumeStatus(2)
	weak := func(p report.Problem) bool { return strings.Contains(p.What, "tolerates 0 failures, not 1") }
	if !slices.ContainsFunc(st.Notices, weak) || v.Tolerates != 0 {
		t.Errorf("the clone tolerates %d failures, and the notices are %+v", v.Tolerates, st.Notices)
	}
	both, d := []string{"e7.1", "e7.2"}, st.Disks[disk-1]
	if stop := st.Node(d.Node).Stop; !slices.Equal(d.NeededBy, both) || !slices.Equal(stop.Volumes, both) {
		t.Errorf("the parent's disk is needed by %v, and its node by %v", d.NeededBy, stop.Volumes)
	}
	l.box(d.Node).kill()
	l.box(d.Node).proveDeath()
	l.pass(3 * second)
	st, v = l.volumeStatus(2)
	if text := fmt.Sprint(st.Problems); v.Health != "degraded" || strings.Contains(text, "hosts can use it") {
		t.Errorf("without its parent, the clone is %s: %s", v.Health, text)
	}
}
