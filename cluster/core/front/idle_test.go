package front

import (
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
	"clade/raid/raidtest"
)

// activity says whether turns visit the volume.
func (n *node) activity() string {
	switch s := &n.fr.Schedule; {
	case slices.Contains(slices.Collect(s.Due()), n.v):
		return "works"
	case slices.Contains(slices.Collect(s.Ready()), n.v):
		return "waits"
	}
	return "sleeps"
}

// newIdleNode returns a node whose volume has sent its first announcements.
func newIdleNode(t *testing.T, options ...createOption) *node {
	n := newNode(t, options...)
	n.send(n.write(0, 8, 1))
	n.run(2 * second)
	return n
}

func TestWhenTurnsVisitAVolume(t *testing.T) {
	grow := func(n *node) { n.change(func(c *membership.Volume) { c.Growth = &membership.Growth{} }) }
	slowWrite := func(n *node) {
		n.diskStuck = true
		n.send(n.write(0, 8, 1))
	}
	for name, c := range map[string]struct {
		options []createOption
		event   func(n *node)
		want    string
	}{
		"after a write":          {nil, func(n *node) { n.send(n.write(0, 8, 1)) }, "sleeps"},
		"a thin volume":          {[]createOption{thin}, func(n *node) { n.send(n.read(0)) }, "sleeps"},
		"another node's volume":  {nil, func(n *node) { n.moveTo(n.v, 2) }, "sleeps"},
		"a slow disk":            {nil, slowWrite, "waits"},
		"a thin one's slow disk": {[]createOption{thin}, slowWrite, "waits"},
		"a planned growth":       {nil, grow, "waits"},
		"announcements are due":  {nil, func(n *node) { n.fr.PathBack() }, "works"},
		"on a further shelf":     {[]createOption{onFurtherShelf}, func(n *node) { n.fr.PathBack() }, "sleeps"},
		"a change waits for Raft": {nil, func(n *node) {
			n.raftDown = true
			n.send(n.reserve(aoeHost))
		}, "works"},
		"a takeover waits for Raft": {[]createOption{onFurtherShelf}, func(n *node) {
			n.raftDown = true
			n.moveTo(n.v, 1)
		}, "works"},
		"a release waits for Raft": {nil, func(n *node) {
			n.raftDown, n.fr.Known.Peers = true, nil
			n.handOff(2)
			n.run(60 * ms)
			n.fr.PathBack()
			n.send(n.query())
		}, "works"},
		"a migration runs": {nil, func(n *node) {
			dests := raidtest.MigratingVolume().Dests
			n.fr.Change(n.v, edited(n.v.Conf, func(c *membership.Volume) { c.Data.Dests = dests }), false)
		}, "waits"},
		"an export is new": {[]createOption{thin}, func(n *node) { n.export(2) }, "works"},
		"an export is idle": {[]createOption{thin}, func(n *node) {
			n.export(2)
			n.run(2 * second)
		}, "sleeps"},
	} {
		n := newIdleNode(t, c.options...)
		c.event(n)
		n.run(130 * ms)
		if got := n.activity(); got != c.want {
			t.Errorf("%s: the volume %s", name, got)
		}
		n.turns = 0
		n.run(100 * ms)
		if n.turns > 15 || n.fr.Stats.DropLease > 0 {
			t.Errorf("%s: %d turns in 100 ms; %d frames were built in vain", name, n.turns, n.fr.Stats.DropLease)
		}
	}
}

// The simulator relies on this check.
func TestAnInputWithoutWakeIsDetected(t *testing.T) {
	write := func(n *node) {
		n.v.Owner.Write(n.fr.now, &raid.IO{Token: 9, Offset: 1 << 20, Bytes: 4096, Data: filled(1)[:4096]})
	}
	cachedRead := func(n *node) { n.v.Owner.Read(n.fr.now, &raid.IO{Token: 9, Bytes: 4096}) }
	lostTimer := func(n *node) {
		n.fr.Tick(n.fr.now + 10*second)
		n.fr.Schedule.tickedNs = n.fr.now
	}
	for want, c := range map[string]struct {
		waits bool
		input func(n *node)
	}{
		"has got work without being woken":      {false, write},
		"has got work while it waits":           {true, write},
		"sleeps although its timer has expired": {false, lostTimer},
		"waits although it has work":            {true, cachedRead},
	} {
		n := newIdleNode(t)
		if n.diskStuck = c.waits; c.waits {
			n.send(n.write(64, 8, 1))
		}
		n.run(20 * ms)
		c.input(n)
		if err := n.fr.Schedule.MissedWork(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want: %s", err, want)
		}
	}
}

func TestFramesRestInTheKernelOnlyWhileWritesCannotBeBatched(t *testing.T) {
	for name, c := range map[string]struct {
		then  func(n *node)
		rests bool
	}{
		"only writes":       {func(*node) {}, true},
		"a read too":        {func(n *node) { n.send(n.read(0)) }, false},
		"an NVMe read too":  {func(n *node) { n.submit(Request{Op: OpRead, Bytes: 512}) }, false},
		"an NVMe write too": {func(n *node) { n.submit(Request{Op: OpWrite, Bytes: 4096, Offset: 1 << 20}) }, true},
		"a volume that has just moved": {func(n *node) {
			n.send(n.write(0, 8, 1).at(n.volumes[0]))
			n.moveTo(n.volumes[0], 2)
		}, true},
		"the host has paused": {func(n *node) { n.run(5 * ms) }, false},
		"a volume that could take its write": {func(n *node) {
			n.send(n.write(0, 8, 1).at(n.volumes[0]))
		}, false},
	} {
		n := newNode(t)
		n.v = n.serve(2)
		n.diskStuck = true
		for i := range uint64(4) {
			n.send(n.write(i*64, 8, 1))
		}
		n.run(2 * ms)
		n.send(n.write(1024, 8, 1)) // too few writes for a second batch
		c.then(n)
		n.turn()
		if got := n.fr.RestNs(); (got > 0) != c.rests {
			t.Errorf("%s: frames may rest for %d ns", name, got)
		}
	}
}

func TestAVolumeIsCalmWhileHostsAreHeardWithoutAGap(t *testing.T) {
	n := newNode(t)
	for _, step := range []struct {
		name            string
		afterNs, wantNs int64
	}{
		{"the first request", 0, 0}, {"the next one", 900 * ms, 900 * ms}, {"after a gap", 2 * second, 0},
	} {
		n.skip(step.afterNs)
		n.send(n.ata(aoe.ATACheckPower, 0, 0))
		if got := n.v.CalmNs(n.fr.now); got != step.wantNs {
			t.Errorf("%s: calm for %d ms", step.name, got/ms)
		}
	}
	if got := n.v.CalmNs(n.fr.now + 3*second); got != 0 {
		t.Errorf("without hosts: calm for %d ms", got/ms)
	}
}

func TestATimerThatAwaitsTheNextTickIsNoMissedWork(t *testing.T) {
	for _, waits := range []bool{false, true} {
		n := newIdleNode(t)
		n.diskStuck = waits
		n.send(n.write(0, 8, 1))
		n.run(5 * ms)
		n.fr.Tick(n.fr.now + 60*second)
		if err := n.fr.Schedule.MissedWork(); err != nil {
			t.Error(err)
		}
	}
}

func TestAVolumeSleepsOnlyAfterAVisitAndAPause(t *testing.T) {
	n := newIdleNode(t)
	s := &n.fr.Schedule
	for _, step := range []struct {
		name string
		act  func()
		want string
	}{
		{"a tick before its timer", s.Tick, "sleeps"},
		{"a request after the turn's visits", func() {
			n.fr.Tick(n.fr.now + lingerNs)
			n.send(n.query())
			s.Retire(nil)
		}, "works"},
		{"the next turn", n.turn, "waits"},
		{"no further request", func() { n.skip(lingerNs) }, "sleeps"},
	} {
		step.act()
		if got := n.activity(); got != step.want {
			t.Errorf("after %s, the volume %s", step.name, got)
		}
	}
}

// Until then, a disk cannot apply the write to its place.
func TestTheDisksLearnOfASleepingVolumesCommitInTime(t *testing.T) {
	n := newIdleNode(t)
	n.send(n.write(0, 8, 1))
	n.run(5 * ms)
	nextNs, _ := n.fr.NextNs()
	if n.activity() != "sleeps" || nextNs > n.fr.now+shortTimerNs {
		t.Errorf("the volume %s, and its next turn is in %d ms", n.activity(), (nextNs-n.fr.now)/ms)
	}
}

func TestAWaitingVolumeAsksForTicks(t *testing.T) {
	n := newIdleNode(t)
	n.diskStuck = true
	n.send(n.write(0, 8, 1))
	n.turn()
	if nextNs, _ := n.fr.NextNs(); nextNs > n.fr.now+50*ms {
		t.Errorf("a silent disk would be noticed only in %d ms", (nextNs-n.fr.now)/ms)
	}
}

func TestTheFirstGroupCommitDeadlineEndsTheNodesSleep(t *testing.T) {
	for _, first := range []int{0, 1} {
		n := newNode(t)
		n.serve(2)
		n.serve(3)
		slow := []*Volume{n.volumes[first], n.volumes[1-first]}
		for k, v := range slow { // after a slow batch of many writes, a single write waits for others
			for i := range uint64(8) {
				n.send(n.write(i*64, 8, 1).at(v))
			}
			n.turn()
			n.fr.Tick(n.fr.now + []int64{ms, ms / 10}[k])
		}
		n.turn()
		for _, v := range n.volumes {
			n.send(n.write(1024, 8, 1).at(v))
		}
		n.turn()
		a, b := slow[0].Owner.FormNs(), slow[1].Owner.FormNs()
		if _, formNs := n.fr.NextNs(); a == b || min(a, b) == 0 || formNs != min(a, b) {
			t.Errorf("the volumes wait until %d and %d, and the node until %d", a, b, formNs)
		}
	}
}

func TestAThinVolumesWriteAsksForAnImmediateTurn(t *testing.T) {
	n := newIdleNode(t, thin)
	n.send(n.write(64, 8, 1))
	if _, formNs := n.fr.NextNs(); formNs != n.fr.now {
		t.Errorf("the next turn is due at %d, not at %d", formNs, n.fr.now)
	}
}
