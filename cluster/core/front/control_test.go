package front

import (
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// operate passes an operator's change to the volume, and returns the ID of its answer.
func (n *node) operate(req aoe.ControlRequest) uint64 {
	id := n.nextID()
	req.Tag = bigEndian(uint32(id))
	n.v.Wake()
	n.fr.Control(n.v, wire.AdminRequest{ID: id, Control: &req})
	return id
}

func TestAReservationIsAnsweredOnceItHolds(t *testing.T) {
	for _, options := range [][]createOption{nil, {thin}} {
		n := newNode(t, options...)
		n.delayBackups()
		n.diskStuck = true
		write, reserve := n.send(n.write(0, 1, 1).from(otherAoEHost)), n.send(n.reserve(aoeHost))
		n.run(20 * ms)
		n.delayBackups()
		n.run(100 * ms)
		n.expect("while another host's write is in flight", reserve, silence)
		n.diskStuck = false
		n.run(10 * ms)
		n.expect("the earlier write", write, success)
		n.expect("after that write", reserve, success)
		if got := n.ask(n.write(0, 1, 2).from(otherAoEHost)); got != failure || len(n.results) > 0 {
			t.Errorf("a later write ends with %s; results for NVMe: %v", got, n.results)
		}

		release := n.send(n.reserve())
		n.run(100 * ms)
		n.expect("before the metadata backup", release, silence)
		n.delayBackups()
		n.run(100 * ms)
		n.expect("after the metadata backup", release, success)
	}
}

func TestWhenAControlRequestIsProposedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		afterNs   int64
		edit      func(frame) frame
		proposals int
	}{
		"an early retransmission": {100 * ms, frame.padded, 1},
		"the proposal seems lost": {400 * ms, frame.padded, 2},
		"another tag":             {100 * ms, frame.byTool, 2},
		"another host":            {100 * ms, func(f frame) frame { return f.from(otherAoEHost) }, 2},
		"another list":            {100 * ms, func(f frame) frame { return f.with(31, 9) }, 2},
	} {
		n := newNode(t)
		n.raftDown = true
		first := n.send(n.reserve(aoeHost, otherAoEHost))
		n.run(c.afterNs)
		again := n.send(c.edit(first))
		n.turn()
		if len(n.proposals) != c.proposals {
			t.Errorf("%s: %d proposals", name, len(n.proposals))
		}
		n.raftDown = false
		n.run(10 * ms)
		n.expect(name, first, success)
		n.expect(name, again, success)
	}
}

func TestWhenAControlRequestGetsNoAnswer(t *testing.T) {
	for name, c := range map[string]struct {
		decided   bool // it waits for an earlier write, and then for a metadata backup
		meanwhile func(n *node)
		want      string
	}{
		"Raft is slow":          {false, func(n *node) { n.run(2 * second) }, success},
		"the host has given up": {false, func(n *node) { n.run(controlLifeNs + second) }, silence},
		"the host is detached":  {false, func(n *node) { n.attach(otherAoEHost) }, silence},
		"the volume has moved":  {false, func(n *node) { n.moveTo(n.v, 2) }, silence},
		"its proposal is lost": {false, func(n *node) {
			n.proposals = nil
			n.send(n.reserve(otherAoEHost).from(otherAoEHost))
		}, silence},
		"it waits for a write":         {true, func(n *node) { n.run(controlLifeNs + second) }, success},
		"its tag may be in reuse":      {true, func(n *node) { n.fr.Mute() }, silence},
		"a new epoch during the write": {true, func(n *node) { n.moveTo(n.v, 1) }, silence},
		"a new epoch during the backup": {true, func(n *node) {
			n.diskStuck = false
			n.run(10 * ms)
			n.moveTo(n.v, 1)
			n.run(10 * ms)
		}, silence},
	} {
		n := newEmptyNode(t)
		n.owners.AckTimeoutNs, n.owners.HangNs = 10*second, 10*second
		n.v = n.serve(1)
		n.delayBackups()
		n.raftDown, n.diskStuck = !c.decided, c.decided
		n.send(n.write(0, 8, 1))
		reserve := n.send(n.reserve(aoeHost))
		n.run(10 * ms)
		c.meanwhile(n)
		n.raftDown, n.diskStuck, n.fr.Copies.Disks = false, false, 0
		n.run(100 * ms)
		n.expect(name, reserve, c.want)
		if len(n.results) > 0 {
			t.Errorf("%s: results for NVMe: %v", name, n.results)
		}
	}
}

func TestControlRequestsAreBounded(t *testing.T) {
	n := newNode(t)
	for range controlsMax + 1 {
		n.send(n.reserve())
	}
	n.operate(aoe.ControlRequest{Kind: aoe.ControlReserveForce})
	if got := len(n.fr.Wants.Controls); got != controlsMax {
		t.Errorf("%d proposals", got)
	}
}

func TestAnOwnerThatIsLeavingProposesNoChange(t *testing.T) {
	n := newNode(t)
	n.raftDown = true
	n.handOff(2)
	n.send(n.reserve(aoeHost))
	if got := len(n.fr.Wants.Controls); got > 0 {
		t.Errorf("%d proposals", got)
	}
}

func TestWhatAnOperatorReadsOfAChange(t *testing.T) {
	var fullMask []aoe.Directive
	for i := range aoe.MaskMax + 1 {
		fullMask = append(fullMask, aoe.Directive{Command: aoe.MaskAdd, MAC: aoe.MAC{2, 1, byte(i)}})
	}
	for want, req := range map[string]aoe.ControlRequest{
		"":                             {Kind: aoe.ControlConfigForce, Config: []byte("new")},
		`the config string is "old"`:   {Kind: aoe.ControlConfigSet, Config: []byte("new")},
		"the volume is reserved for":   {Kind: aoe.ControlReserveSet},
		"the mask is full":             {Kind: aoe.ControlMaskEdit, Directives: fullMask},
		"refused: AoE error 0, mask e": {Kind: aoe.ControlMaskEdit, Directives: []aoe.Directive{{Command: 9}}},
	} {
		n := newNode(t)
		n.change(func(c *membership.Volume) {
			c.Control = aoe.Control{Config: []byte("old"), Reserved: []aoe.MAC{aoeHost}}
		})
		n.diskStuck = true
		n.send(n.write(0, 1, 1))
		n.sent = nil
		id := n.operate(req)
		n.run(5 * ms)
		n.fr.Mute() // an operator has no tags that could be reused
		n.diskStuck = false
		n.run(5 * ms)
		reply, answered := n.answers[id]
		if !answered || !strings.HasPrefix(reply.Err, want) || (reply.Err == "") != (want == "") {
			t.Errorf("answered: %v, with %q, want %q", answered, reply.Err, want)
		}
		if announced := len(n.announcements(n.v)) > 0; announced != (want == "") {
			t.Errorf("%q: the volume is announced: %v", want, announced)
		}
	}
}

func TestARepeatedChangeIsAnsweredButNotAnnounced(t *testing.T) {
	n := newNode(t)
	set := frame(aoe.AppendConfigRequest(nil, n.header(), aoe.ConfigSet, []byte("mine")))
	n.ask(set)
	if got := n.ask(set); got != success || len(n.announcements(n.v)) > 0 {
		t.Errorf("%s, with announcements at %v", got, n.announcements(n.v))
	}
}

func TestADecidedRequestIsNotProposedAgain(t *testing.T) {
	n := newNode(t)
	n.diskStuck = true
	n.send(n.write(0, 8, 1))
	reserve := n.send(n.reserve(aoeHost))
	n.run(400 * ms)
	n.send(reserve)
	if got := len(n.fr.Wants.Controls); got > 0 {
		t.Errorf("%d proposals", got)
	}
}

// newStalledClone returns a node with a clone whose parent answers no fetch, and a write that
// needs a block of that parent.
func newStalledClone(t *testing.T) (*node, frame) {
	n := newNode(t, thin)
	n.ask(n.write(0, 8, 1))
	n.snapshot(wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: "a"})
	clone := &wire.CloneRequest{Volume: membership.Create{Slot: 2, Name: "clone", Disks: raid.DiskSet{1}}}
	n.v = n.volume(n.snapshot(wire.SnapshotRequest{Op: wire.SnapshotClone, Name: "a", Clone: clone}).Snapshots.Clone)
	n.moveTo(n.volumes[0], 2)
	n.moveTo(n.v, 1)
	n.run(2 * second)
	write := n.send(n.write(0, 1, 2))
	n.run(200 * ms)
	return n, write
}

func TestAFenceDoesNotWaitForTheParentOfAClone(t *testing.T) {
	n, write := newStalledClone(t)
	if got := n.activity(); got != "works" || n.outcome(write) != silence {
		t.Errorf("a clone that has to repeat its fetch %s, and its write has %s", got, n.outcome(write))
	}
	if got := n.ask(n.reserve(otherAoEHost).from(otherAoEHost)); got != success || n.outcome(write) != silence {
		t.Errorf("an AoE reservation ends with %s, and the write with %s", got, n.outcome(write))
	}
	n, _ = newStalledClone(t)
	handle := n.register()
	n.run(10 * ms)
	if got := n.result(handle).Status; got != hostio.Done {
		t.Errorf("an NVMe reservation command has the status %d", got)
	}
}

// The next owner may still commit the write that the reservation was to exclude.
func TestAnOperatorGetsNoAnswerIfAnEarlierWriteIsAbandoned(t *testing.T) {
	n := newNode(t)
	n.diskStuck = true
	n.send(n.write(0, 8, 1))
	id := n.operate(aoe.ControlRequest{Kind: aoe.ControlReserveForce, MACs: []aoe.MAC{otherAoEHost}})
	n.run(10 * ms)
	n.raftDown = true
	n.handOff(2)
	n.run(2 * second)
	if reply, answered := n.answers[id]; answered || n.v.Serving() {
		t.Errorf("answered: %v, with %+v; still served: %v", answered, reply, n.v.Serving())
	}
}
