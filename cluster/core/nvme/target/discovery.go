package target

import (
	"cmp"
	"net/netip"
	"slices"

	"clade/cluster/core/nvme"
)

// DiscoveryListener is the number of a listener that offers only discovery. Nodes open such a port
// by default, so it must not become a way around a firewall.
const DiscoveryListener = -1

// discoveryIdleMaxNs ends a discovery controller whose host has set no keep-alive timeout.
const discoveryIdleMaxNs = 120 * second

// directory is the content of the discovery log.
type directory struct {
	generation uint64 // tells a host that the log has changed between two reads
	ports      []nvme.Port
	byHost     map[string][]*subsystem

	// watchers have asked for notices. They stay connected, so they must not crowd out logins.
	watchers untrustedPool
}

// SetPorts takes the listeners of all nodes.
func (t *Target) SetPorts(ports []nvme.Port) {
	if d := &t.directory; !slices.Equal(ports, d.ports) {
		d.ports = slices.Clone(ports)
		t.logChanged(func(c *controller) bool { return len(d.byHost[c.hostNQN]) > 0 })
		t.tellHosts(nvme.NoticePorts)
	}
}

func (d *directory) add(s *subsystem) {
	d.byHost[s.HostNQN] = append(d.byHost[s.HostNQN], s)
}

func (d *directory) remove(s *subsystem) {
	d.byHost[s.HostNQN] = without(d.byHost[s.HostNQN], s)
	if len(d.byHost[s.HostNQN]) == 0 {
		delete(d.byHost, s.HostNQN)
	}
}

// entriesChanged says that a subsystem has appeared or ended, or admits other addresses.
func (t *Target) entriesChanged(s *subsystem) {
	t.logChanged(func(c *controller) bool { return c.hostNQN == s.HostNQN })
}

func (t *Target) logChanged(affects func(*controller) bool) {
	t.directory.generation++
	for _, q := range slices.Clone(t.directory.watchers.conns) {
		if affects(q.controller) {
			t.notify(q.controller, nvme.EventDiscovery)
		}
	}
}

// watchLog subscribes a discovery controller to changes. If there are too many, it may close it.
func (t *Target) watchLog(q *conn) {
	if slices.Contains(t.directory.watchers.conns, q) {
		return
	}
	t.untrusted.remove(q)
	if evicted := t.directory.watchers.add(q); evicted != nil {
		t.close(evicted)
	}
}

func connectsToVolume(cmd *nvme.Command, data []byte) bool {
	x, _ := nvme.ParseConnect(cmd, data)
	return cmd.IsFabrics(nvme.FabricsConnect) && x.Subsystem != nvme.DiscoveryNQN
}

// connectDiscovery does not authenticate, so the connection stays among the untrusted ones. It can
// learn the names of a host's subsystems and volumes, which are no secret.
func (t *Target) connectDiscovery(c *controller, id uint16) {
	c.keepAliveNs = cmp.Or(c.keepAliveNs, discoveryIdleMaxNs)
	c.id = t.cfg.FirstController
	c.admin.login = nil
	c.admin.controller = c
	t.keepAlive(c)
	t.respond(c.admin, id, nvme.Success, uint64(c.id))
}

// dataBytesMax denies strangers large buffers (N11). But SPDK and FreeBSD read their whole
// discovery log with one command, whatever limit the controller declares.
func (t *Target) dataBytesMax(c *controller) int {
	switch {
	case c == nil:
		return nvme.AdminDataBytesMax
	case c.subsystem != nil:
		return nvme.DataBytesMax
	}
	d := &t.directory
	entries := len(d.byHost[c.hostNQN])*len(d.ports) + len(t.ownPorts(c))
	return nvme.AdminDataBytesMax + entries*nvme.DiscoveryRecordBytes
}

// discoveryLog answers Get Log Page for LogDiscovery and LogVolumes.
func (t *Target) discoveryLog(c *controller, cmd *nvme.Command) []byte {
	d := &t.directory
	var visible []*subsystem
	for _, s := range d.byHost[c.hostNQN] {
		if s.admits(c.hostNQN, c.admin.from) {
			visible = append(visible, s)
		}
	}
	if cmd.Selector() == nvme.LogVolumes {
		c.listedVolumes = true
		return d.encode(cmd, len(visible), func(i int) []byte { return t.volumeEntry(visible[i], c).Data() })
	}
	ports := len(d.ports)
	paths, own := len(visible)*ports, t.ownPorts(c)
	return d.encode(cmd, paths+len(own), func(i int) []byte {
		if i >= paths {
			return nvme.DiscoveryEntry{Subsystem: nvme.DiscoveryNQN, Port: own[i-paths]}.Data()
		}
		return nvme.DiscoveryEntry{Subsystem: visible[i/ports].nqn, Port: d.ports[i%ports]}.Data()
	})
}

// SetOwnPorts replaces Config.Ports. A listener whose address is not known yet has a zero port.
func (t *Target) SetOwnPorts(ports []nvme.Port) { t.cfg.Ports = ports }

// ownPorts returns where a host may have reached its discovery controller. nvme-cli 3 keeps a
// persistent connection only if the log lists that address. Clade's own hosts get no such entry,
// because they divide the number of entries by that of the volumes, which they read first.
func (t *Target) ownPorts(c *controller) (ports []nvme.Port) {
	if c.listedVolumes {
		return nil
	}
	for listener, p := range t.cfg.Ports {
		if !p.Address.IsValid() {
			continue
		}
		if c.admin.listener == DiscoveryListener {
			p.Address = netip.AddrPortFrom(p.Address.Addr(), t.cfg.DiscoveryPort)
		} else if c.admin.listener != listener {
			continue
		}
		ports = append(ports, p)
	}
	return ports
}

func (t *Target) volumeEntry(s *subsystem, asker *controller) nvme.VolumeEntry {
	v := s.volume
	return nvme.VolumeEntry{NQN: s.nqn, Name: v.Name, Address: v.Address, Serial: v.Serial,
		NGUID: NGUID(v.Origin, v.ID), NeedsKey: !s.Key.IsZero(), InUse: t.usedElsewhere(s, asker.admin.from)}
}

// encode returns only the requested part of a log, which as a whole may have megabytes.
func (d *directory) encode(cmd *nvme.Command, entries int, entry func(int) []byte) []byte {
	offset, length := cmd.LogRange()
	header := nvme.DiscoveryHeader{Generation: d.generation, Entries: uint64(entries)}
	skip := offset % nvme.DiscoveryRecordBytes
	var b []byte
	for record := offset / nvme.DiscoveryRecordBytes; record <= header.Entries; record++ {
		if uint64(len(b)) >= skip+length {
			break
		}
		if record == 0 {
			b = header.Data()
			continue
		}
		b = append(b, entry(int(record-1))...)
	}
	return b[min(skip, uint64(len(b))):]
}
