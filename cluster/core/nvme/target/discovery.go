package target

import (
	"slices"

	"clade/cluster/core/nvme"
)

const discoveryIdleMaxNs = 120 * second

// directory is the content of the discovery log.
type directory struct {
	generation uint64 // tells a host that the log has changed between two reads
	ports      []nvme.Port
	byHost     map[string][]*subsystem
}

// SetPorts takes the listeners of all nodes.
func (t *Target) SetPorts(ports []nvme.Port) {
	if d := &t.directory; !slices.Equal(ports, d.ports) {
		d.ports = slices.Clone(ports)
		d.generation++
		t.tellHosts(nvme.NoticePorts)
	}
}

func (d *directory) add(s *subsystem) {
	d.byHost[s.HostNQN] = append(d.byHost[s.HostNQN], s)
	d.generation++
}

func (d *directory) remove(s *subsystem) {
	d.byHost[s.HostNQN] = without(d.byHost[s.HostNQN], s)
	if len(d.byHost[s.HostNQN]) == 0 {
		delete(d.byHost, s.HostNQN)
	}
	d.generation++
}

// connectDiscovery does not authenticate, so the connection stays among the untrusted ones. It can
// learn the names of a host's subsystems and volumes, which are no secret.
func (t *Target) connectDiscovery(c *controller, id uint16) {
	if c.keepAliveNs == 0 || c.keepAliveNs > discoveryIdleMaxNs {
		c.keepAliveNs = discoveryIdleMaxNs
	}
	c.id = t.cfg.FirstController
	c.admin.login = nil
	c.admin.controller = c
	t.keepAlive(c)
	t.respond(c.admin, id, nvme.Success, uint64(c.id))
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
		return d.encode(cmd, len(visible), func(i int) []byte { return t.volumeEntry(visible[i]).Data() })
	}
	ports := len(d.ports)
	return d.encode(cmd, len(visible)*ports, func(i int) []byte {
		return nvme.DiscoveryEntry{Subsystem: visible[i/ports].nqn, Port: d.ports[i%ports]}.Data()
	})
}

func (t *Target) volumeEntry(s *subsystem) nvme.VolumeEntry {
	v := s.volume
	return nvme.VolumeEntry{NQN: s.nqn, Name: v.Name, Address: v.Address, Serial: v.Serial,
		NGUID: NGUID(v.Origin, v.ID), NeedsKey: !s.Key.IsZero()}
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
