package diskpolicy

import (
	"fmt"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// LastUse is what a disk's metadata backup tells about the node that has written it.
type LastUse struct {
	Cluster membership.UUID
	Node    raid.NodeID
	History membership.History
}

// LastUseIn takes a disk's newest metadata backup.
func LastUseIn(b *membership.Backup) LastUse {
	return LastUse{Cluster: b.State.ID(), Node: b.Writer, History: b.State.History()}
}

// LastUseOf takes a disk's metadata backups, newest first. It returns zero if none is readable.
func LastUseOf(backups [][]byte) LastUse {
	for _, raw := range backups {
		if b, err := membership.DecodeBackup(raw); err == nil {
			return LastUseIn(b)
		}
	}
	return LastUse{}
}

// datedBy reports whether the state's history can date a disk.
func (u LastUse) datedBy(s *membership.State) bool {
	return u.Cluster == s.ID() && len(u.History.Marks) > 0
}

// ahead reports whether the state lacks something that has happened to a disk. The node will either
// catch up or diverge. Until then, volumes could overwrite newer data on the disk.
func (u LastUse) ahead(s *membership.State) bool {
	return u.datedBy(s) && u.History.Last.Index > s.Applied && !u.History.Diverges(s.History())
}

// diverges reports whether a disk was used in another history. One that has only added bookkeeping
// does not count: its nodes yield, and the backups on their disks outlast that.
func (u LastUse) diverges(s *membership.State) bool {
	return u.datedBy(s) && u.History.Diverges(s.History()) && !u.History.ExpendableBeside(s.History())
}

// refuseOtherHistory refuses a disk whose history has diverged, and halts the node if hosts may be
// using older data. The disk of a removed node that has returned from an image stops nothing.
func (p *Policy) refuseOtherHistory(s *membership.State, d *Disk) {
	used := d.LastUse.History
	clusterWentBack := s.History().SurelyWentBack(used)
	keep := refusal.Command("recover", "--keep-history", "--disk", d.Path)
	discard := refusal.Command("disk", "add", d.Path, "--force")
	if clusterWentBack || d.LastUse.Node == p.opt.Node {
		side := membership.Side{History: used, Nodes: []string{fmt.Sprintf("disk-%d", d.Ident.Disk)}}
		p.order(Order{Disk: d, Do: Halt, Evidence: &wire.History{Own: side}})
		discard = "run clade recover --keep-history on another machine"
	} else if row := s.DiskUUID(membership.UUID(d.Ident.UUID)); row != nil {
		discard = refusal.Command("disk", "replace", row.ID, d.Path, "--force")
	}
	p.refuse(d, "to keep its data, stop all nodes, and run on its machine: "+keep+". To discard its data: "+discard,
		"it was used in another history of this cluster, before or after a restore or a power cut")
}
