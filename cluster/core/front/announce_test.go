package front

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
)

// announcements returns when a volume's first MAC has sent unsolicited frames.
func (n *node) announcements(v *Volume) (timesNs []int64) {
	for _, f := range n.sent {
		if f.src() == v.MACs()[0][0] && f.dst() == aoe.Broadcast {
			timesNs = append(timesNs, f.atNs)
		}
	}
	return timesNs
}

func TestAnnouncementsBecomeRarer(t *testing.T) {
	for name, c := range map[string]struct {
		options []createOption
		wantMs  []int64
		lateNs  int64
	}{
		"the first shelf": {nil, []int64{0, 50, 200, 1000, 6000}, ms},
		"a further shelf": {[]createOption{onFurtherShelf}, []int64{0, 50, 200, 1000, 31_000}, timerSlackNs},
	} {
		n := newNode(t, c.options...)
		n.run(c.wantMs[4]*ms + 200*ms)
		got := n.announcements(n.v)
		punctual := func(atNs, wantMs int64) bool {
			lateNs := atNs - n.v.AnnouncedSinceNs() - wantMs*ms
			return lateNs >= 0 && (lateNs <= c.lateNs || (wantMs > 1000 && lateNs <= 2*timerSlackNs))
		}
		if !slices.EqualFunc(got, c.wantMs, punctual) {
			t.Errorf("%s: active at %d, announced at %v", name, n.v.AnnouncedSinceNs(), got)
		}
	}
}

func TestWhatTriggersAnAnnouncement(t *testing.T) {
	reflected := func(n *node) { n.send(n.query().from(n.v.MACs()[0][1]).with(14, 1<<4|8)) }
	change := func(edit func(*membership.Volume)) func(*node) { return func(n *node) { n.change(edit) } }
	for name, c := range map[string]struct {
		event func(n *node)
		want  int
	}{
		"an unrelated change":     {change(func(c *membership.Volume) { c.Name = "new" }), 0},
		"a host is attached":      {func(n *node) { n.attach(aoeHost) }, 1},
		"the volume gets MACs":    {change(func(c *membership.Volume) { c.Identity.MACs++ }), 1},
		"a new frame size":        {func(n *node) { n.fr.SetSectorCount(2) }, 1},
		"a carrier returns":       {func(n *node) { n.fr.PathBack() }, 1},
		"a node was lost":         {func(n *node) { AnnounceSoon(n.fr, n.v) }, 1},
		"another node uses a MAC": {reflected, 1},
		"the SAN reflects frames": {func(n *node) {
			reflected(n)
			reflected(n)
		}, 1},
	} {
		for _, options := range [][]createOption{nil, {onFurtherShelf}} {
			n := newNode(t, options...)
			unserved := n.create(2, options...)
			n.run(2 * second)
			n.sent = nil
			c.event(n)
			n.run(10 * ms)
			missing := slices.ContainsFunc(n.v.MACs()[1], func(mac aoe.MAC) bool { return !n.joined[mac] })
			if got := len(n.announcements(n.v)); got != c.want || missing || unserved.AnnouncedSinceNs() != 0 {
				t.Errorf("%s, slot %d: %d announcements, joined: %v", name, n.v.Conf.Slot, got, n.joined)
			}
		}
	}
}

func TestWhoSeesAnAnnouncement(t *testing.T) {
	mask := func(n *node) { n.change(func(c *membership.Volume) { c.Control.Mask = []aoe.MAC{aoeHost} }) }
	for name, c := range map[string]struct {
		prepare func(n *node)
		want    []aoe.MAC // switches learn of the other MACs from node beacons
	}{
		"an open volume":     {func(*node) {}, []aoe.MAC{aoe.Broadcast, aoe.Broadcast}},
		"a masked volume":    {mask, []aoe.MAC{aoeHost}},
		"an attached volume": {func(n *node) { n.attach(otherAoEHost) }, []aoe.MAC{otherAoEHost}},
		"a replica":          {(*node).makeReplica, nil},
		"a mask without backup": {func(n *node) {
			n.delayBackups()
			mask(n)
		}, nil},
		"a config string without backup": {func(n *node) {
			n.delayBackups()
			n.change(func(c *membership.Volume) { c.Control.Mutation++ })
		}, nil},
	} {
		n := newNode(t, thin)
		c.prepare(n)
		n.turn()
		n.sent = nil
		n.fr.Announce(n.v)
		n.turn()
		var got, sources []aoe.MAC
		for _, f := range n.sent {
			if _, isBeacon := aoe.ParseNodeBeacon(f.frame); f.path == 0 && !isBeacon {
				got = append(got, f.dst())
			}
			if f.path == 0 && f.dst() == aoe.Broadcast {
				sources = append(sources, f.src())
			}
		}
		if !slices.Equal(got, c.want) || !slices.Equal(sources, n.v.MACs()[0]) {
			t.Errorf("%s is announced to %v, and switches learn %v", name, got, sources)
		}
	}
}

func TestHostsAreToldAsSoonAsTheSettingsAreBackedUp(t *testing.T) {
	n := newNode(t)
	n.delayBackups()
	n.change(func(c *membership.Volume) { c.Control.Mask = []aoe.MAC{aoeHost} })
	n.run(300 * ms)
	n.delayBackups()
	n.run(20 * ms)
	if !slices.ContainsFunc(n.sent, func(f sentFrame) bool { return f.dst() == aoeHost }) {
		t.Error("the host has to wait for a later announcement")
	}
}

func TestAnnouncementsOfManyVolumesLeaveInBursts(t *testing.T) {
	n := newEmptyNode(t)
	for slot := range membership.Slot(3) {
		n.v = n.serve(slot)
		n.change(func(c *membership.Volume) { c.Control.Mask = slices.Repeat([]aoe.MAC{aoeHost}, 100) })
	}
	n.sent = nil
	n.fr.PathBack()
	n.run(5 * ms)
	first, last := n.announcements(n.volumes[0]), n.announcements(n.v)
	if len(first) != 1 || len(last) != 1 || last[0] <= first[0] {
		t.Errorf("the first volume is announced at %v, the last at %v", first, last)
	}
}

func TestAVolumeWithoutAoEHostsFallsSilent(t *testing.T) {
	nobody := func(c *membership.Create) { c.Nobody = true }
	detach := func(n *node) { n.attach() }
	later := func(n *node) { n.skip(quietNs + second) }
	open := func(n *node) { n.attach(aoeHost) }
	write := func(n *node) { n.ask(n.write(0, 1, 1)) }
	closeDevice := func(n *node) { n.ask(n.identify()) }
	failOver := func(n *node) { n.moveTo(n.v, 1) }
	type steps = []func(*node)
	for name, c := range map[string]struct {
		steps     steps
		announced bool
	}{
		"it never had a host":         {nil, false},
		"nor after a failover":        {steps{failOver}, false},
		"a host searches all shelves": {steps{func(n *node) { n.ask(n.query().toAll()) }}, false},
		"a host addresses it":         {steps{closeDevice}, true},
		"another node reports recent I/O": {steps{func(n *node) {
			n.fr.Clients.Reported(n.fr.now, []wire.ClientReport{{Slot: n.v.Conf.Slot, MAC: aoeHost, IO: second}})
		}}, true},
		"an attached host":            {steps{open, later}, true},
		"just after a detach":         {steps{open, later, detach}, true},
		"long after a detach":         {steps{open, write, closeDevice, detach, later}, false},
		"a detached host has it open": {steps{open, write, detach, later}, true},
		"a failover after a detach":   {steps{open, detach, later, failOver}, true},
	} {
		n := newNode(t, onFurtherShelf, nobody)
		for _, step := range c.steps {
			step(n)
		}
		n.run(2 * second)
		n.sent = nil
		n.fr.AnnounceMAC(0, n.v.MACs()[0][0])
		n.turn()
		if got := len(n.announcements(n.v)) > 0; got != c.announced {
			t.Errorf("%s: announced: %v", name, got)
		}
	}
}
