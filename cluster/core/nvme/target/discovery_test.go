package target_test

import (
	"net/netip"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

// watch returns a persistent discovery controller.
func (w *world) watch(a target.Attachment) *path {
	p := &path{admin: w.discover(a, hostAddress)}
	p.admin.must(nvme.NewSetFeatures(nvme.FeatureEvents, nvme.EventDiscovery))
	p.requestEvent()
	return p
}

func TestDiscoveryAnnouncesChangesToTheirHost(t *testing.T) {
	w := newWorld(t)
	p, other := w.watch(web2), w.watch(target.Attachment{HostNQN: "nqn.other"})
	var previous nvme.DiscoveryHeader
	for _, c := range []struct {
		change  func()
		entries uint64
	}{
		{func() { w.Nodes[0].SetPorts(ports) }, 2},
		{func() { w.Volume.Attachments = nil }, 0},
		{func() { w.Volume.Attachments = []target.Attachment{web2} }, 2},
		{func() { w.Volume.Attachments[0].From = netip.PrefixFrom(elsewhere, 32) }, 0},
	} {
		w.Move(1)
		w.tick()
		same(t, p.renew(), 0)
		c.change()
		w.Publish()
		w.tick()
		same(t, p.renew(), 0x70F002)
		same(t, other.renew(), 0)
		header, _ := nvme.ParseDiscoveryHeader(p.admin.must(nvme.NewGetLog(nvme.LogDiscovery, 0, 1024)))
		same(t, header.Entries, c.entries)
		same(t, header.Generation > previous.Generation, true)
		previous = header
	}
}

func TestDiscoveryUsesTheHostsKeepAliveTimeout(t *testing.T) {
	w := newWorld(t)
	w.keepAliveMs = 300_000
	p := w.watch(web1)
	for range 2 {
		w.run(299 * second)
		p.admin.must(nvme.NewCommand(nvme.OpKeepAlive))
	}
	p.admin.must(nvme.NewSetFeatures(nvme.FeatureKeepAlive, 1000))
	w.run(second)
	same(t, p.admin.closed, true)
	w.Nodes[0].SetPorts(ports)
	w.tick()
}

func TestPersistentDiscoveryIsBoundedAndBlocksNoLogin(t *testing.T) {
	w := newWorld(t)
	w.keepAliveMs = 3600_000
	for range target.UntrustedMax + 1 {
		w.watch(web1)
	}
	same(t, w.openLinks(), target.UntrustedMax)
	w.connect(web1, 0, 0).write(1)
}

func TestTheDiscoveryPortServesNoVolume(t *testing.T) {
	w := newWorld(t)
	x := w.adminConnect(web1)
	w.open(0, target.DiscoveryListener, hostAddress).login(x, web1.Key, nvme.ConnectInvalid)
	x.Subsystem = nvme.DiscoveryNQN
	w.open(0, target.DiscoveryListener, hostAddress).login(x, nvme.Key{}, nil)
}

func TestOneCommandReadsALogOf63Entries(t *testing.T) {
	w := newWorld(t)
	many := make([]nvme.Port, 64)
	for i := range many {
		many[i] = nvme.Port{ID: uint16(i), Address: netip.AddrPortFrom(elsewhere, uint16(4420+i))}
	}
	w.Nodes[0].SetPorts(many)
	l := w.discover(web2, hostAddress)
	last, _ := nvme.ParseDiscoveryEntry(l.must(nvme.NewGetLog(nvme.LogDiscovery, 0, 64<<10))[63<<10:])
	same(t, last.Port, many[62])
	l.expect(l.send(nvme.NewGetLog(nvme.LogDiscovery, 0, 65<<10), nil), nvme.InvalidField)
}

func TestDiscoveryListsWhereItWasReached(t *testing.T) {
	for name, c := range map[string]struct {
		listener     int
		readsVolumes bool
		want         []string
	}{
		"an I/O listener":    {2, false, []string{"192.0.2.12:4420"}},
		"the discovery port": {target.DiscoveryListener, false, []string{"192.0.2.11:8009", "192.0.2.12:8009"}},
		"Clade's own host":   {2, true, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Nodes[0].SetOwnPorts([]nvme.Port{ports[0], {}, ports[1]}) // one has no address yet
			x := w.adminConnect(web1)
			x.Subsystem, x.KeepAliveMs = nvme.DiscoveryNQN, 0
			l := w.enable(w.open(0, c.listener, hostAddress), x, nvme.Key{}).admin
			if c.readsVolumes {
				l.must(nvme.NewGetLog(nvme.LogVolumes, 0, 1024))
			}
			log := l.must(nvme.NewGetLog(nvme.LogDiscovery, 0, 4096))
			header, _ := nvme.ParseDiscoveryHeader(log[:1024])
			same(t, header.Entries, uint64(len(c.want)))
			for i, want := range c.want {
				entry, _ := nvme.ParseDiscoveryEntry(log[(i+1)*1024:][:1024])
				same(t, entry.Subsystem, nvme.DiscoveryNQN)
				same(t, entry.Port.Address.String(), want)
			}
		})
	}
}
