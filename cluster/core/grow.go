package core

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// making tracks the shards that a local disk makes for a volume (membership.PendingShards).
type making struct {
	disk    raid.DiskID
	uuid    membership.UUID // of the disk that was asked: another disk may take over its number
	gen     uint64
	id      uint64 // of the request in flight; 0: none
	askedNs int64  // when the request was sent last: to the disk, and once that has made them, to the cluster
	made    bool
	why     string // why the disk refused; empty: it did not
}

const (
	makeAgainNs  = 10 * second // a disk that refused may have space by then
	grownAgainNs = second
	turnAgainNs  = 10 * second // after each failed cutover, the next one waits this much longer
	growWaitNs   = 10 * second // how long growing waits for returned disks whose resync has yet to begin
)

// growStep lets local disks make the shards that a volume grows by, or that others move to, and
// tells the cluster when they have.
func (t *localDisks) growStep(nowNs int64, s *membership.State, v *volume) {
	all := v.Conf.PendingShards()
	if len(all) == 0 {
		v.making = nil
		return
	}
	v.making = slices.DeleteFunc(v.making, func(m making) bool {
		return !slices.ContainsFunc(all, func(g membership.PendingShards) bool { return g.Gen == m.gen })
	})
	for i := range all {
		t.makeStep(nowNs, s, v, &all[i])
	}
}

func (t *localDisks) makeStep(nowNs int64, s *membership.State, v *volume, g *membership.PendingShards) {
	for _, d := range t.open {
		row := s.Disk(d)
		if row == nil || !g.Disks.Has(d) || g.Made.Has(d) {
			continue
		}
		i := slices.IndexFunc(v.making, func(m making) bool { return m.disk == d && m.gen == g.Gen })
		if i < 0 {
			i = len(v.making)
			v.making = append(v.making, making{disk: d, uuid: row.UUID, gen: g.Gen})
		}
		m := &v.making[i]
		switch {
		case t.keeps(s, d, v.ID):
			m.why = fmt.Sprintf("disk %d holds orphaned data of the volume: see clade status", d)
		case m.made && g.Index != 0 && !t.copies.Know(g.Index, v.Conf.MaxParity()):
			// It waits (T10): the cluster may have to be recovered from such a backup.
		case m.made && (m.askedNs == 0 || nowNs-m.askedNs >= grownAgainNs):
			m.askedNs = nowNs
			t.out.proposeRepeated(&membership.Grown{Vol: v.ID, Gen: g.Gen, Disk: d, UUID: m.uuid})
		case !m.made && len(t.sources.volumes) > 0:
			// The cluster counts the space of those source shards as free.
		case !m.made && m.id == 0 && (m.askedNs == 0 || nowNs-m.askedNs >= makeAgainNs):
			t.sendShards(s, v.Conf, d) // first deletes leftovers of an earlier growth, which take space
			t.dropStray(v, d)
			q := &raid.ReqMake{Envelope: t.own(v.ID, d, v.Conf.Data.Epoch), Shards: g.ShardsOn(v.Conf.Data, d),
				New: v.Conf.Data.Member(d) == nil, Active: max(v.Conf.Data.LastActive, 1)}
			m.askedNs, m.id = nowNs, q.ID
			t.out.Disk = append(t.out.Disk, q)
		}
	}
}

// shardsMade takes a disk's answer to a Make, and reports whether it is one. If the disk has
// refused for a new reason, why is that reason.
func (t *localDisks) shardsMade(nowNs int64, s *membership.State, v *volume, r *raid.DiskReply) (ok bool, why string) {
	if v == nil || r.To != t.node {
		return false, ""
	}
	i := slices.IndexFunc(v.making, func(m making) bool { return m.disk == r.Disk && m.id == r.ID })
	if i < 0 || r.ID == 0 {
		return false, ""
	}
	m := &v.making[i]
	m.id = 0
	if r.Kind == raid.RepShards {
		m.made, m.askedNs, m.why = true, 0, ""
		t.growStep(nowNs, s, v)
		return true, ""
	}
	if m.why != r.Err {
		m.why, why = r.Err, r.Err
	}
	return true, why
}

// shardSetChanged reports whether the set of shards that disks must hold for a volume has changed.
func shardSetChanged(old, v *membership.Volume) bool {
	a, b := old.Data, v.Data
	growthEnded := old.Growth != nil && (v.Growth == nil || v.Growth.Gen != old.Growth.Gen)
	planEnded := old.Planned != nil && (v.Planned == nil || v.Planned.Gen != old.Planned.Gen)
	migrated := a.Moved != b.Moved || a.Swapped != b.Swapped || old.MigrationGen() != v.MigrationGen()
	return extentsChanged(a.Extents, b.Extents) || growthEnded || planEnded || migrated
}

// extentsChanged reports whether a volume has gained or lost extents, which happens at its end.
// A node that catches up may skip a shrink and a growth that leave their number as it was.
func extentsChanged(a, b []raid.Extent) bool {
	n := len(a)
	return n != len(b) || (n > 0 && !slices.Equal(a[n-1].Shards, b[n-1].Shards))
}
