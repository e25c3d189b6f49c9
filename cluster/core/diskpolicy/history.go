package diskpolicy

import (
	"fmt"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/rule"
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

// sharesHistory reports whether the state knows all that has happened to a disk. Otherwise volumes
// could overwrite newer data on it, or trust another history's data.
func (p *Policy) sharesHistory(s *membership.State, d *Disk, id raid.DiskID) bool {
	used := d.LastUse.History
	switch {
	case d.LastUse.Cluster != s.ID() || len(used.Marks) == 0 || rule.Off("HISTORY_DISK"):
		return true
	case !used.Diverges(s.History()):
		return used.Last.Index <= s.Applied // otherwise this node will catch up, or diverge
	case d.LastUse.Node == p.opt.Node: // a removed node's disk must not stop the cluster
		side := membership.Side{History: used, Nodes: []string{fmt.Sprintf("disk-%d", id)}}
		p.order(Order{Disk: d, Do: Halt, Evidence: &wire.History{Own: side}})
	}
	p.refuse(d, "to keep its data, stop all nodes, move this node's data directory away, and run: "+
		refusal.Command("recover", "--keep-history", "--disk", d.Path)+". To discard its data: "+
		refusal.Command("disk", "replace", id, d.Path, "--force"),
		"it was used in another history of this cluster, before or after a restore")
	return false
}
