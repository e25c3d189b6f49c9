package target

import (
	"net/netip"
	"slices"

	"clade/raid"
)

// presence collects what the node has yet to learn about its hosts.
type presence struct {
	changed  map[raid.VolumeID][]string // ChangedHosts fills in the lists
	refusals Refusals
}

// Refusals counts failed logins, and describes the last one. It holds no text from the network.
type Refusals struct {
	Count int
	From  netip.Addr
	Why   string
}

func (p *presence) touch(s *subsystem) {
	if p.changed == nil {
		p.changed = map[raid.VolumeID][]string{}
	}
	p.changed[s.volume.ID] = nil
}

func (p *presence) refuse(q *conn, why string) {
	p.refusals = Refusals{Count: p.refusals.Count + 1, From: q.from, Why: why}
}

// live reports whether the host could send I/O through the controller.
func (c *controller) live() bool { return c.io != nil && !c.ioEnded }

// ChangedHosts returns the sorted names of the hosts with a live controller, for each volume where
// they may have changed since the last call.
func (t *Target) ChangedHosts() map[raid.VolumeID][]string {
	changed := t.presence.changed
	t.presence.changed = nil
	for id := range changed {
		v := t.volumes[id]
		if v == nil {
			continue
		}
		for _, s := range v.subsystems {
			if slices.ContainsFunc(s.controllers, (*controller).live) {
				changed[id] = append(changed[id], s.HostName)
			}
		}
		slices.Sort(changed[id])
	}
	return changed
}

// TakeRefusals returns the failed logins since the last call.
func (t *Target) TakeRefusals() Refusals {
	refusals := t.presence.refusals
	t.presence.refusals = Refusals{}
	return refusals
}
