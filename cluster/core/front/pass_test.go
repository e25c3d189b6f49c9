package front

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// handOff decides a planned handoff of the volume. Node 0 cancels it.
func (n *node) handOff(to raid.NodeID) {
	n.commit(&membership.Handoff{Vol: n.v.ID, Epoch: n.v.Epoch, Target: to})
}

// drainSlowly begins a handoff to node 2 while a read waits for the disk, and returns that read.
func (n *node) drainSlowly() frame {
	n.diskStuck = true
	read := n.send(n.read(1000))
	n.turn()
	n.handOff(2)
	return read
}

func TestAHandoffWaitsBrieflyForAdmittedRequests(t *testing.T) {
	for name, c := range map[string]struct {
		diskNs  int64
		want    string
		afterNs int64 // the volume has moved by then
	}{
		"a fast disk": {10 * ms, success, 30 * ms},
		"a slow disk": {finishMaxNs + 60*ms, silence, 0},
	} {
		n := newNode(t)
		read := n.drainSlowly()
		n.run(c.diskNs)
		n.diskStuck = false
		n.run(c.afterNs + 5*ms)
		n.expect(name, read, c.want)
		if owner := n.v.Conf.Data.Owner; owner != 2 {
			t.Errorf("%s: node %d owns the volume", name, owner)
		}
	}
}

func TestAHandoffExecutesTheWritesThatWaitForALimit(t *testing.T) {
	n := newNode(t)
	n.limit()
	writes := []frame{n.send(n.write(0, 1, 1)), n.send(n.write(8, 1, 1)), n.send(n.write(16, 1, 1))}
	n.handOff(2)
	n.run(20 * ms)
	for _, write := range writes {
		n.expect("a write", write, success)
	}
}

func TestACancelledHandoffAdmitsRequestsAgain(t *testing.T) {
	n := newNode(t)
	n.drainSlowly()
	during, reservation := n.submit(Request{Op: OpFlush}), n.register()
	n.change(func(c *membership.Volume) { c.Access = membership.Access{} })
	n.handOff(0)
	n.diskStuck = false
	n.run(2 * finishMaxNs)
	after := n.submit(Request{Op: OpFlush})
	if got := n.ask(n.write(0, 1, 1)); got != success || len(n.passed) > 0 {
		t.Errorf("a write ends with %s, and %d frames are passed on", got, len(n.passed))
	}
	dropped := n.result(during).Status == hostio.Dropped && n.result(reservation).Status == hostio.Dropped
	if !dropped || n.result(after).Status != hostio.Done {
		t.Errorf("results during and after the handoff: %+v", n.results)
	}
}

func TestWhichFramesArePassedToTheNextOwner(t *testing.T) {
	write := func(n *node) { n.send(n.write(0, 1, 1)) }
	writeAfter := func(ns int64) func(*node) {
		return func(n *node) {
			n.diskStuck = false
			for range ns / (5 * ms) {
				n.run(5 * ms)
			}
			write(n)
		}
	}
	for name, c := range map[string]struct {
		act    func(n *node)
		passed int
		joined bool
	}{
		"a write during the handoff":  {write, 1, true},
		"a write just after it":       {writeAfter(20 * ms), 1, true},
		"switches have learned of it": {writeAfter(250 * ms), 0, false},
		"the next owner hands it on": {func(n *node) {
			writeAfter(20 * ms)(n)
			n.commit(&membership.Handoff{Vol: n.v.ID, Epoch: 2, Target: 1})
			write(n)
		}, 2, true},
		"a query":     {func(n *node) { n.send(n.query()) }, 0, true},
		"a broadcast": {func(n *node) { n.send(n.read(0).to(aoe.Broadcast)) }, 0, true},
		"a flood": {func(n *node) {
			for range 2 * earlyMax {
				write(n)
			}
		}, earlyMax, true},
		"the next owner is not connected": {func(n *node) {
			n.fr.Known.Peers = nil
			write(n)
		}, 0, true},
		"a failover instead": {func(n *node) {
			n.handOff(0)
			n.change(func(c *membership.Volume) { c.Data.Owner, c.Data.Epoch = 2, 2 })
			write(n)
		}, 0, false},
		"a failover to the same node": {func(n *node) {
			n.change(func(c *membership.Volume) { c.Data.Owner, c.Data.Epoch, c.Handoff = 2, 2, 0 })
			write(n)
		}, 1, true},
		"the next owner has failed": {func(n *node) {
			n.commit(&membership.NodeDead{Node: 2, Term: 1})
			n.release(n.v)
			write(n)
		}, 0, false},
	} {
		n := newNode(t)
		n.drainSlowly()
		c.act(n)
		n.turn()
		if len(n.passed) != c.passed || n.joined[n.v.MACs()[0][0]] != c.joined {
			t.Errorf("%s: %d frames are passed on, joined: %v", name, len(n.passed), n.joined)
		}
		if c.passed > 0 && (n.passed[0].To != 2 || n.passed[0].Frame.Epoch != 1) {
			t.Errorf("%s: passed to node %d, for epoch %d", name, n.passed[0].To, n.passed[0].Frame.Epoch)
		}
		if c.passed == 1 && n.fr.Stats.DropClosed > 0 {
			t.Errorf("%s: the passed frame counts as dropped", name)
		}
	}
}

// Node 2 owns the volume in epoch 2, and passes a write of sector 8 on. A write that is executed
// too late could undo a newer one.
func TestWhenAPassedWriteIsExecuted(t *testing.T) {
	var n *node
	var passed wire.PassedFrame
	var from raid.NodeID
	pass := func() { n.fr.Passed(from, new(passed)) }
	take := func() { n.moveTo(n.v, 1) }
	wait := func(ns int64) func() { return func() { n.run(ns) } }
	direct := func(lba uint64) func() { return func() { n.send(n.write(lba, 1, 2)) } }
	flood := func() {
		for range earlyMax {
			n.fr.Passed(2, &wire.PassedFrame{Vol: n.v.ID, Epoch: 2, Data: frame{1}})
		}
	}
	for name, c := range map[string]struct {
		steps []func()
		want  byte
	}{
		"before the takeover":       {[]func(){pass, take}, 1},
		"during the takeover":       {[]func(){take, pass}, 1},
		"after the takeover":        {[]func(){take, wait(10 * ms), pass}, 0},
		"long before the takeover":  {[]func(){pass, wait(IntakeAgeNs), take}, 0},
		"an epoch in between":       {[]func(){pass, func() { n.moveTo(n.v, 2) }, take}, 0},
		"from another node":         {[]func(){func() { from = 3 }, pass, take}, 0},
		"for an unknown volume":     {[]func(){func() { passed.Vol++ }, pass, take}, 0},
		"on an unknown path":        {[]func(){func() { passed.Path = 2 }, pass, take}, 0},
		"from the future":           {[]func(){func() { passed.AgeNs = -1 }, pass, take}, 0},
		"behind a full queue":       {[]func(){flood, pass, take}, 0},
		"an older frame before":     {[]func(){pass, func() { passed.Epoch-- }, pass, take}, 1},
		"an older frame during":     {[]func(){take, pass, func() { passed.Epoch-- }, pass}, 1},
		"a direct write there":      {[]func(){pass, take, direct(8)}, 2},
		"direct writes around it":   {[]func(){pass, take, direct(7), direct(9)}, 1},
		"a direct read of the same": {[]func(){pass, take, func() { n.send(n.read(8)) }}, 1},
	} {
		n = newNode(t)
		n.moveTo(n.v, 2)
		from, passed = 2, wire.PassedFrame{Vol: n.v.ID, Epoch: 2, AgeNs: ms, Data: n.write(8, 1, 1)}
		write := frame(slices.Clone(passed.Data))
		for _, step := range c.steps {
			step()
		}
		n.run(20 * ms)
		answered := n.outcome(write) == success
		if got := n.firstByte(n.read(8)); got != c.want || answered != (c.want == 1) {
			t.Errorf("%s: the sector holds %d, want %d; answered: %v", name, got, c.want, answered)
		}
	}
}

// The next owner executes a passed write last. So the old owner must not acknowledge its
// retransmission, after which the host would write newer data to the same sectors.
func TestAfterPassingAWriteTheOldOwnerExecutesNoOther(t *testing.T) {
	for name, stopPassing := range map[string]func(n *node){
		"the connection breaks":    func(n *node) { n.fr.Known.Peers = nil },
		"the handoff is cancelled": func(n *node) { n.handOff(0) }, // another one may follow
		"too many frames come": func(n *node) {
			for range earlyMax - 1 {
				n.send(n.read(64).from(otherAoEHost))
			}
		},
	} {
		n := newNode(t)
		n.drainSlowly()
		n.send(n.write(0, 8, 1))
		stopPassing(n)
		again := n.send(n.write(0, 8, 1))
		n.diskStuck = false
		n.run(finishMaxNs + 10*ms)
		n.expect(name, again, silence)
		if d := n.v.Conf.Data; d.Released == 0 {
			t.Errorf("%s: node %d has not released the volume, although it admits nothing", name, d.Owner)
		}
	}
}

func TestAFrameThatIsPassedTooLateCountsAsDropped(t *testing.T) {
	n := newNode(t)
	n.fr.Passed(2, &wire.PassedFrame{Vol: n.v.ID, Epoch: n.v.Epoch - 1, Data: n.read(0)})
	if n.fr.Stats.DropClosed != 1 {
		t.Errorf("%+v", n.fr.Stats)
	}
}

// The previous owner may have executed such a write, and a newer one after it (C31).
func TestAFrameFromBeforeTheTakeoverIsNotPassedOn(t *testing.T) {
	for name, c := range map[string]struct {
		ageNs    int64
		released bool
		passed   int
	}{
		"from before, during the handoff": {20 * ms, false, 0},
		"from before, after the handoff":  {20 * ms, true, 0},
		"from after the takeover":         {5 * ms, true, 1},
	} {
		n := newNode(t)
		n.moveTo(n.v, 2)
		n.run(20 * ms)
		n.moveTo(n.v, 1)
		n.run(10 * ms)
		n.handOff(2)
		if c.released {
			n.release(n.v)
			n.v.FreeNs = 0 // as in package core, while another node owns the volume
		}
		n.sendLate(n.write(0, 1, 1), c.ageNs)
		n.turn()
		if len(n.passed) != c.passed {
			t.Errorf("%s: %d frames are passed on", name, len(n.passed))
		}
	}
}

// The volume returns while its frames are still forwarded, and the next handoff applies together
// with the takeover. The new owner has not begun that handoff when it is cancelled.
func TestAVolumeThatReturnsDoesNotBothPassAndExecuteAWrite(t *testing.T) {
	n := newNode(t)
	n.handOff(2)
	n.run(10 * ms)
	n.release(n.v)
	n.Must(1, &membership.Takeover{Vol: n.v.ID, Epoch: 2, Next: 3, Node: 1, Term: 1})
	n.commit(&membership.Handoff{Vol: n.v.ID, Epoch: 3, Target: 2})
	n.send(n.write(0, 8, 1))
	n.handOff(0)
	n.run(10 * ms)
	if got := n.ask(n.write(0, 8, 1)); got != success || len(n.passed) > 0 {
		t.Errorf("the retransmission ends with %s, and %d frames are passed on", got, len(n.passed))
	}
}
