package remote

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/cluster/core/replication"
	"clade/membership"
	"clade/raid"
)

// A replica takes its name and its labels from the volume for which it was created. They are
// applied to that replica only, so a peer cannot rename or relabel any other volume.

// labelledMax limits the links whose labels one poll carries. The others follow in the next ones.
const labelledMax = 64

func labelsSum(labels membership.Labels) string {
	sum := sha256.Sum256([]byte(labels.String()))
	return hex.EncodeToString(sum[:8])
}

// inheritedLabels returns those of a replica's labels that came from the primary.
func inheritedLabels(v *membership.Volume, row *membership.Link) membership.Labels {
	labels := maps.Clone(v.Labels)
	keys := strings.Fields(row.PeerLabels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return !slices.Contains(keys, key) })
	return labels
}

// addLabels adds the labels that replicas lack to a poll. The caller holds p.mu.
func (p *session) addLabels(st *membership.State, mine *poll) {
	added := 0
	links := st.Replication.Index()
	for i := range mine.Links {
		info := &mine.Links[i]
		l := p.links[membership.UUID(info.ID)]
		if info.Offer == nil || l == nil || l.far.LabelsSum == "" || added == labelledMax {
			continue
		}
		labels := membership.Labels{}
		maps.Copy(labels, st.Volume(links.ByID[membership.UUID(info.ID)].Vol).Labels)
		if labelsSum(labels) != l.far.LabelsSum {
			info.Offer.Labels = &labels
			added++
		}
	}
}

// isConfirmedReplica reports whether a peer may change a volume's name, labels and settings.
func (s *Service) isConfirmedReplica(vol raid.VolumeID) bool {
	v := s.status.Load().Volume(vol)
	return v != nil && v.IsConfirmedReplica()
}

// followPrimary updates a replica's name and labels, and makes it strict if its primary is. The
// next poll repeats what fails.
func (p *session) followPrimary(ctx context.Context, st *membership.State, row *membership.Link, far *offer) {
	plan := func(st *membership.State) (*membership.ReplicationEdit, error) {
		return p.planIdentity(st, row.ID, far), nil
	}
	// Looking first saves a write to the Raft log in the usual case that nothing has changed.
	if p.planIdentity(st, row.ID, far) != nil {
		_ = p.s.local.edit(ctx, plan)
	}
	if far.Strict && p.running(st, row) && !st.Volume(row.Vol).Strict {
		_ = p.s.local.propose(ctx, &membership.SetStrict{Vol: row.Vol, On: true})
	}
}

// planIdentity returns the change that makes a replica follow an offer, or nil.
func (p *session) planIdentity(st *membership.State, id membership.UUID, far *offer) *membership.ReplicationEdit {
	old := st.Replication.LinkWithID(id)
	peer := st.Replication.Peer(p.id)
	if peer == nil || !p.running(st, old) || len(far.Name) > membership.MaxNameBytes {
		return nil
	}
	v := st.Volume(old.Vol)
	row := *old
	follow := &membership.Follow{Name: v.Name, Labels: v.Labels, WasName: v.Name, WasLabels: v.Labels}
	// An operator's own name for the replica stays. A link of an earlier release has no GivenName.
	wanted := replicaName(st, peer.Name, far.Name, old.Vol)
	if (v.Name == old.GivenName || v.Name == wanted) && (&membership.VolumeRename{Name: wanted}).Valid() == nil {
		follow.Name, row.GivenName = wanted, wanted
	}
	if far.Labels != nil {
		labels := membership.Labels{}
		maps.Copy(labels, v.Labels)
		for key := range inheritedLabels(v, old) {
			delete(labels, key)
		}
		if maps.Copy(labels, *far.Labels); labels.Valid() == nil {
			follow.Labels, row.PeerLabels = labels, strings.Join(slices.Sorted(maps.Keys(*far.Labels)), " ")
		}
	}
	row.PeerName = far.Name
	if row == *old && follow.Name == v.Name && maps.Equal(follow.Labels, v.Labels) {
		return nil
	}
	return &membership.ReplicationEdit{Link: &row, Follow: follow}
}

// followRename gives the original volume a name that its replica got while that was the primary.
// A name from before the promotion is the other site's own, and is only noted.
func (p *session) followRename(ctx context.Context, st *membership.State, row *membership.Link, far *linkInfo) {
	promoted := far.View.Role == replication.Primary
	switch {
	case !p.running(st, row),
		far.OwnName != "" && (&membership.VolumeRename{Name: far.OwnName}).Valid() != nil,
		promoted && !p.s.isConfirmedReplica(row.Vol): // a peer never renames a primary
		return
	}
	_ = p.s.local.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		old := st.Replication.LinkWithID(row.ID)
		if !p.running(st, old) || old.ReplicaName == far.OwnName {
			return nil, nil
		}
		v, edit := st.Volume(old.Vol), &membership.ReplicationEdit{Link: new(*old)}
		edit.Link.ReplicaName = far.OwnName
		if promoted && replicaName(st, "", far.OwnName, old.Vol) == far.OwnName {
			edit.Follow = &membership.Follow{Name: far.OwnName, Labels: v.Labels, WasName: v.Name, WasLabels: v.Labels}
		}
		return edit, nil
	})
}

// replicaName returns the primary's name, unless another volume than self has it, or it could pass
// for the address or the slot of another volume.
func replicaName(st *membership.State, peer, primary string, self raid.VolumeID) string {
	taken := func(name string) bool {
		return slices.ContainsFunc(st.Volumes, func(v *membership.Volume) bool {
			return v.Name == name && v.ID() != self
		})
	}
	if !taken(primary) && strings.Trim(primary, "eE.0123456789") != "" {
		return primary
	}
	name := fmt.Sprintf("%.20s-%.36s", peer, primary)
	for n, base := 2, name; taken(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}
