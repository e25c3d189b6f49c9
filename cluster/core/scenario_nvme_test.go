package core

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

const webNQN = "nqn.2026-01.test:web"

var webKey = nvme.NewKey([32]byte{1})

// nvmeQueue is a host's end of one connection.
type nvmeQueue struct {
	box     *box
	id      target.ConnID
	lastID  uint16
	stream  []byte
	data    map[uint16][]byte
	answers map[uint16]*nvme.Completion
}

func (b *box) dial(from netip.Addr) *nvmeQueue { return b.dialListener(0, from) }

func (b *box) dialListener(listener int, from netip.Addr) *nvmeQueue {
	q := &nvmeQueue{box: b, id: target.ConnID(len(b.lab.nvme) + 1), data: map[uint16][]byte{},
		answers: map[uint16]*nvme.Completion{}}
	b.lab.nvme[q.id] = q
	b.input(func(now int64) {
		b.node.NVMe().Open(now, q.id, listener, from)
		b.node.NVMe().Receive(now, q.id, now, nvme.InitRequest())
	})
	return q
}

// receive relies on the target's outputs ending where PDUs do.
func (q *nvmeQueue) receive(b []byte) {
	q.stream = append(q.stream, b...)
	p, incomplete := nvme.ParsePDU(q.stream)
	if incomplete != nil {
		return
	}
	q.stream = nil
	if p.Type == nvme.PDUResponse {
		q.answers[p.Completion.ID] = &p.Completion
	} else {
		q.data[p.Completion.ID] = p.Data
	}
}

func (q *nvmeQueue) send(cmd nvme.Command, data []byte) uint16 {
	q.lastID++
	pdu := cmd.PDU(q.lastID, data)
	q.box.input(func(now int64) { q.box.node.NVMe().Receive(now, q.id, now, pdu) })
	return q.lastID
}

func (q *nvmeQueue) await(id uint16) nvme.Status {
	q.box.lab.t.Helper()
	q.box.lab.until("a completion", func() bool { return q.answers[id] != nil })
	return q.answers[id].Status
}

func (q *nvmeQueue) exchange(cmd nvme.Command, data []byte) (uint64, []byte, error) {
	id := q.send(cmd, data)
	if status := q.await(id); status != nvme.Success {
		return 0, nil, status
	}
	return q.answers[id].Result, q.data[id], nil
}

// nvmePath is a controller.
type nvmePath struct {
	*lab

	admin, io *nvmeQueue
	event     uint16 // the id of the event request
}

func (b *box) login(vol raid.VolumeID, key nvme.Key) (*nvmePath, error) {
	return b.loginFrom(netip.IPv6Loopback(), vol, key)
}

// loginFrom gives each address its own host ID.
func (b *box) loginFrom(from netip.Addr, vol raid.VolumeID, key nvme.Key) (*nvmePath, error) {
	return b.loginAs("web", from, vol, key)
}

func (b *box) loginAs(host string, from netip.Addr, vol raid.VolumeID, key nvme.Key) (*nvmePath, error) {
	s := b.node.State()
	x := nvme.Connect{Depth: nvme.AdminQueueDepth, KeepAliveMs: 60_000, Controller: nvme.AnyController,
		Host: s.Hosts.Named(host).NVMe.NQN, HostID: from.As16(),
		Subsystem: target.NQNOf(s, s.Volume(vol), s.Volume(vol).Access.Hosts.Named(host))}
	p := &nvmePath{lab: b.lab, admin: b.dial(from), io: b.dial(from)}
	var err error
	if x.Controller, err = nvme.Login(p.admin.exchange, x, key); err != nil {
		return nil, err
	}
	p.admin.send(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable), nil)
	p.admin.send(nvme.NewSetFeatures(nvme.FeatureEvents, nvme.EventANA|nvme.EventNamespace), nil)
	p.event = p.admin.send(nvme.NewCommand(nvme.OpAsyncEvent), nil)
	x.Queue, x.Depth = 1, nvme.QueueDepth
	_, err = nvme.Login(p.io.exchange, x, key)
	return p, err
}

func (b *box) path(vol raid.VolumeID) *nvmePath {
	b.lab.t.Helper()
	return b.pathOf("web", vol)
}

func (b *box) pathOf(host string, vol raid.VolumeID) *nvmePath {
	b.lab.t.Helper()
	p, err := b.loginAs(host, netip.IPv6Loopback(), vol, webKey)
	if err != nil {
		b.lab.t.Fatal(err)
	}
	return p
}

func writeCommand(lba uint64, fill byte) (nvme.Command, []byte) {
	data := bytes.Repeat([]byte{fill}, nvme.DataBytesMax)
	return nvme.NewIO(nvme.OpWrite, nvme.Range{First: lba, Count: nvme.DataBytesMax / nvme.BlockBytes}), data
}

// completed reports whether an I/O command has completed, and answers a challenge.
func (p *nvmePath) completed(id uint16) bool {
	if p.admin.answers[p.event] != nil {
		p.event = p.admin.send(nvme.NewCommand(nvme.OpAsyncEvent), nil)
	}
	return p.io.answers[id] != nil
}

func (p *nvmePath) await(id uint16) nvme.Status {
	p.t.Helper()
	p.until("a completion", func() bool { return p.completed(id) })
	return p.io.answers[id].Status
}

// write retries after path errors, and answers challenges.
func (p *nvmePath) write(lba uint64, fill byte, want nvme.Status) {
	p.t.Helper()
	status := nvme.InternalPathError
	for tries := 0; status == nvme.InternalPathError && tries < 10; tries++ {
		status = p.await(p.io.send(writeCommand(lba, fill)))
	}
	if status != want {
		p.t.Fatalf("the write has ended with %v, want %v", status, want)
	}
}

func (p *nvmePath) mustRead(lba uint64, fill byte) {
	p.t.Helper()
	_, data, err := p.io.exchange(nvme.NewIO(nvme.OpRead, nvme.Range{First: lba, Count: 8}), nil)
	if err != nil || !bytes.Equal(data, bytes.Repeat([]byte{fill}, 8*nvme.BlockBytes)) {
		p.t.Fatalf("sector %d holds %.4x, want %x: %v", lba, data, fill, err)
	}
}

// nvmeLab has a thin volume of 8 MiB, with one host of each protocol.
func nvmeLab(t *testing.T) (l *lab, vol raid.VolumeID, aoeHost *station) {
	l = newLab(t, 3)
	l.nvme = map[target.ConnID]*nvmeQueue{}
	l.found()
	vol = l.createThin(1, 8<<20)
	aoeHost = l.host(1)
	l.must(1, &membership.HostAdd{Name: "web", NVMe: membership.NVMeLogin{NQN: webNQN, Key: webKey.Reveal()}})
	l.must(1, attach(vol, "h1", "web"))
	l.pass(100 * ms)
	return l, vol, aoeHost
}

func TestBothProtocolsShareAVolumeThroughAFailover(t *testing.T) {
	l, vol, s := nvmeLab(t)
	paths := map[*box]*nvmePath{}
	for _, b := range l.boxes {
		paths[b] = b.path(vol)
	}
	owner := l.server(1)
	paths[l.box(owner.id%3+1)].write(0, 9, nvme.PathInaccessible)
	paths[owner].write(0, 1, nvme.Success)
	s.put(1, 8, 2)
	owner.kill()
	l.until("another node serves", func() bool { return l.server(1) != nil })
	p := paths[l.server(1)]
	l.until("the host hears of the dead node", func() bool {
		notice := p.admin.answers[p.event]
		if notice == nil {
			return false
		}
		p.event = p.admin.send(nvme.NewCommand(nvme.OpAsyncEvent), nil)
		return uint32(notice.Result) == nvme.NoticeDead(uint16(owner.id))
	})
	p.write(128, 3, nvme.Success)
	p.mustRead(0, 1)
	p.mustRead(8, 2)
	if got := s.read(1, 128); got != 3 {
		t.Errorf("the AoE host reads %d", got)
	}
}

func TestAnNVMeHostStaysFencedUntilItConnectsAgain(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	l.mustSnap(vol, wire.SnapshotCreate, "empty")
	p := l.server(1).path(vol)
	p.write(0, 1, nvme.Success)
	l.must(1, attach(vol, "web")) // changes nothing
	p.write(0, 2, nvme.Success)
	l.must(1, detach(vol, "web"))
	l.must(1, attach(vol, "web"))
	p.write(0, 3, nvme.AccessDenied)

	p = l.server(1).path(vol)
	p.mustRead(0, 2)
	for _, force := range []bool{false, true} {
		r := l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotRollback, Name: "empty", Force: force})
		if (r.Err == "") != force {
			t.Fatalf("rollback with force %v: %q", force, r.Err)
		}
	}
	p.write(0, 4, nvme.AccessDenied)
	l.server(1).path(vol).mustRead(0, 0)
}

func TestAnOldKeyIsValidUntilADetach(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	p := l.server(1).path(vol)
	next := nvme.NewKey([32]byte{2})
	l.must(1, &membership.HostAdd{Name: "web", Replace: true,
		NVMe: membership.NVMeLogin{NQN: webNQN, Key: next.Reveal()}})
	l.box(2).path(vol)
	if _, err := l.box(2).login(vol, next); err != nil {
		t.Error(err)
	}
	p.write(0, 1, nvme.Success)
	l.must(1, detach(vol, "web"))
	l.must(1, attach(vol, "web"))
	if _, err := l.box(2).login(vol, webKey); !errors.Is(err, nvme.ErrAuthentication) {
		t.Errorf("the previous key: %v", err)
	}
	l.pass(200 * ms)
	if s := l.box(1).status(); s.Hosts[1].OldKeys != 0 || len(s.Volumes[0].NVMe[0].Stale) == 0 {
		t.Errorf("hosts %+v, attachments %+v", s.Hosts, s.Volumes[0].NVMe)
	}
}

func TestACloneIsRefusedThroughAFailover(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	loginClone := func(b *box, want error) {
		t.Helper()
		if _, err := b.loginFrom(netip.MustParseAddr("192.0.2.2"), vol, webKey); !errors.Is(err, want) {
			t.Fatalf("the clone's login at node %d: %v, want %v", b.id, err, want)
		}
	}
	owner := l.server(1)
	owner.path(vol).write(0, 1, nvme.Success)
	l.awaitPaths("the original", 1)
	for _, b := range l.boxes {
		loginClone(b, nvme.ConnectInvalidHost)
	}
	l.pass(200 * ms)
	for _, b := range l.boxes {
		text := fmt.Sprint(b.status().Problems)
		if !strings.Contains(text, "::1 is connected") || !strings.Contains(text, "192.0.2.2 was refused") {
			t.Errorf("node %d reports: %s", b.id, text)
		}
	}
	owner.kill()
	l.pass(silentPeerNs - second)
	loginClone(l.server(1), nvme.ConnectInvalidHost)
	l.pass(2 * second) // the original has not returned
	loginClone(l.server(1), nil)
	l.pass(200 * ms)
	if a := l.server(1).status().Volumes[0].NVMe[0]; len(a.Refused) > 0 || len(a.Sources) != 1 {
		t.Errorf("the attachment is %+v", a)
	}
}

func TestOneOfTwoSimultaneousMachinesStays(t *testing.T) {
	for _, atOwner := range []bool{true, false} {
		l, vol, _ := nvmeLab(t)
		first := l.server(1)
		if !atOwner {
			first = l.box(first.id%3 + 1)
		}
		first.path(vol)
		other := l.box(first.id%3 + 1)
		other.node.nvme.book = &peerBook{} // the report has not arrived yet
		if _, err := other.loginFrom(netip.MustParseAddr("192.0.2.2"), vol, webKey); err != nil {
			t.Fatal(err)
		}
		other.node.nvme.book = &other.node.book
		l.pass(500 * ms)
		a := first.status().Volumes[0].NVMe[0]
		if len(a.Sources) != 1 || len(a.Refused) != 1 || (atOwner && a.Sources[0] != "::1") {
			t.Errorf("the attachment is %+v", a)
		}
	}
}

// The host of the discard may be dead, and the other one may have taken over its work.
func TestNoFrameOvertakesADiscard(t *testing.T) {
	const far = 8192
	l, vol, s := nvmeLab(t)
	p := l.server(1).path(vol)
	p.write(0, 1, nvme.Success)
	p.write(far, 1, nvme.Success)
	l.limit(vol, 10, 0)
	discard := p.io.send(nvme.NewDiscard(nvme.Range{Count: 2 * far}))
	l.pass(ms)
	s.put(1, far, 2)
	if status := p.io.await(discard); status != nvme.Success {
		t.Fatal(status)
	}
	p.mustRead(0, 0)
	p.mustRead(far, 2)
	p.mustRead(far+8, 0)
}

func TestANewSizeWaitsForBackups(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	p := l.server(1).path(vol)
	backUp := func() {
		for _, b := range l.boxes {
			b.node.Copied(l.now, []uint64{b.node.Group().Applied()})
		}
		l.pass(100 * ms)
	}
	backUp()
	l.begin(l.box(1), &membership.Grow{Vol: vol, SizeBytes: 16 << 20})
	l.until("the volume has grown", func() bool { return l.conf(vol).SizeBytes() == 16<<20 })
	id := p.admin.send(nvme.NewIdentify(nvme.IdentifyNamespace), nil)
	early := p.io.send(writeCommand(8<<20/nvme.BlockBytes, 1))
	l.pass(300 * ms)
	if p.admin.answers[id] != nil || p.admin.answers[p.event] != nil {
		t.Fatal("the host has got a size or a notice before the backups")
	}
	backUp()
	ns, err := nvme.ParseNamespace(p.admin.data[id])
	if err != nil || ns.Blocks*nvme.BlockBytes != 16<<20 || p.admin.answers[p.event] == nil {
		t.Fatalf("namespace %+v, notice %v: %v", ns, p.admin.answers[p.event], err)
	}
	if status := p.io.await(early); status != nvme.InternalPathError {
		t.Errorf("an early write to the new part: %v", status)
	}
	p.write(ns.Blocks-128, 1, nvme.Success)
	p.write(ns.Blocks-127, 1, nvme.OutOfRange)
}

// Until its epoch is active, a power cut can take a growth back.
func TestANewSizeWaitsForItsActivation(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	p := l.server(1).path(vol)
	reportedBytes := func() uint64 {
		l.backUpMetadata()
		id := p.admin.send(nvme.NewIdentify(nvme.IdentifyNamespace), nil)
		l.until("Identify is answered", func() bool { return p.admin.answers[id] != nil })
		ns, err := nvme.ParseNamespace(p.admin.data[id])
		if err != nil {
			t.Fatal(err)
		}
		return ns.Blocks * nvme.BlockBytes
	}
	l.backUpMetadata()
	l.begin(l.box(1), &membership.Grow{Vol: vol, SizeBytes: 16 << 20})
	l.until("the larger epoch begins", func() bool { return l.box(1).node.State().Volume(vol).SizeBytes() == 16<<20 })
	for _, b := range l.boxes {
		b.pull(true)
	}
	l.pass(100 * ms)
	if got := reportedBytes(); got != 8<<20 {
		t.Errorf("before the activation, the host is told %d bytes", got)
	}
	for _, b := range l.boxes {
		b.pull(false)
	}
	l.until("the volume is served", func() bool { return l.server(1) != nil })
	if got := reportedBytes(); got != 16<<20 {
		t.Errorf("after the activation, the host is told %d bytes", got)
	}
}

func TestDiscoveryListsItselfExceptToCladesHosts(t *testing.T) {
	l, _, _ := nvmeLab(t)
	for listener, want := range map[int]string{0: "10.0.0.2:4420", target.DiscoveryListener: "10.0.0.2:8009"} {
		q := l.box(2).dialListener(listener, netip.IPv6Loopback())
		nvme.Login(q.exchange, nvme.Connect{Depth: nvme.AdminQueueDepth, Controller: nvme.AnyController,
			Host: webNQN, Subsystem: nvme.DiscoveryNQN}, nvme.Key{})
		q.send(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable), nil)
		read := func(page uint8) []byte {
			_, log, err := q.exchange(nvme.NewGetLog(page, 0, 5<<10), nil)
			if err != nil {
				t.Fatal(err)
			}
			return log
		}
		const entries, subtype, flags = 8, 4<<10 + 2, 4<<10 + 10
		log := read(nvme.LogDiscovery)
		own, _ := nvme.ParseDiscoveryEntry(log[4<<10:])
		if log[entries] != 4 || log[subtype] != 3 || log[flags] != 3 || own.Port.Address.String() != want {
			t.Errorf("%d entries, the last %+v, subtype %d, flags %d", log[entries], own, log[subtype], log[flags])
		}
		if volumes, paths := read(nvme.LogVolumes)[entries], read(nvme.LogDiscovery)[entries]; paths != 3*volumes {
			t.Errorf("%d entries for %d volumes on three nodes", paths, volumes)
		}
	}
}

// The host retries immediately, instead of looking for another path.
func TestAnNVMePathStaysAccessibleWhileTheClockIsInDoubt(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	owner := l.server(1)
	p := owner.path(vol)
	p.write(0, 1, nvme.Success)
	owner.input(func(now int64) { owner.node.ClockJumped(now) })
	read := p.io.send(nvme.NewIO(nvme.OpRead, nvme.Range{Count: 8}), nil)
	expectSame(t, "the status of a read", p.io.await(read), nvme.InternalPathError)
	l.pass(5 * ms)
	p.mustRead(0, 1)
}

// The node may have been paused with the write in its socket, while the host was reset.
func TestAnNVMeWriteIsNotExecutedAfterAClockJump(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	owner := l.server(1)
	p := owner.path(vol)
	p.write(0, 1, nvme.Success)
	owner.input(func(now int64) { owner.node.ClockJumped(now) })
	l.pass(5 * ms) // the voters have confirmed the lease
	p.io.send(writeCommand(0, 2))
	l.pass(50 * ms)
	p.mustRead(0, 1)
}
