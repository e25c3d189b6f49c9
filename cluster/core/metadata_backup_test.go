package core

import (
	"bytes"
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
)

// TestADecisionIsToldWhenDisksKnowIt: of three disks one may fail, so two have to have a copy that knows of a config string before anybody is told
// that it is set, or shown it.
func TestADecisionIsToldWhenDisksKnowIt(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	copied := func(b *box, index uint64) {
		b.node.Copied(l.now, []uint64{index})
		l.pass(100 * ms)
	}
	for _, b := range l.boxes { // they take copies, and have old ones
		copied(b, 1)
	}
	owner := l.server(1)
	others := slices.DeleteFunc(slices.Clone(l.boxes), func(b *box) bool { return b == owner })
	s := l.station(1)
	set := aoe.AppendConfigRequest(nil, s.header(1), aoe.ConfigSet, []byte("mine"))
	l.transmit(nil, set)
	l.pass(100 * ms)
	index := owner.node.Group().Applied()
	reader := l.station(2)
	asked := aoe.AppendConfigRequest(nil, reader.header(1), aoe.ConfigRead, nil)
	l.transmit(nil, asked)
	l.pass(100 * ms)
	if s.answer(set) != nil || reader.answer(asked) != nil {
		t.Fatal("it was told that no disk knows")
	}
	copied(others[0], index)
	if s.answer(set) != nil {
		t.Fatal("one disk alone may fail")
	}
	copied(others[1], index)
	if r := s.answer(set); r == nil || r.Failed {
		t.Fatalf("two disks know it: %+v", r)
	}
	if r := reader.answer(asked); r == nil || !bytes.Contains(r.Frame, []byte("mine")) {
		t.Fatalf("a reader is shown it: %+v", r)
	}
	for _, b := range others { // a dead node is not waited for
		b.kill()
	}
	l.pass(second)
	if c := owner.node.front.Copies; c.Disks != 1 || len(c.UpTo) != 1 {
		t.Errorf("one disk is left, and these have to know: %+v", c)
	}
}

// TestDisksWithoutCopiesStopNobody: two of three disks refuse copies. The first answer comes a
// little late, later ones immediately, and status says why.
func TestDisksWithoutCopiesStopNobody(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	for _, b := range l.boxes {
		b.node.Copied(l.now, []uint64{1})
	}
	l.pass(100 * ms)
	owner, s := l.server(1), l.station(1)
	reported := func() bool {
		return slices.ContainsFunc(owner.status().Problems, func(p report.Problem) bool { return p.Key == "copies" })
	}
	for i, patience := range []int64{second + 100*ms, 100 * ms} {
		set := aoe.AppendConfigRequest(nil, s.header(1), aoe.ConfigForceSet, []byte{byte(i)})
		l.transmit(nil, set)
		if l.pass(50 * ms); i == 0 && s.answer(set) != nil {
			t.Fatal("nobody has waited for copies")
		}
		if l.pass(patience); s.answer(set) == nil {
			t.Fatalf("request %d is not answered", i)
		}
	}
	if l.pass(backupsLostNs); !reported() {
		t.Error("status does not say that the disks take no copies")
	}
	l.backUpMetadata()
	if l.pass(100 * ms); reported() {
		t.Error("the disks have copies, and status says that they have not")
	}
}

// TestADecisionWaitsForNodesThatHaveJustStarted: nobody knows yet what their disks have, so a reservation may be on none. The only node is no
// exception.
func TestADecisionWaitsForNodesThatHaveJustStarted(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		l := runningLab(t, nodes)
		l.create(1, 1, nodes/2)
		for _, b := range l.boxes {
			b.node.Copied(l.now, []uint64{})
		}
		l.pass(100 * ms)
		s := l.station(1)
		set := aoe.AppendConfigRequest(nil, s.header(1), aoe.ConfigSet, []byte("mine"))
		l.transmit(nil, set)
		if l.pass(100 * ms); s.answer(set) != nil {
			t.Fatalf("%d nodes: it was told that no disk knows", nodes)
		}
		l.backUpMetadata()
		if l.pass(100 * ms); s.answer(set) == nil {
			t.Fatalf("%d nodes: all disks know it, and it is not answered", nodes)
		}
	}
}

// TestANewPartIsUsedWhenDisksKnowWhereItLies: else a write to it could be answered, and nobody
// would find it when the cluster is recovered.
func TestANewPartIsUsedWhenDisksKnowWhereItLies(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	l.backUpMetadata()
	s := l.station(1)
	s.put(1, 0, 5)
	l.growTo(vol, 1, 20)
	write := s.write(1, 8<<20/aoe.SectorBytes, 6)
	identify := aoe.AppendATARequest(nil, s.header(1), aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify, LBA: 0xA0 << 24})
	for _, f := range [][]byte{write, identify} {
		l.transmit(nil, f)
	}
	l.pass(100 * ms)
	if s.answer(write) != nil || s.answer(identify) != nil {
		t.Fatal("the new part is used, or shown, and no disk knows where it lies")
	}
	l.backUpMetadata()
	if l.pass(100 * ms); s.answer(identify) == nil {
		t.Error("the new size is not told")
	}
	s.put(1, 8<<20/aoe.SectorBytes, 6)
}

// backUpMetadata tells each node that its disk has a backup of the state that it has applied.
func (l *lab) backUpMetadata() {
	for _, b := range l.boxes {
		b.node.Copied(l.now, []uint64{b.node.Group().Applied()})
	}
}
