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
// learn the names of a host's subsystems, which are no secret.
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

// log encodes only the requested part of a host's log, which as a whole may have megabytes.
func (d *directory) log(c *controller, offset, length uint64) []byte {
	var visible []*subsystem
	for _, s := range d.byHost[c.hostNQN] {
		if s.admits(c.hostNQN, c.admin.from) {
			visible = append(visible, s)
		}
	}
	ports := uint64(len(d.ports))
	header := nvme.DiscoveryHeader{Generation: d.generation, Entries: uint64(len(visible)) * ports}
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
		entry := nvme.DiscoveryEntry{Subsystem: visible[(record-1)/ports].nqn, Port: d.ports[(record-1)%ports]}
		b = append(b, entry.Data()...)
	}
	return b[min(skip, uint64(len(b))):]
}
