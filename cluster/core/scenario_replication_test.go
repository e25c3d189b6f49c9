package core

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// linked is a replication link between two volumes of one cluster. Their owners cannot tell.
type linked struct {
	*lab

	vols  [2]raid.VolumeID
	nonce byte
}

var testLink = replication.ID{0x11}

// link starts to replicate a volume to a new one.
func (l *lab) link(primary raid.VolumeID, slot membership.Slot) *linked {
	l.t.Helper()
	l.setWall(1e12)
	replica := l.must(1, &membership.Create{Slot: slot, Name: "replica", SizeBytes: l.conf(primary).SizeBytes(),
		Thin: true, CopyOf: membership.UUID(testLink), Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096},
		Identity: membership.Identity{MACs: 1}}).Volume
	k := &linked{lab: l, vols: [2]raid.VolumeID{primary, replica}}
	for side, role := range []replication.Role{replication.Primary, replication.Replica} {
		k.order(side, replication.Request{Op: replication.OpStart, Link: testLink, Role: role,
			Keep: replication.Retention{Hourly: 1}})
	}
	return k
}

// request puts a request to the first node that runs.
func (k *linked) request(side int, q wire.SnapshotRequest) wire.AdminReply {
	k.t.Helper()
	i := slices.IndexFunc(k.boxes, func(b *box) bool { return b.node != nil })
	return k.snap(k.boxes[i].id, k.vols[side], q)
}

func (k *linked) owner(side int) replication.Owner {
	return func(q replication.Request) (replication.Reply, error) {
		k.nonce++
		q.Nonce, q.IntervalMs = replication.ID{1, k.nonce}, 10_000
		r := k.request(side, wire.SnapshotRequest{Op: wire.SnapshotReplicate, Replication: &q})
		if r.Err != "" {
			return replication.Reply{}, r.Failure()
		}
		return *r.Snapshots.Replication, nil
	}
}

// side is one end of the link. No view is overtaken here.
func (k *linked) side(side int) replication.Side {
	return replication.Side{Owner: k.owner(side), Admit: func(*replication.View) bool { return true },
		Observation: replication.Request{Link: testLink}}
}

// askOther sends one side's view to the other.
func (k *linked) askOther(side int) replication.Ask {
	return func(mine replication.View) (*replication.View, error) {
		view, err := replication.Answer(k.side(1-side), &mine)
		return &view, err
	}
}

// order executes a command that has to succeed.
func (k *linked) order(side int, q replication.Request) replication.Reply {
	k.t.Helper()
	reply, err := replication.Command(k.owner(side), q)
	if err != nil {
		k.t.Fatalf("%s: %v", q.Op, err)
	}
	return reply
}

func (k *linked) poll(side int) replication.Reply {
	k.t.Helper()
	reply, err := replication.Exchange(k.side(side), k.askOther(side))
	if err != nil {
		k.t.Fatal(err)
	}
	return reply
}

// pull transfers the offered point, of which only the first piece may hold data.
func (k *linked) pull(side int) {
	k.t.Helper()
	k.pass(5 * second)
	p := k.poll(side).Pull
	if p == nil {
		k.t.Fatal("no transfer begins")
	}
	step := func(side int, q wire.TransferRequest) []byte {
		q.Stream, q.Gen, q.Spans = p.Stream, p.Gen, []wire.Span{{Bytes: 16 << 10, Zeros: q.Data == nil}}
		r := k.request(side, wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &q})
		if r.Err != "" || r.Snapshots.Transfer.Again {
			k.t.Fatalf("step %d: %+v", q.Step, r)
		}
		return r.Snapshots.Transfer.Data
	}
	data := step(1-side, wire.TransferRequest{Step: wire.StepRead})
	step(side, wire.TransferRequest{Step: wire.StepWrite, Data: data})
	if _, err := k.owner(side)(replication.Request{Op: replication.OpEnd, Link: testLink, Pull: p}); err != nil {
		k.t.Fatal(err)
	}
	k.poll(side)
}

// TestASwitchoverMovesTheHosts: a plain volume is replicated, demoted under a host, and its replica
// takes over with the last write, although the owner dies in between.
func TestASwitchoverMovesTheHosts(t *testing.T) {
	l := runningLab(t, 3)
	k, s := l.link(l.create(1, 2, 1), 2), l.station(1)
	s.put(1, 0, 1)
	k.pull(1)
	s.put(1, 8, 2)
	_, err := replication.Command(k.owner(0), replication.Request{Op: replication.OpDemote})
	if refusal.CodeOf(err) != refusal.InUse {
		t.Fatalf("a demotion while a host has the volume open: %v", err)
	}
	k.order(0, replication.Request{Op: replication.OpDemote, Force: true})
	for _, frame := range [][]byte{s.readRequest(1, 0), s.write(1, 0, 9)} {
		if s.unanswered(frame) || !s.answer(frame).Failed {
			t.Fatal("a host that still has the demoted volume open does not get an error immediately")
		}
	}
	if _, err := replication.Promote(k.owner(1), k.askOther(1)); !errors.Is(err, replication.ErrBehind) {
		t.Fatalf("a promotion before the final point: %v", err)
	}
	old := l.server(1)
	old.kill()
	old.proveDeath()
	k.pull(1)
	if _, err := replication.Promote(k.owner(1), k.askOther(1)); err != nil {
		t.Fatal(err)
	}
	if first, last := s.read(2, 0), s.read(2, 8); first != 1 || last != 2 {
		t.Errorf("the new primary has %d and %d", first, last)
	}
	s.put(2, 0, 3)
	k.order(1, replication.Request{Op: replication.OpSync})
	k.pull(0)
}

// TestAReplicaKeepsItsHistory: only its retention and operators delete points, and hosts read them
// through exports.
func TestAReplicaKeepsItsHistory(t *testing.T) {
	l := runningLab(t, 3)
	k, s := l.link(l.createThin(1, 4<<20), 2), l.station(1)
	for value := range byte(3) {
		s.put(1, 0, 1+value)
		k.order(0, replication.Request{Op: replication.OpSync})
		k.pull(1)
	}
	l.pass(second)
	points, base := l.mustSnap(k.vols[1], wire.SnapshotList, ""), l.mustSnap(k.vols[0], wire.SnapshotList, "")
	if len(points) != 2 || !points[0].Received || !slices.Equal(points[1].PinnedBy, []string{"replication"}) ||
		len(base) != 1 || !base[0].Temporary || base[0].ID != points[1].ID {
		t.Fatalf("the replica has %+v, and the primary %+v", points, base)
	}
	for _, q := range []wire.SnapshotRequest{
		{Op: wire.SnapshotDelete, Name: points[1].Name},
		{Op: wire.SnapshotRollback, Name: points[0].Name, Force: true},
		{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Hourly: 1}},
	} {
		if r := k.request(1, q); !strings.Contains(r.Err, "replication") {
			t.Errorf("%s on a replica: %+v", q.Op, r)
		}
	}
	k.request(1, wire.SnapshotRequest{Op: wire.SnapshotShow, Name: points[0].Name, Slot: new(3)})
	s.expectSector(3, 0, 1)
}

// TestClonesOnBothSides: a clone is replicated with what it inherits, and a clone of the replica
// keeps its point through the retention, a promotion and a resync.
func TestClonesOnBothSides(t *testing.T) {
	l := runningLab(t, 3)
	s, image := l.station(1), l.createThin(4, 4<<20)
	s.put(4, 8, 7)
	k := l.link(l.clone(image, cloning("", 1)), 2)
	replicate := func(value byte) {
		s.put(1, 0, value)
		k.order(0, replication.Request{Op: replication.OpSync})
		k.pull(1)
	}
	replicate(1)
	replicate(2)
	l.clone(k.vols[1], cloning("", 3)) // of a point that is not the first of its hour
	replicate(3)
	k.order(1, replication.Request{Op: replication.OpPromote, Force: true})
	if own, inherited := s.read(2, 0), s.read(2, 8); own != 3 || inherited != 7 {
		t.Errorf("the promoted replica has %d and %d", own, inherited)
	}
	s.put(2, 0, 9)
	k.order(1, replication.Request{Op: replication.OpResync, Force: true})
	k.poll(1)
	replicate(4)
	l.pass(second)
	if own, inherited := s.read(3, 0), s.read(3, 8); own != 2 || inherited != 7 {
		t.Errorf("the clone of the point has %d and %d", own, inherited)
	}
}

// TestPointsGiveWayLast: a primary discards its points after the other volumes' scheduled
// snapshots, and replication continues once there is space.
func TestPointsGiveWayLast(t *testing.T) {
	l := runningLab(t, 3)
	s, other, vol := l.station(1), l.createThin(2, 4<<20), l.createThin(1, 8<<20)
	names := l.hourly(other, func(hour byte) { s.fillSlot(2, 0, 300, 1+hour) })
	k := l.link(vol, 3)
	l.giveWay(vol)
	s.fill(0, 2048, 1)
	k.pull(1)
	spacer := l.crowd(0)
	s.fill(0, 2048, 2)
	log := l.reclaimed()
	if len(log) < 2 || !strings.Contains(log[0], names[0]) || !strings.Contains(log[len(log)-1], "recovery points") {
		t.Fatalf("the log says %q", log)
	}
	if got := l.listed(vol); len(got) != 0 || len(l.listed(k.vols[1])) != 1 {
		t.Fatalf("the primary keeps %v, or the replica has lost its point", got)
	}
	l.operate(1, wire.AdminRequest{Kind: "delete", Vol: spacer})
	l.pass(10 * second)
	if p := k.poll(1).Pull; p == nil || p.Stream.Base != [16]byte{} || p.Over == (replication.ID{}) {
		t.Errorf("with space again, the replica pulls %+v", p)
	}
}

func TestPointsGiveWayToAnotherVolume(t *testing.T) {
	l := runningLab(t, 3)
	s, primary := l.station(1), l.createThin(2, 4<<20)
	l.createThin(1, 8<<20)
	k := l.link(primary, 3)
	l.giveWay(primary)
	s.fillSlot(2, 0, 1024, 1)
	k.pull(1)
	s.fillSlot(2, 0, 1024, 2)
	l.crowd(0)
	s.fill(0, 1600, 1)
	if log := l.reclaimed(); len(log) != 1 || !strings.Contains(log[0], "e7.1") || len(l.listed(primary)) != 0 {
		t.Errorf("the log says %q, and the primary keeps %v", log, l.listed(primary))
	}
}

// TestReceivedPointsEndAfterAFailback: the points from a volume's time as a replica give way to
// hosts' writes, and otherwise expire.
func TestReceivedPointsEndAfterAFailback(t *testing.T) {
	for _, full := range []bool{true, false} {
		l := runningLab(t, 3)
		k := l.link(l.createThin(1, 8<<20), 3)
		l.station(1).fill(0, 2048, 1)
		k.pull(1)
		for side := range 2 {
			k.order(side, replication.Request{Op: replication.OpDemote, Force: true})
			k.pull(1 - side)
			if _, err := replication.Promote(k.owner(1-side), k.askOther(1-side)); err != nil {
				t.Fatal(err)
			}
		}
		k.order(0, replication.Request{Op: replication.OpSync})
		k.pull(1)
		received := func() bool {
			l.pass(2 * second)
			return slices.ContainsFunc(l.mustSnap(k.vols[0], wire.SnapshotList, ""),
				func(s wire.Snapshot) bool { return s.Received })
		}
		if !received() {
			t.Fatal("the failback has deleted the history")
		}
		if full {
			l.giveWay(k.vols[:]...)
			l.crowd(0)
			s := l.station(2)
			s.fill(0, 2048, 2)
			l.mustSnap(k.vols[0], wire.SnapshotCreate, "manual")
			s.fill(0, 2048, 3)
		} else {
			l.setWall(1e12 + 2*3600_000)
		}
		if received() {
			t.Errorf("full disks %t: the primary keeps %v", full, l.listed(k.vols[0]))
		}
	}
}
