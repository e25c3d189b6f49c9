package target

import (
	"net/netip"
	"slices"

	"clade/cluster/core/nvme"
	"clade/raid"
)

// presence collects what the node has yet to learn about its hosts.
type presence struct {
	changed  map[raid.VolumeID][]nvme.Session // ChangedSessions fills in the lists
	ended    map[raid.VolumeID][]*subsystem   // until their hosts disconnect
	shutDown map[raid.VolumeID][]string       // see TakeShutdowns
	refusals Refusals
	usedKeys map[string]nvme.Key // see TakeUsedKeys
}

// Refusals counts failed logins, and describes the last one. It holds no text from the network.
type Refusals struct {
	Count int
	From  netip.Addr
	Why   string
}

func (p *presence) touch(s *subsystem) {
	if p.changed == nil {
		p.changed = map[raid.VolumeID][]nvme.Session{}
	}
	p.changed[s.volume.ID] = nil
}

func (p *presence) end(s *subsystem) {
	if p.ended == nil {
		p.ended = map[raid.VolumeID][]*subsystem{}
	}
	p.ended[s.volume.ID] = append(p.ended[s.volume.ID], s)
	p.touch(s)
}

// endedSessions forgets the ended subsystems that no host sees any more, and describes the others.
func (p *presence) endedSessions(id raid.VolumeID) (sessions []nvme.Session) {
	seen := slices.DeleteFunc(p.ended[id], func(s *subsystem) bool {
		return s.superseded || !slices.ContainsFunc(s.controllers, (*controller).live)
	})
	if len(seen) == 0 {
		delete(p.ended, id)
		return nil
	}
	p.ended[id] = seen
	for _, s := range seen {
		sessions = append(sessions, s.sessions()...)
	}
	return sessions
}

func (p *presence) refuse(q *conn, why string) {
	p.refusals = Refusals{Count: p.refusals.Count + 1, From: q.from, Why: why}
}

// live reports whether the host could send I/O through the controller.
func (c *controller) live() bool { return c.io != nil && !c.ioEnded }

// ChangedSessions returns the sessions of each volume where they may have changed since the last
// call.
func (t *Target) ChangedSessions() map[raid.VolumeID][]nvme.Session {
	changed := t.presence.changed
	t.presence.changed = nil
	for id := range changed {
		sessions := t.presence.endedSessions(id)
		if v := t.volumes[id]; v != nil {
			for _, s := range v.subsystems {
				sessions = append(sessions, s.sessions()...)
				sessions = append(sessions, s.rivals.refused...)
			}
		}
		changed[id] = sessions
	}
	return changed
}

func (p *presence) noteShutdown(s *subsystem) {
	if p.shutDown == nil {
		p.shutDown = map[raid.VolumeID][]string{}
	}
	hosts := p.shutDown[s.volume.ID]
	if i, found := slices.BinarySearch(hosts, s.HostName); !found {
		p.shutDown[s.volume.ID] = slices.Insert(hosts, i, s.HostName)
	}
}

// TakeShutdowns returns, by volume, the hosts that have shut down a controller since the last call.
// A host does that when it disconnects, but not when it is going to reconnect.
func (t *Target) TakeShutdowns() map[raid.VolumeID][]string {
	hosts := t.presence.shutDown
	t.presence.shutDown = nil
	return hosts
}

// TakeRefusals returns the failed logins since the last call.
func (t *Target) TakeRefusals() Refusals {
	refusals := t.presence.refusals
	t.presence.refusals = Refusals{}
	return refusals
}

func (p *presence) noteKey(s *subsystem) {
	if p.usedKeys == nil {
		p.usedKeys = map[string]nvme.Key{}
	}
	p.usedKeys[s.HostName] = s.Key
}

// TakeUsedKeys returns the hosts that have authenticated with their current key since the last
// call, however briefly they stayed, and that key.
func (t *Target) TakeUsedKeys() map[string]nvme.Key {
	used := t.presence.usedKeys
	t.presence.usedKeys = nil
	return used
}
