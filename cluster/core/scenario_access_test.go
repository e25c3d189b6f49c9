package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// host returns an initiator that the cluster knows as h<last>.
func (l *lab) host(last byte) *station {
	l.t.Helper()
	s := l.station(last)
	l.must(1, &membership.HostAdd{Name: s.name(), MACs: []aoe.MAC{s.mac}})
	return s
}

func (s *station) name() string { return fmt.Sprintf("h%d", s.mac[5]) }

func attach(vol raid.VolumeID, hosts ...string) *membership.VolumeAttach {
	return &membership.VolumeAttach{Vol: vol, Hosts: hosts}
}

func detach(vol raid.VolumeID, hosts ...string) *membership.VolumeDetach {
	return &membership.VolumeDetach{Vol: vol, Hosts: hosts}
}

// begin starts an operator's command. The returned function yields the reply, or nil until then.
func (l *lab) begin(b *box, c membership.Body) func() *wire.AdminReply {
	l.next++
	r := wire.AdminRequest{ID: l.next, Kind: "propose", Type: c.CommandType(), Command: c}
	b.input(func(now int64) { b.node.Admin(now, r) })
	return func() *wire.AdminReply { return l.calls[r.ID] }
}

// mustBeFenced fails unless a host's reads and writes are refused.
func (s *station) mustBeFenced(slot membership.Slot) {
	s.lab.t.Helper()
	for _, f := range [][]byte{s.write(slot, 0, 0xEE), s.readRequest(slot, 0)} {
		if r := s.ask(f); !r.Failed || r.Error != aoe.ErrorReserved {
			s.lab.t.Errorf("%s is fenced, and its command %#x is answered: failed %v, error %d",
				s.name(), f[27], r.Failed, r.Error)
		}
	}
}

// attachedLab returns a cluster whose volume is attached to two hosts. Every write involves every
// disk. The volume's owner and the leader are different nodes, and the third node has neither role.
func attachedLab(t *testing.T, strict bool) (l *lab, vol raid.VolumeID, x, y *station, owner, leader, third *box) {
	l = newLab(t, 3)
	l.found()
	vol = l.must(1, &membership.Create{Slot: 1, Name: "v1", SizeBytes: 8 << 20, Layout: raid.Layout{K: 1, M: 2, UnitBytes: 4096}, ExtentMiB: 4,
		Identity: membership.Identity{MACs: 1}, Strict: strict}).Volume
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	lead, _ := l.box(1).node.group.Leader()
	leader, owner, third = l.box(lead), l.box(lead%3+1), l.box((lead+1)%3+1)
	l.moveTo(vol, 1, owner.id)
	x, y = l.host(1), l.host(2)
	l.must(1, attach(vol, "h1", "h2"))
	x.put(1, 0, 1)
	return l, vol, x, y, owner, leader, third
}

func TestAccessModeTransitions(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	x, y, stranger := l.host(1), l.host(2), l.station(3)
	shows := func(access string, hosts ...string) {
		t.Helper()
		if v := l.box(2).status().Volumes[0]; v.Access != access || !slices.Equal(v.Attached, hosts) {
			t.Errorf("the status has %q %v, want %q %v", v.Access, v.Attached, access, hosts)
		}
	}
	for _, s := range []*station{x, y, stranger} {
		s.put(1, 0, 1)
	}
	shows(report.AccessOpen)
	if r := l.command(2, detach(vol, "h1")); r.Code != refusal.OpenToAll {
		t.Errorf("one host is detached from a volume that is open to all: %+v", r)
	}
	for _, c := range []membership.Body{attach(vol, "h1"), &membership.VolumeDetach{Vol: vol, Everybody: true}} {
		for _, b := range l.boxes {
			r := l.command(b.id, c)
			if r.Code != refusal.InUse || !strings.Contains(r.Err, "h2 ("+y.mac.String()) || !strings.Contains(r.Err, stranger.mac.String()) {
				t.Errorf("%s at node %d while other hosts have the volume open: %+v", c.CommandType(), b.id, r)
			}
		}
	}
	stranger.put(1, 0, 2)

	l.must(2, &membership.VolumeAttach{Vol: vol, Hosts: []string{"h1"}, Force: true})
	shows(report.AccessHosts, "h1")
	y.mustBeFenced(1)
	stranger.mustBeFenced(1)
	x.put(1, 0, 3)
	l.must(2, attach(vol, "h2")) // only the first attach checks for other users
	y.put(1, 8, 4)

	l.must(2, detach(vol, "h1"))
	l.must(2, detach(vol, "h1"))
	l.must(2, detach(vol, "h2"))
	shows(report.AccessNobody)
	for _, s := range []*station{x, y, stranger} {
		s.mustBeFenced(1)
	}
	if s := l.box(2).status(); s.Health != "healthy" || !s.Volumes[0].Clients[0].ShutOut {
		t.Errorf("health %s, clients %+v", s.Health, s.Volumes[0].Clients)
	}

	l.must(2, &membership.VolumeAttach{Vol: vol, Everybody: true})
	shows(report.AccessOpen)
	if got := stranger.read(1, 0); got != 3 {
		t.Errorf("read %#x, want the last write that was allowed", got)
	}
}

// A detached host can neither discover the volume nor receive its announcements. No request of that
// host grants it access or locks other hosts out.
func TestADetachedHostCannotLetItselfIn(t *testing.T) {
	l, vol, x, y, _, _, _ := attachedLab(t, false)
	l.must(1, detach(vol, "h1"))
	for _, f := range [][]byte{
		aoe.AppendReserveRequest(nil, x.header(1), aoe.ReserveForce, []aoe.MAC{x.mac}),
		aoe.AppendReserveRequest(nil, x.header(1), aoe.ReserveSet, nil),
		aoe.AppendMaskRequest(nil, x.header(1), aoe.MaskEdit, []aoe.Directive{{Command: aoe.MaskAdd, MAC: x.mac}}),
		aoe.AppendConfigRequest(nil, x.header(1), aoe.ConfigForceSet, []byte("mine")),
	} {
		if r := x.ask(f); r.Error != aoe.ErrorReserved {
			t.Errorf("command %d of the detached host: error %d", f[19], r.Error)
		}
	}
	y.ask(aoe.AppendReserveRequest(nil, y.header(1), aoe.ReserveForce, []aoe.MAC{x.mac, y.mac}))
	y.ask(aoe.AppendMaskRequest(nil, y.header(1), aoe.MaskEdit, []aoe.Directive{{Command: aoe.MaskAdd, MAC: x.mac}, {Command: aoe.MaskAdd, MAC: y.mac}}))
	x.mustBeFenced(1)
	y.put(1, 0, 2)

	x.got, y.got = nil, nil
	l.transmit(nil, aoe.AppendConfigRequest(nil, aoe.Header{Dst: aoe.Broadcast, Src: x.mac, Shelf: aoe.ShelfWildcard, Slot: aoe.SlotWildcard}, aoe.ConfigRead, nil))
	l.takeoverOf(func(v *volume) bool { return v.Owner.Admitting() })
	l.pass(6 * second)
	if len(x.got) != 0 || len(y.got) == 0 {
		t.Errorf("the detached host got %d frames, the attached one %d", len(x.got), len(y.got))
	}
	x.mustBeFenced(1)
}

func TestDetachWaitsForAWriteInFlight(t *testing.T) {
	for _, atOwner := range []bool{false, true} {
		l, vol, x, y, owner, asked, third := attachedLab(t, false)
		if atOwner {
			asked = owner
		}
		third.pause(150 * ms) // the write is held up by its disk, the control plane is not
		w := x.write(1, 0, 2)
		l.transmit(nil, w)
		l.pass(ms)
		reply := l.begin(asked, detach(vol, "h1"))
		l.pass(100 * ms)
		if owner.node.State().Volume(vol).Access.Admits(x.mac) || x.answer(w) != nil {
			t.Fatal("the detach has not applied, or the write is not held up: the scenario tests nothing")
		}
		if reply() != nil {
			t.Errorf("the detach has returned while a write of the host is in flight (asked at the owner: %v)", atOwner)
		}
		l.until("the detach returns", func() bool { return reply() != nil })
		if got := y.read(1, 0); reply().Err != "" || got != 2 {
			t.Errorf("%+v; read %#x, want what was in flight", reply(), got)
		}
		x.mustBeFenced(1)
	}
}

// However the owner fails, the detach returns, and the data that another host then reads no longer
// changes.
func TestDetachWhileTheOwnerFails(t *testing.T) {
	for name, fail := range map[string]func(l *lab, owner *box){
		"killed":                 func(_ *lab, b *box) { b.kill(); b.proveDeath() },
		"its machine dies":       func(_ *lab, b *box) { b.kill() },
		"paused briefly":         func(_ *lab, b *box) { b.pause(200 * ms) },
		"paused for a long time": func(_ *lab, b *box) { b.pause(3 * second) },
		"cut off":                func(l *lab, b *box) { l.isolate(b, true) },
	} {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, strict: %v", name, strict), func(t *testing.T) {
				l, vol, x, y, owner, leader, _ := attachedLab(t, strict)
				l.transmit(nil, x.write(1, 0, 2))
				l.pass(2 * linkNs)
				fail(l, owner)
				reply := l.begin(leader, detach(vol, "h1"))
				for fill := byte(3); reply() == nil; fill++ {
					l.transmit(nil, x.write(1, 0, fill))
					l.run(20*ms, func() bool { return reply() != nil })
				}
				if reply().Err != "" {
					t.Fatal(reply().Err)
				}
				l.transmit(nil, x.write(1, 0, 0xEE))
				first := y.read(1, 0)
				l.isolate(owner, false)
				l.pass(4 * second)
				if later := y.read(1, 0); first == 0xEE || later != first {
					t.Errorf("read %#x after the detach, and %#x later", first, later)
				}
				x.mustBeFenced(1)
			})
		}
	}
}

// A volume without enough disks has no owner that could confirm the detach. A strict volume may
// still have a previous owner whose clock has stopped.
func TestDetachWithoutAnOwner(t *testing.T) {
	for _, strict := range []bool{false, true} {
		l, vol, x, y, owner, leader, third := attachedLab(t, strict)
		leader.pull(true)
		third.pull(true)
		owner.kill()
		l.until("the owner's term is over", func() bool { return !leader.node.State().Node(owner.id).Held })
		r := l.command(leader.id, detach(vol, "h1"))
		if want := map[bool]refusal.Code{true: refusal.NoAnswer}[strict]; r.Code != want || (r.Err != "") != strict {
			t.Errorf("strict: %v: %+v", strict, r)
		}
		leader.pull(false)
		third.pull(false)
		owner.start(true)
		x.mustBeFenced(1)
		y.put(1, 0, 2)
	}
}

// Many controllers change a volume's hosts concurrently, through all nodes. No change is lost, and
// exactly one exclusive attach succeeds.
func TestControllersDoNotUndoEachOther(t *testing.T) {
	l := runningLab(t, 3)
	shared, single := l.create(1, 2, 1), l.create(2, 2, 1)
	var names, want []string
	for i := range 40 {
		names = append(names, l.host(byte(10+i)).name())
	}
	l.must(1, attach(shared, names[:20]...))
	var changes, contenders []func() *wire.AdminReply
	for i, name := range names {
		b := l.boxes[i%3]
		if i < 20 {
			changes = append(changes, l.begin(b, detach(shared, name)))
		} else {
			changes, want = append(changes, l.begin(b, attach(shared, name))), append(want, name)
		}
		contenders = append(contenders, l.begin(b, &membership.VolumeAttach{Vol: single, Hosts: []string{name}, Exclusive: true}))
	}
	l.pass(second)
	won := 0
	for i := range names {
		if r := changes[i](); r == nil || r.Err != "" {
			t.Errorf("change %d: %+v", i, r)
		}
		if r := contenders[i](); r != nil && r.Err == "" {
			won++
		} else if r == nil || r.Code != refusal.InUse {
			t.Errorf("contender %d: %+v", i, r)
		}
	}
	if s := l.box(3).status(); !slices.Equal(s.Volumes[0].Attached, want) || won != 1 || len(s.Volumes[1].Attached) != 1 {
		t.Errorf("attached: %v and %v; %d have won", s.Volumes[0].Attached, s.Volumes[1].Attached, won)
	}
}

// An attach request waits in the socket of a paused node. Its sender times out, and detaches the
// host through another node.
func TestAnAttachFromAnOldStatusIsRefused(t *testing.T) {
	l, vol, x, _, _, leader, third := attachedLab(t, false)
	late := attach(vol, "h1")
	late.After(third.status().Applied)
	third.pause(2 * second)
	reply := l.begin(third, late)
	l.must(leader.id, detach(vol, "h1"))
	if l.until("the node continues", func() bool { return reply() != nil }); reply().Code != refusal.Changed {
		t.Errorf("the late attach: %+v", reply())
	}
	x.mustBeFenced(1)
	late.After(leader.status().Applied)
	l.must(third.id, late)
	x.put(1, 0, 2)
}

// clade recover starts from the metadata backups on the disks, so a detach waits for these.
func TestDetachWaitsForMetadataBackups(t *testing.T) {
	l, vol, _, _, _, leader, _ := attachedLab(t, false)
	copied := func() {
		for _, b := range l.boxes {
			b.input(func(now int64) { b.node.Copied(now, []uint64{b.node.group.Applied()}) })
		}
		l.pass(100 * ms)
	}
	copied()
	reply := l.begin(leader, detach(vol, "h1"))
	if l.pass(300 * ms); reply() != nil {
		t.Fatal("the detach returned before any metadata backup included it")
	}
	if copied(); reply() == nil || reply().Err != "" {
		t.Errorf("the backups are current, but the reply is %+v", reply())
	}
}
