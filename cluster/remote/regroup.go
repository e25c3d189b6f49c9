package remote

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"clade/cluster/core/replication"
	polling "clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// This file changes the group of running links where they are primary (G23). One command replaces
// the group's volumes and clears Started in the changed rows, so that settle tells the owners.
// regroup_follow.go has the replicas' side.

// unlinked returns the volumes that are not replicated.
func unlinked(st *membership.State, volumes []raid.VolumeID) []raid.VolumeID {
	return slices.DeleteFunc(slices.Clone(volumes), func(vol raid.VolumeID) bool {
		return st.Replication.Link(vol) != nil
	})
}

// unite replicates a group of which some members are replicated separately. The others are added
// members, so that their first transfers do not delay the sets.
func (g *group) unite(ctx context.Context, settings membership.Link) error {
	return g.regroup(ctx, settings.Peer, func(st *membership.State) ([]raid.VolumeID, []membership.Link, error) {
		fresh := unlinked(st, g.volumes)
		linked := except(g.volumes, fresh)
		links := linksOf(st, linked)
		if links == nil {
			return nil, nil, errNotReplicated
		}
		// If a failover comes before the replicas have followed, the other site groups them too,
		// and has to arrive at the same id.
		lowest := slices.MinFunc(links, func(a, b *membership.Link) int { return bytes.Compare(a.ID[:], b.ID[:]) })
		settings.Group = membership.LinkGroup{ID: lowest.ID, Members: uint8(len(linked))}
		members := slices.Concat(linked, fresh)
		rows, err := rowsBeside(st, members, &settings)
		for i := range rows {
			rows[i].Group.Added = i >= len(linked)
		}
		return members, rows, err
	})
}

// adopt adds volumes to a replicated group, of which some are replicated separately.
func (g *group) adopt(ctx context.Context, volumes []raid.VolumeID, member *membership.Link) error {
	return g.regroup(ctx, member.Peer, func(st *membership.State) ([]raid.VolumeID, []membership.Link, error) {
		if linksOf(st, g.volumes) == nil {
			return nil, nil, errNotReplicated
		}
		rows, err := rowsBeside(st, volumes, member)
		return slices.Concat(g.volumes, volumes), rows, err
	})
}

// rowsBeside returns the rows with which volumes are added to the group of a member.
func rowsBeside(st *membership.State, volumes []raid.VolumeID, member *membership.Link) (
	rows []membership.Link, _ error) {
	for _, vol := range volumes {
		row := membership.Link{ID: newID(), Peer: member.Peer, Vol: vol, ReplicaClass: member.ReplicaClass}
		if old := st.Replication.Link(vol); old != nil {
			row = *old
		}
		if row.Stopped || row.Peer != member.Peer || row.Group.Members != 0 {
			return nil, refusal.WithCode(refusal.Exists, refusal.New("see clade replication status",
				"volume %s: %v", st.VolumeName(vol), replication.ErrLinked))
		}
		addBeside(&row, member)
		row.Group.PeerName = "" // until the replica has followed
		row.Started = false
		rows = append(rows, row)
	}
	return rows, nil
}

func except(volumes, others []raid.VolumeID) []raid.VolumeID {
	return slices.DeleteFunc(slices.Clone(volumes), func(vol raid.VolumeID) bool {
		return slices.Contains(others, vol)
	})
}

// rowsWithout returns a group's rows after some members have left, which stops their links, and the
// number of original members that remain.
func rowsWithout(links []*membership.Link, leaving []raid.VolumeID) (rows []membership.Link, original uint8) {
	for _, l := range links {
		if !l.Group.Added && !slices.Contains(leaving, l.Vol) {
			original++
		}
	}
	for _, l := range links {
		row := *l
		if slices.Contains(leaving, l.Vol) {
			row.Stopped = true
		} else if row.Group.Members != original {
			row.Group.Members = original
			row.Started = false
		}
		rows = append(rows, row)
	}
	return rows, original
}

// RemoveMembers takes volumes out of a primary group, and stops their links. It reports whether the
// peer has followed within a few polls.
func (s *Service) RemoveMembers(ctx context.Context, id membership.GroupID, volumes []raid.VolumeID, dryRun bool) (
	followed bool, _ error) {
	x, err := s.find(ctx, membership.Replicated{Group: id})
	if err != nil {
		return false, err
	}
	g := x.group
	leaving := linksOf(g.st, volumes)
	if leaving == nil || len(except(volumes, g.volumes)) > 0 {
		return false, refusal.WithCode(refusal.NotFound, refusal.New("see clade group list",
			"not all of these volumes are members of group %s", g.row.Name))
	}
	g.DryRun = dryRun
	err = g.regroup(ctx, leaving[0].Peer, func(st *membership.State) ([]raid.VolumeID, []membership.Link, error) {
		rows, original := rowsWithout(linksOf(st, g.volumes), volumes)
		if original == 0 {
			return nil, nil, refusal.WithCode(refusal.InUse, refusal.New(
				"to end its replication: "+replication.CommandLine("stop", "", g.row.Name),
				"group %s has to keep one of the volumes with which its replication was started", g.row.Name))
		}
		return except(g.volumes, volumes), rows, nil
	})
	if dryRun {
		return false, err
	}
	for began := time.Now(); err == nil && time.Since(began) < contactLost; err = polling.Pause(ctx, lookEvery) {
		if theirs, err := glance(ctx, g.st, g.st.Replication.Peer(leaving[0].Peer)); err == nil {
			if far := theirs.link(leaving[0].ID); far == nil || far.Ended {
				return true, nil
			}
		}
	}
	return false, err
}

// regroup commits the members and the changed rows that plan returns, and tells the owners.
func (g *group) regroup(ctx context.Context, peer membership.UUID,
	plan func(*membership.State) ([]raid.VolumeID, []membership.Link, error)) error {
	theirs, err := checkRegroups(ctx, g.st, g.st.Replication.Peer(peer))
	if err != nil {
		return err
	}
	if g.DryRun {
		_, links, err := plan(g.st)
		return cmp.Or(err, checkLocalGroups(g.st, theirs, links))
	}
	edit := membership.ReplicationEdit{Join: g.row.Name, GroupVersion: g.row.Version}
	err = g.s.local.edit(ctx, func(st *membership.State) (_ *membership.ReplicationEdit, err error) {
		switch now := st.Groups.Group(g.row.ID); {
		case now != nil && now.Version == g.row.Version:
			edit.Members, edit.Links, err = plan(st)
			return new(edit), cmp.Or(err, checkLocalGroups(st, theirs, edit.Links))
		case now != nil && slices.Equal(now.Volumes, edit.Members) && len(st.Replication.GroupLinks(now)) > 0:
			return nil, nil // only the reply was lost
		}
		return nil, refusal.New("repeat the command", "group %s has just been changed", g.row.Name)
	})
	if err == nil {
		g.s.settleSoon(ctx, edit.Links)
	}
	return err
}

// settleSoon settles links whose owners answer promptly, and leaves the others to the leader.
func (s *Service) settleSoon(ctx context.Context, rows []membership.Link) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for _, row := range rows {
		_ = s.settle(ctx, row.ID)
	}
}

// checkRegroups refuses a peer that would not follow a change, and returns its reply to a poll.
func checkRegroups(ctx context.Context, st *membership.State, peer *membership.Peer) (*poll, error) {
	if err := mayTalk(peer); err != nil {
		return nil, refusal.New("", "%v", err)
	}
	theirs, err := glance(ctx, st, peer)
	switch {
	case err != nil:
		return nil, unanswered(peer, err)
	case !theirs.Regroups:
		return nil, refusal.New("upgrade that cluster, and run clade upgrade finish there",
			"peer %s cannot change the group of replicated volumes", peer.Name)
	}
	return theirs, nil
}

// checkLocalGroups refuses to group volumes whose replicas the peer has grouped in another way. The
// replicas could not follow, so the group would take no more recovery points. Only a single group
// that consists of original members can become the replicated one.
func checkLocalGroups(st *membership.State, theirs *poll, rows []membership.Link) error {
	original := map[localGroup]int{}
	var entering []membership.Link
	for _, row := range rows {
		old := st.Replication.Link(row.Vol)
		far := theirs.link(row.ID)
		if old == nil || old.Group.Members != 0 || far == nil || far.LocalGroup.Volumes == 0 {
			continue
		}
		entering = append(entering, row)
		if !row.Group.Added {
			original[far.LocalGroup]++
		}
	}
	for _, row := range entering {
		if far := theirs.link(row.ID); len(original) > 1 || original[far.LocalGroup] != far.LocalGroup.Volumes {
			return refusal.New("first run there: "+refusal.Command("group", "remove", far.LocalGroup.Name, far.Volume),
				"the replica of volume %s belongs to group %s at the other site",
				st.VolumeName(row.Vol), far.LocalGroup.Name)
		}
	}
	return nil
}
