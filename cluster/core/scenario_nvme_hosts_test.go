package core

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func (q *nvmeQueue) hangUp() { q.box.input(func(now int64) { q.box.node.NVMe().Closed(now, q.id) }) }

// awaitPaths waits until every node reports that number of paths for the only attachment.
func (l *lab) awaitPaths(what string, paths int) {
	l.t.Helper()
	differs := func(b *box) bool { return len(b.status().Volumes[0].NVMe[0].Paths) != paths }
	for tries := 0; slices.ContainsFunc(l.boxes, differs); tries++ {
		if tries == 20 {
			l.t.Fatalf("%s: some node does not report %d paths", what, paths)
		}
		l.pass(50 * ms)
	}
}

func TestAllNodesLearnOfControllers(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	for _, b := range l.boxes {
		b.loses = func(m *wire.PeerMessage) bool {
			hb := m.Heartbeat
			return hb != nil && hb.Sync.Changes != nil && len(hb.Sync.Changes.Controllers) > 0
		}
		b.path(vol)
	}
	l.awaitPaths("the changes were lost", 3)
	for _, b := range l.boxes {
		b.loses = nil
	}
	leader := l.box(l.box(1).status().Leader)
	leader.kill()
	l.pass(second)
	leader.start(true)
	l.pass(2 * second)
	l.awaitPaths("the leader has restarted", 2)

	old, current := leader.path(vol), leader.path(vol)
	old.admin.hangUp()
	l.pass(200 * ms)
	l.awaitPaths("one of two controllers is left", 3)
	current.io.hangUp()
	l.awaitPaths("its I/O queue has closed", 2)
	l.must(1, detach(vol, "web"))
	l.must(1, attach(vol, "web"))
	l.pass(100 * ms)
	l.awaitPaths("the controllers belong to an ended attachment", 0)
}

func TestAVolumeGoesWhereItsHostIsConnected(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	first := l.server(1)
	reached := l.box(first.id%3 + 1)
	p := reached.path(vol)
	l.until("the volume follows", func() bool { return l.server(1) == reached })
	p.write(0, 1, nvme.Success)
	back := &membership.Handoff{Vol: vol, Epoch: reached.node.State().Volume(vol).Data.Epoch, Target: first.id}
	if r := l.command(1, back); !strings.Contains(r.Err, "host web has no NVMe/TCP path") {
		t.Errorf("a handoff away from the host: %+v", r)
	}
	reached.loses = func(m *wire.PeerMessage) bool {
		if hb := m.Heartbeat; hb != nil && (hb.Sync.Changes == nil || hb.Sync.Changes.Controllers != nil) {
			t.Fatalf("a heartbeat repeats the controllers: %+v", hb.Sync)
		}
		return false
	}
	l.pass(second)
}

func TestHostEventsAreFew(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	for range 5 {
		l.box(1).path(vol).admin.hangUp()
		l.box(1).login(vol, nvme.NewKey([32]byte{2}))
		l.pass(100 * ms)
	}
	var e hostEvents
	out := &outlet{}
	e.refusals(l.box(1).node.nvme.target, out) // the node has reported only the first
	many := wire.Controllers{}
	for id := range raid.VolumeID(4096) {
		many[id] = []string{"web"}
	}
	for i, controllers := range []wire.Controllers{many, nil, many, nil, nil} {
		out.now = int64(i) * connectionEventsNs / 2
		e.changed = true
		e.connections(controllers, out)
	}
	want := []string{"authentication as host web failed (the last of 4", "web has connected", "web is no longer"}
	if !slices.EqualFunc(out.Events, want, func(e Event, text string) bool { return strings.Contains(e.Text, text) }) {
		t.Errorf("events: %+v", out.Events)
	}
}

func TestASnapshotOfControllersNeverChanges(t *testing.T) {
	var set controllerSet
	set.apply(wire.Controllers{1: {"web"}})
	before := set.snapshot()
	set.apply(wire.Controllers{1: nil})
	if len(before) != 1 || len(set.snapshot()) != 0 {
		t.Errorf("before %v, after %v", before, set.snapshot())
	}
}

func TestAVolumeThatAHostHasLostIsNoLongerOfferedToIt(t *testing.T) {
	for name, lose := range map[string]func(*lab, raid.VolumeID){
		"detached": func(l *lab, vol raid.VolumeID) { l.must(1, detach(vol, "web")) },
		"deleted":  func(l *lab, vol raid.VolumeID) { l.operate(1, wire.AdminRequest{Kind: "delete", Vol: vol}) },
	} {
		l, vol, _ := nvmeLab(t)
		s := l.box(2).node.State()
		connect := nvme.Connect{Depth: nvme.AdminQueueDepth, KeepAliveMs: 60_000, Controller: nvme.AnyController,
			Host: webNQN, Subsystem: target.NQNOf(s, s.Volume(vol), s.Volume(vol).Access.Hosts.Named("web"))}
		admitted := func() bool {
			_, err := nvme.Login(l.box(2).dial(netip.IPv6Loopback()).exchange, connect, webKey)
			return err == nil
		}
		expectSame(t, "admitted at first", admitted(), true)
		lose(l, vol)
		expectSame(t, "admitted when it is "+name, admitted(), false)
	}
}
