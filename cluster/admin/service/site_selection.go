package service

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// A replica outlives its link. So beside the current replicas, a site can hold abandoned ones:
// their primary was deleted, or replication was stopped, and perhaps started again with a new
// replica. Hosts may still be attached to them, so a failover must not open them. But links also
// end in a disaster, when an intruder stops them or an operator removes the peer. This file tells
// the two cases apart.

// siteContents is what this cluster replicates, or has replicated, with a peer.
type siteContents struct {
	peer    string
	cluster string // the name by which the peer knows this one, unless an operator chose another

	items      []*replicated // each group in place of its members
	others     []string      // names of the remaining volumes
	ended      map[raid.VolumeID]membership.EndedLink
	successors successors
	// severed says that the peering has ended, and that no link is known to have run until then.
	severed bool
}

// contentsOf finds a peer's volumes and groups in a status. The peer may have been removed.
func contentsOf(st *Status, state *membership.State, peer string) (*siteContents, error) {
	c := &siteContents{peer: peer, cluster: st.Cluster.Name, ended: map[raid.VolumeID]membership.EndedLink{}}
	known, unknown := findPeer(st, peer)
	c.severed = known == nil || known.Revoked
	for _, e := range state.Replication.Ended {
		if e.Peer == peer {
			c.ended[e.Vol] = e
			c.severed = c.severed && !e.WithPeer
		}
	}
	groups := map[string]bool{}
	linked := map[raid.VolumeID]bool{}
	for i := range st.Cluster.Volumes {
		v := &st.Cluster.Volumes[i]
		x := v.Replication
		e, hasEnded := c.ended[v.ID]
		if v.Trash != nil || (!hasEnded && (x == nil || x.Peer != peer)) {
			continue
		}
		linked[v.ID] = x != nil
		switch {
		case x == nil && !e.WithPeer && !c.severed: // it has been an ordinary volume since
		case x == nil || x.Group == "":
			c.items = append(c.items, replicatedVolume(v))
		case !groups[x.Group]:
			groups[x.Group] = true
			it, err := Ref{Name: x.Group, Group: true}.in(st)
			if err != nil {
				return nil, err
			}
			c.items = append(c.items, it)
		}
	}
	if len(c.items) == 0 {
		return nil, cmp.Or(unknown,
			fail(api.CodeNotFound, "see: clade replication status", "no volume is replicated with %s", peer))
	}
	for _, v := range state.Volumes {
		if !linked[v.ID()] && v.Trash == nil {
			c.others = append(c.others, v.Name)
		}
	}
	c.successors = successorsIn(state)
	return c, nil
}

// abandoned reports whether a replica's link had ended before the disaster. back is how far into
// the past the failover goes, or nil for the newest data.
func (c *siteContents) abandoned(it *replicated, back *time.Duration) bool {
	switch {
	case !it.stopped() || it.link.Role != api.RoleReplica:
		return false
	case back != nil && it.link.LagSeconds <= back.Seconds(): // it was still being updated then
		return false
	case c.successors.of(it) != "":
		return true
	}
	return !c.severed && !c.ended[it.members[0].ID].WithPeer
}

// skipAbandoned explains why a replica stays closed.
func (c *siteContents) skipAbandoned(it *replicated) error {
	why := "its replication was stopped, or its primary was deleted"
	if newer := c.successors.of(it); newer != "" {
		why = "its replication was stopped, and " + newer + " is a newer replica"
	}
	if it.link.Empty {
		return skipped(why)
	}
	return skipped(fmt.Sprintf("%s. Its data is %s old; to use it anyway: %s", why,
		report.SecondsText(it.link.LagSeconds), it.promoteExactly()))
}

// promoteExactly returns the command that promotes a replica even if its name is ambiguous.
func (it *replicated) promoteExactly() string {
	if it.group != nil {
		return replication.CommandLine("promote", "", it.ref().Name, "--force")
	}
	return it.command("promote", "--force")
}

// successors names, for a replica, the newest one that its peer has created later for a primary of
// the same name.
type successors map[raid.VolumeID]string

func successorsIn(state *membership.State) successors {
	r := &state.Replication
	links := slices.Clone(r.Ended)
	for _, l := range r.Links {
		if peer := r.Peer(l.Peer); peer != nil && !l.Stopped {
			links = append(links, membership.EndedLink{Vol: l.Vol, Peer: peer.Name, PeerName: l.PeerName})
		}
	}
	slices.SortFunc(links, func(a, b membership.EndedLink) int { return cmp.Compare(b.Vol, a.Vol) })
	type primary struct{ peer, name string }
	newest := map[primary]*membership.Volume{}
	found := successors{}
	for _, l := range links {
		v := state.Volume(l.Vol)
		if v == nil {
			continue
		}
		// A volume that was created here has no PeerName. It can be superseded after a failover.
		of := primary{l.Peer, cmp.Or(l.PeerName, v.Name)}
		if newer := newest[of]; newer != nil {
			found[l.Vol] = fmt.Sprintf("%s (%s)", state.Address(newer.Slot), newer.Name)
			if g := state.Groups.Of(newer.ID()); g != nil {
				found[l.Vol] = "group " + g.Name
			}
		} else if l.PeerName != "" {
			newest[of] = v
		}
	}
	return found
}

// of returns the successor of any member, or is empty.
func (s successors) of(it *replicated) (newer string) {
	for _, v := range it.members {
		newer = cmp.Or(newer, s[v.ID])
	}
	return newer
}

// checkName refuses the name of a replica if the operator probably means another one. Runbooks and
// scripts use the primary's names, which a replica gets only if they are free.
func checkName(state *membership.State, it *replicated, name, verb string) error {
	own := it.members[0].Name
	if it.group != nil {
		own = it.group.Name
	}
	if name != own || it.link.Role != api.RoleReplica {
		return nil
	}
	if verb == "promote" && it.stopped() {
		if newer := successorsIn(state).of(it); newer != "" {
			return fail(api.CodeConflict, "promote that one. To use the older data anyway: "+it.promoteExactly(),
				"%s is no longer updated, and %s is a newer replica", it, newer)
		}
	}
	if it.group != nil || it.link.PeerName == name {
		return nil
	}
	for _, l := range state.Replication.Links {
		if l.PeerName == name && l.Vol != it.id.Vol && state.Volume(l.Vol) != nil {
			other := state.Address(state.Volume(l.Vol).Slot)
			return fail(api.CodeConflict, "give its address: "+it.subject()+" or "+other,
				"%q is the name of %s here, but the primary of that name is replicated to %s",
				name, it.subject(), other)
		}
	}
	return nil
}
