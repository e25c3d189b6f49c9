package diskpolicy

import (
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
)

// ours reports whether this node may use a disk. A recovery that was itself lost is unknown if its
// disks were missing at the next recovery. From feature level 7 on, an operator may attach such a
// disk. At lower levels a volume's history does not void what the lost cluster has written, so the
// disk would pass as merely stale.
func (p *Policy) ours(s *membership.State, x store.Identity) bool {
	return (p.named[x.UUID] && s.Has(membership.CapRecovery)) || p.Born(s, x)
}

// Born reports whether a disk belongs to this cluster, or to one of its identities before a
// recovery. A node that joined later knows those only from the cluster metadata. A node that took
// part in the recovery knows them even before it has the metadata.
func (p *Policy) Born(s *membership.State, x store.Identity) bool {
	u := membership.UUID(x.Cluster)
	return u == p.opt.Cluster || s.Was(u) || slices.Contains(p.opt.Ancestors(), u)
}

// notOurs says what to do about a disk of another cluster. If this cluster knows the disk, the
// other one may have been recovered from it, and may be lost or running.
func notOurs(s *membership.State, d *Disk) string {
	do := "connect it to a node of that cluster"
	if row := s.DiskUUID(membership.UUID(d.Ident.UUID)); row != nil && s.Has(membership.CapRecovery) {
		do += "; if that cluster is permanently lost, use the disk here: " +
			refusal.Command("disk", "attach", row.ID, d.Path)
	}
	return do + "; to make this node forget the path, " +
		"remove it from disks.json in the data directory and from disks in config.toml, and restart it"
}

// LetGo reports whether the disk that a path last held is no longer expected there: the cluster has
// removed or replaced it, or it is attached to another node, or it works under another path. A disk
// that is present stays in the list even if it belongs to another node: it may have been moved here
// to be attached.
func (p *Policy) LetGo(s *membership.State, d *Disk) bool {
	moved := false
	switch d.State {
	case Absent, Refused, Failed:
		row := s.DiskUUID(membership.UUID(d.Ident.UUID))
		onOtherNode := row != nil && row.Node != p.opt.Node && row.AttachGen > d.Ident.AttachGen
		underOtherPath := row != nil && d.State == Absent && p.Used(row.ID) != nil
		moved = onOtherNode || underOtherPath
	case Waiting:
	default:
		return false
	}
	return d.Ident.Cluster == [16]byte(p.opt.Cluster) &&
		(moved || s.LetGo(d.Ident.Disk, membership.UUID(d.Ident.UUID), d.Ident.AttachGen))
}

// departed reports whether a path holds a disk that has left the cluster permanently.
func (p *Policy) departed(s *membership.State, d *Disk) bool {
	return d.State != Absent && p.LetGo(s, d) && s.DiskUUID(membership.UUID(d.Ident.UUID)) == nil &&
		!d.LastUse.diverges(s)
}

// AfterRemoval returns the state by which a leaving node judges its disks. The members disconnect
// it when they apply its removal, so it may never apply that itself, and is only refused. A refusal
// alone is no evidence: a node that was away may not know what its disks are needed for.
func AfterRemoval(s *membership.State, self raid.NodeID, refused func() bool) *membership.State {
	if n := s.Node(self); n == nil || !n.Leaving || !refused() {
		return s
	}
	for _, id := range s.DisksOf(self) {
		s, _ = s.DryRun(&membership.DiskRemove{Disk: id}) // a disk that is still needed stays
	}
	return s
}

// MayBeNeeded reports whether a disk that has left the cluster may hold the only copy of some data.
// Reading that takes clade recover, and with it the disk's metadata backup.
func MayBeNeeded(s *membership.State, has membership.Holdings) bool {
	return s.AnyOrphaned(0, has) || slices.ContainsFunc(has, func(h raid.Holding) bool {
		v := s.Volume(h.Vol)
		return v != nil && len(v.GivenUp) > 0
	})
}

// Forget drops the disks that are no longer expected, unless keep wants them, and returns them.
// While a disk of this node is missing it drops none: device names change, and the disk may appear
// under one of those.
func (p *Policy) Forget(s *membership.State, keep func(path string) bool) (gone []*Disk) {
	for _, d := range p.Disks {
		if p.LetGo(s, d) && !keep(d.Path) {
			gone = append(gone, d)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	for i := range s.Disks {
		if d := &s.Disks[i]; d.Node == p.opt.Node && d.State != membership.DiskDetached && p.Used(d.ID) == nil {
			return nil
		}
	}
	p.Disks = slices.DeleteFunc(p.Disks, func(d *Disk) bool { return slices.Contains(gone, d) })
	return gone
}

// nodeName returns a node's name for people.
func nodeName(s *membership.State, id raid.NodeID) string {
	if n := s.Node(id); n != nil {
		return n.Name
	}
	return fmt.Sprintf("%d", id)
}
