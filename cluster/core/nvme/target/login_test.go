package target_test

import (
	"bytes"
	"net/netip"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

func TestWhoMayLogIn(t *testing.T) {
	w, p := granted(t)
	wrongKey := w.dial(0)
	wrongKey.login(w.adminConnect(web1), nvme.NewKey([32]byte{2}), nvme.ErrAuthentication)
	same[error](t, nvme.Authenticate(wrongKey.exchange, w.adminConnect(web1), web1.Key), nvme.SequenceError)
	same(t, wrongKey.trusted, false)

	x := w.adminConnect(web2)
	w.open(0, 0, elsewhere).login(x, nvme.Key{}, nvme.ConnectInvalidHost)
	x.Host = web1.HostNQN
	w.dial(0).login(x, web1.Key, nvme.ConnectInvalidHost)
	x.KeepAliveMs = 0
	w.dial(0).login(x, web1.Key, nvme.ConnectInvalid)

	w.Volume.Attachments[1].From = netip.Prefix{}
	w.dial(0).login(w.adminConnect(web2), nvme.Key{}, nvme.ConnectInvalidHost)
	p.io.expect(p.sendWrite(2), nil)
}

func TestARecordedLoginIsUseless(t *testing.T) {
	w := newWorld(t)
	host, replay := w.dial(0), w.dial(0)
	_, err := nvme.Login(func(c nvme.Command, data []byte) (uint64, []byte, error) {
		replay.expect(replay.send(c, data), nil)
		return host.exchange(c, data)
	}, w.adminConnect(web1), web1.Key)
	same(t, err, nil)
	same(t, host.trusted, true)
	same(t, replay.trusted, false)
}

func TestAStrangerCannotTakeTheIOQueue(t *testing.T) {
	w := newWorld(t)
	p := w.enable(w.dial(0), w.adminConnect(web1), web1.Key)
	early := &path{io: w.dial(0)}
	early.io.expect(early.sendRead(), nvme.SequenceError)
	early.io.expect(early.io.send(p.ioConnect.Command()), nil)
	early.io.expect(early.sendRead(), nvme.NeedsAuthentication)
	p.io = w.dial(0)
	p.io.login(p.ioConnect, web1.Key, nil)
	same(t, nvme.Authenticate(early.io.exchange, p.ioConnect, web1.Key), errClosed)
	p.io.expect(p.sendRead(), nil)
}

func TestADetachEndsALogin(t *testing.T) {
	w := newWorld(t)
	l, x := w.dial(0), w.adminConnect(web1)
	l.expect(l.send(x.Command()), nil)
	w.Volume.Attachments = nil
	w.Publish()
	same(t, nvme.Authenticate(l.exchange, x, web1.Key), errClosed)
}

func (w *world) openLinks() (count int) {
	w.tick()
	for _, l := range w.links {
		if !l.closed {
			count++
		}
	}
	return count
}

func TestAFloodLocksNobodyOut(t *testing.T) {
	w := newWorld(t)
	slow := w.dial(0)
	for range target.UntrustedMax + 50 {
		w.open(0, 0, elsewhere).send(w.adminConnect(web1).Command())
	}
	same(t, w.openLinks(), target.UntrustedMax)
	same(t, w.Nodes[0].BarrierID, 1)
	w.connect(web1, 0, 0).write(1)
	slow.login(w.adminConnect(web1), web1.Key, nil)
	w.run(15 * second)
	same(t, w.openLinks(), 3)
}

func TestReconnectsReplaceTheOldestController(t *testing.T) {
	w := newWorld(t)
	for range 2 * target.ControllerIDs {
		same(t, w.connect(web2, 1, 0).ioConnect.Controller/target.ControllerIDs, 1)
	}
	same(t, w.openLinks(), 2*32)
}

func TestShutdownFollowsTheCloseOfTheIOQueue(t *testing.T) {
	_, p := granted(t)
	p.io.close()
	p.admin.must(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable|1<<14))
	status, _, _ := p.admin.exchange(nvme.NewGetProperty(nvme.PropertyStatus), nil)
	same(t, status, nvme.ControllerReady|nvme.ControllerShutDown)
}

func (w *world) discover(a target.Attachment, from netip.Addr) *link {
	x := w.adminConnect(a)
	x.Subsystem = nvme.DiscoveryNQN
	return w.enable(w.open(0, 0, from), x, nvme.Key{}).admin
}

var ports = []nvme.Port{
	{ID: 1, Address: netip.MustParseAddrPort("192.0.2.11:4420")},
	{ID: 2, Address: netip.MustParseAddrPort("192.0.2.12:4420")},
}

func TestDiscoveryListsOnlyTheHostsAttachments(t *testing.T) {
	w := newWorld(t)
	w.Nodes[0].SetPorts(ports)
	header := func(l *link) nvme.DiscoveryHeader {
		h, _ := nvme.ParseDiscoveryHeader(l.must(nvme.NewGetLog(nvme.LogDiscovery, 0, 1024)))
		return h
	}
	same(t, header(w.discover(web2, elsewhere)).Entries, 0)
	l := w.discover(web2, hostAddress)
	before := header(l)
	same(t, before.Entries, 2)
	log := l.must(nvme.NewGetLog(nvme.LogDiscovery, 0, 4096))
	entry, _ := nvme.ParseDiscoveryEntry(log[2048:3072])
	same(t, entry, nvme.DiscoveryEntry{Subsystem: w.NQN(web2), Port: ports[1]})
	same(t, bytes.Equal(l.must(nvme.NewGetLog(nvme.LogDiscovery, 1300, 1200)), log[1300:2500]), true)
	l.expect(l.send(nvme.NewGetLog(nvme.LogDiscovery, 0, nvme.DataBytesMax), nil), nvme.InvalidField)
	same(t, l.trusted, false)

	w.Volume.Attachments = []target.Attachment{web1}
	w.Publish()
	same(t, header(l), nvme.DiscoveryHeader{Generation: before.Generation + 1})
}

// FuzzCommand sends a command on every kind of connection. Another host keeps its grant, and
// nothing remains once all have disconnected.
func FuzzCommand(f *testing.F) {
	for _, c := range []nvme.Command{anaCommand(), nvme.NewGetLog(nvme.LogDiscovery, 4, 2048),
		nvme.NewIdentify(nvme.IdentifyNamespace), nvme.NewSetProperty(nvme.PropertyConfig, 0),
		nvme.NewCommand(nvme.OpAsyncEvent), nvme.NewIO(nvme.OpWriteZeroes, firstSector)} {
		f.Add(c[:], []byte{})
	}
	add := func(c nvme.Command, data []byte) { f.Add(c[:], data) }
	add(nvme.NewDiscard(firstSector))
	add(newWorld(f).adminConnect(web1).Command())
	add(nvme.NewAuth(nvme.FabricsAuthSend, 72), nvme.Negotiate(1))
	f.Fuzz(func(t *testing.T, entry, data []byte) {
		var c nvme.Command
		copy(c[:], entry)
		w, bystander := granted(t)
		w.Nodes[0].SetPorts(ports)
		p := w.connect(web2, 0, 0)
		p.write(2)
		stranger := w.dial(0)
		stranger.expect(stranger.send(w.adminConnect(web1).Command()), nil)
		for _, l := range []*link{p.io, p.admin, stranger, w.dial(0), w.discover(web1, elsewhere)} {
			l.send(c, data)
			l.send(c, data)
		}
		w.run(200 * ms)
		same(t, stranger.trusted, false)
		bystander.io.expect(bystander.sendWrite(3), nil)
		for _, l := range w.links {
			l.close()
		}
		w.tick()
		same(t, w.Nodes[0].NextNs(), 1<<63-1)
	})
}

func TestInvalidConnectsAreFinal(t *testing.T) {
	for name, change := range map[string]func(*nvme.Connect){
		"no host NQN":            func(x *nvme.Connect) { x.Host = "" },
		"a queue of one command": func(x *nvme.Connect) { x.Depth = 1 },
		"a queue too deep":       func(x *nvme.Connect) { x.Depth = nvme.QueueDepth + 1 },
		"a second I/O queue":     func(x *nvme.Connect) { x.Queue = 2 },
		"a static controller":    func(x *nvme.Connect) { x.Controller = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			l, x := w.dial(0), w.adminConnect(web1)
			change(&x)
			l.login(x, web1.Key, nvme.ConnectInvalid)
			l.login(w.adminConnect(web1), web1.Key, nvme.SequenceError)
		})
	}
}

func TestAnIOQueueJoinsOnlyItsOwnController(t *testing.T) {
	for name, c := range map[string]struct {
		from   netip.Addr
		change func(*nvme.Connect)
	}{
		"an unknown subsystem":  {hostAddress, func(x *nvme.Connect) { x.Subsystem += "0" }},
		"an unknown controller": {hostAddress, func(x *nvme.Connect) { x.Controller++ }},
		"another host ID":       {hostAddress, func(x *nvme.Connect) { x.HostID[0]++ }},
		"a foreign address":     {elsewhere, func(*nvme.Connect) {}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			p := w.enable(w.dial(0), w.adminConnect(web2), nvme.Key{})
			x := p.ioConnect
			c.change(&x)
			w.open(0, 0, c.from).login(x, nvme.Key{}, nvme.ConnectBusy)
			w.dial(0).login(p.ioConnect, nvme.Key{}, nil)
		})
	}
}

func TestWhatEndsTheLoginOfAnIOQueue(t *testing.T) {
	for name, event := range map[string]func(*world, *path){
		"a reset":                func(_ *world, p *path) { p.configure(0) },
		"the admin queue closes": func(_ *world, p *path) { p.admin.close() },
		"its address is excluded": func(w *world, _ *path) {
			w.Volume.Attachments[0].From = netip.PrefixFrom(elsewhere, 32)
			w.Publish()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			p := w.enable(w.dial(0), w.adminConnect(web1), web1.Key)
			l := w.dial(0)
			l.expect(l.send(p.ioConnect.Command()), nil)
			event(w, p)
			same(t, nvme.Authenticate(l.exchange, p.ioConnect, web1.Key), errClosed)
		})
	}
}

// The host has given up the first connection, which must not displace the one that it uses.
func TestASlowLoginDoesNotReplaceANewerIOQueue(t *testing.T) {
	w := newWorld(t)
	p := w.enable(w.dial(0), w.adminConnect(web1), web1.Key)
	slow := w.dial(0)
	slow.expect(slow.send(p.ioConnect.Command()), nil)
	p.io = w.dial(0)
	p.io.login(p.ioConnect, web1.Key, nil)
	same(t, nvme.Authenticate(slow.exchange, p.ioConnect, web1.Key), errClosed)
	p.io.expect(p.sendRead(), nil)
}
