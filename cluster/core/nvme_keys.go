package core

import (
	"maps"

	"clade/cluster/core/lease"
	"clade/cluster/core/nvme"
	"clade/membership"
)

// A host's old keys expire once it has authenticated with its new key, and no path uses an old one
// (N15). Each node that has seen such a login watches the sessions of all nodes.

// The quiet checks span more than the 10 s after which Linux reconnects a path.
const (
	keyCheckNs     = 6 * second
	quietKeyChecks = 3
)

// keyExpiry follows the hosts that have used their new key, and still have old ones.
type keyExpiry struct {
	dueNs int64
	hosts map[string]keyChange
}

type keyChange struct {
	key   nvme.Key // the new one
	quiet int      // consecutive checks that have found no path with an old key
}

func (x *nvmeFront) expireKeys(own *lease.Lease) {
	if x.target == nil || x.out.now < x.keys.dueNs {
		return
	}
	x.keys.dueNs = x.out.now + keyCheckNs
	s := x.out.group.State()
	x.keys.follow(s.Hosts, x.target.TakeUsedKeys())
	if len(x.keys.hosts) == 0 {
		return
	}
	users, known := x.oldKeyUsers()
	for i := range s.Hosts {
		h := &s.Hosts[i]
		change, followed := x.keys.hosts[h.Name]
		if !followed {
			continue
		}
		change.quiet++
		if !known || !own.Valid(x.out.now) || users[h.Name] {
			change.quiet = 0
		}
		x.keys.hosts[h.Name] = change
		if change.quiet >= quietKeyChecks { // a lost proposal is repeated at the next check
			x.out.event(Event{Kind: EventHost, Text: "host " + h.Name + " uses its new key, so its old keys expire"})
			_, _ = x.out.propose(&membership.HostKeysExpire{Name: h.Name, LoginIndex: h.LoginIndex})
		}
	}
}

// follow adds the hosts that have just used a key, and drops those whose old keys are gone, or
// whose key has been replaced again.
func (e *keyExpiry) follow(hosts membership.Hosts, used map[string]nvme.Key) {
	if e.hosts == nil {
		e.hosts = map[string]keyChange{}
	}
	for name, key := range used {
		if !e.hosts[name].key.Equal(key) {
			e.hosts[name] = keyChange{key: key}
		}
	}
	maps.DeleteFunc(e.hosts, func(name string, change keyChange) bool {
		h := hosts.Named(name)
		if h == nil || len(h.OldKeys) == 0 {
			return true
		}
		current, err := nvme.ParseKey(h.NVMe.Key)
		return err != nil || !current.Equal(change.key)
	})
}

// oldKeyUsers returns the hosts that are connected to any node with an old key. known is false
// while the report of a running node is incomplete.
func (x *nvmeFront) oldKeyUsers() (users map[string]bool, known bool) {
	reports := []sessionSet{x.book.own.sessions}
	for i := range x.book.rows {
		switch peer := &x.book.rows[i]; {
		case peer.id == x.out.self || x.out.now-peer.heard > silentPeerNs:
		case peer.reports.unknown:
			return nil, false
		default:
			reports = append(reports, peer.reports.sessions)
		}
	}
	users = map[string]bool{}
	for _, reported := range reports {
		for _, sessions := range reported.byVolume {
			for _, session := range sessions {
				if session.OldKey && session.State == nvme.SessionLive {
					users[session.Host] = true
				}
			}
		}
	}
	return users, true
}
