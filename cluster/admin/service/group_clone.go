package service

import (
	"context"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Clone creates a group of instant clones from a group snapshot, and reports whether it is new. If
// a group of that name was already cloned from it, that group is the result.
func (s Groups) Clone(ctx context.Context, name string, spec api.GroupCloneSpec) (_ *api.Group, created bool, _ error) {
	if err := checkGroupName(spec.Name); err != nil {
		return nil, false, err
	}
	var taken error
	var tried []membership.Slot
	for { // until no concurrent request has taken one of the slots first
		st, x, err := s.findSet(ctx, s.cluster.latest, name)
		if rejectedAs(err, refusal.NotFound) {
			point, err := s.findPoint(ctx, name, err)
			if err != nil {
				return nil, false, err
			}
			return s.clonePoint(ctx, point, spec)
		}
		if err != nil {
			return nil, false, err
		}
		if g, _ := findGroup(st, spec.Name); g != nil {
			if spec.Exclusive || !isCloneOf(st, g, x) {
				return nil, false, fail(api.CodeExists, "choose another name", "group %s already exists", g.Name)
			}
			return g, false, nil
		}
		if st, err = s.cluster.awaitSlots(ctx, st, len(x.resource().Members)); err != nil {
			return nil, false, err
		}
		c, err := cloneCommand(st, x, spec)
		if err != nil {
			return nil, false, err
		}
		slots := collect(c.Clones, func(m *membership.MemberClone) membership.Slot { return m.Volume.Slot })
		if slices.Equal(slots, tried) {
			return nil, false, taken
		}
		if _, taken = s.cluster.propose(ctx, c); taken == nil {
			g, err := s.awaitServed(ctx, spec.Name)
			return g, true, err
		}
		tried = slots
		if !rejectedAs(taken, refusal.Exists) {
			return nil, false, taken
		}
	}
}

func cloneCommand(st *Status, x foundSet, spec api.GroupCloneSpec) (*membership.GroupClone, error) {
	if err := CheckVolumeClass(&st.Cluster, spec.Class); err != nil {
		return nil, err
	}
	if err := CheckTransport(&st.Cluster, spec.Hosts, spec.NVMe); err != nil {
		return nil, err
	}
	c := &membership.GroupClone{Set: x.ID, Name: spec.Name, CreatedMs: time.Now().UnixMilli(), Flatten: spec.Flatten}
	source, free := x.resource(), report.SlotsOf(&st.Cluster)
	for _, m := range source.Members {
		if m.Lost {
			continue // the cluster refuses an incomplete group snapshot
		}
		slot, err := free.Next()
		if err != nil {
			return nil, err
		}
		v := membership.Create{Name: cloneName(m.Volume, source, spec.Name), Slot: membership.Slot(slot),
			Thin: true, Nobody: spec.Access == api.AccessNobody, Open: spec.Access == api.AccessOpen, Hosts: spec.Hosts,
			NVMe: spec.NVMe, Class: membership.NamedClass(spec.Class)}
		if parent, err := findVolume(st, api.VolumeByID(m.VolumeID)); err == nil {
			v.Strict = parent.Strict
		}
		if err := checkVolumeName(v.Name); err != nil {
			return nil, err
		}
		c.Clones = append(c.Clones, membership.MemberClone{Parent: raid.VolumeID(m.VolumeID), Volume: v})
	}
	return c, nil
}

// cloneName names the clone of a member. For a group vm1 that is cloned as vm2, the member vm1-os
// becomes vm2-os, and the member data becomes vm2-data. If the group has both data and vm1-data,
// all members keep their full names, because those two clones would otherwise share a name.
func cloneName(member string, source *api.GroupSnapshot, newGroup string) string {
	ambiguous := slices.ContainsFunc(source.Members, func(short api.GroupMember) bool {
		return slices.ContainsFunc(source.Members, func(long api.GroupMember) bool {
			return long.Volume == source.Group+"-"+short.Volume
		})
	})
	rest, prefixed := strings.CutPrefix(member, source.Group)
	if prefixed && !ambiguous && source.Group != "" && (rest == "" || strings.ContainsAny(rest[:1], "-_.")) {
		return newGroup + rest
	}
	return newGroup + "-" + member
}

// isCloneOf reports whether a group consists of one clone of each member of a group snapshot.
func isCloneOf(st *Status, g *api.Group, x foundSet) bool {
	return len(g.VolumeIDs) == len(x.Members) && !slices.ContainsFunc(g.VolumeIDs, func(id uint64) bool {
		o := st.volumeByID(raid.VolumeID(id)).Origin
		if o == nil {
			return true
		}
		want := x.SnapshotID(o.ParentID)
		return o.SnapshotID != hex.EncodeToString(want[:])
	})
}

// awaitServed returns a new group once all members are served, or as it is after serveWait.
func (s Groups) awaitServed(ctx context.Context, name string) (*api.Group, error) {
	st, _, err := s.cluster.await(ctx, serveWait, func(st *Status) bool {
		g, _ := findGroup(st, name)
		return g == nil || !slices.ContainsFunc(g.VolumeIDs, func(id uint64) bool {
			return !st.volumeByID(raid.VolumeID(id)).Served()
		})
	})
	if err != nil {
		return nil, err
	}
	return findGroup(st, name)
}
