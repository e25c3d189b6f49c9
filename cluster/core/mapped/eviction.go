package mapped

import (
	"fmt"
	"slices"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid/blockmap"
)

// An eviction is the deletion of a snapshot for lack of space. The next one waits until its blocks
// are free, because it may have been enough.
//
// A group's snapshots and recovery points are evicted as whole sets, and most of a set's space may
// be in another member. The member that evicts a set names it in its heartbeats. Each other member
// frees its part, and confirms that in the report that also offers the freed space. Until then, no
// member evicts anything else. A scheduled set is deleted through Raft. A received recovery point
// has no row there, so the heartbeat itself tells the other members to delete their parts.

const (
	// EvictionPatienceNs is how long an eviction waits for a member that does not confirm it. That
	// member may have no owner, or one of an earlier release.
	EvictionPatienceNs = 10 * second
	// evictionMaxNs is how long it waits for a member that is still freeing blocks.
	evictionMaxNs = fullWaitNs / 2
)

// Eviction is a deletion for lack of space, with the facts on which it was decided.
type Eviction struct {
	Snapshot blockmap.Snapshot
	Benefit  Benefit // of deleting this snapshot and the later candidates
	Space    blockmap.Space
	Pending  int // earlier deletions whose blocks were not free yet
	AtNs     int64

	unconfirmed bool // by other members of the group
}

// LastEviction returns the volume's most recent eviction on this node.
func (m *Map) LastEviction() Eviction { return m.v.eviction }

// Siblings are the last reports of the other members of a volume's group. A missing one is empty.
type Siblings []*wire.PoolReport

// evicting returns the sets that the members are evicting.
func (s Siblings) evicting() (sets []membership.SetID) {
	for _, r := range s {
		if r.Evicting != nil {
			sets = append(sets, *r.Evicting)
		}
	}
	return sets
}

// stuck reports whether a member's writes wait, and its own scheduled snapshots cannot help.
func (s Siblings) stuck() bool {
	return slices.ContainsFunc(s, func(r *wire.PoolReport) bool { return r.Short && r.Full && !r.Relieves })
}

// Evicting reports whether the eviction of one of the volume's sets has yet to take effect.
func (m *Map) Evicting() bool {
	return m.v.eviction.unconfirmed || len(m.reclaim.siblings.evicting()) > 0
}

func (m *Map) beginEviction(s *blockmap.Snapshot, benefit Benefit, ofSet bool) {
	have, _ := m.Blocks.Snapshots.Have()
	m.v.eviction = Eviction{Snapshot: *s, Benefit: benefit, Space: m.Blocks.Space(), Pending: have.Deletions,
		AtNs: m.v.node.now, unconfirmed: ofSet}
	m.reportSoon()
}

func (m *Map) reportSoon() {
	m.v.front.Wake()
	m.upkeep.lookedNs = 0
}

// evictScheduled deletes a scheduled snapshot, or the set that it is a member of. needy names the
// volume that lacks space.
func (m *Map) evictScheduled(s *blockmap.Snapshot, benefit Benefit, needy string, log func(string)) {
	groups := m.Member.state()
	set := groups.SetWith(m.v.ID, s.ID)
	m.beginEviction(s, benefit, set != nil)
	if set == nil {
		log(fmt.Sprintf("deleting scheduled snapshot %q: %s is running out of space", s.Name, needy))
		m.runJob(func(k *blockmap.Keeper, token uint64) { k.Expire(token, s.Gen) }, func(error) {})
		return
	}
	log(fmt.Sprintf("deleting scheduled group snapshot %q: %s is running out of space", groups.SetName(set), needy))
	var command membership.Body = &membership.SetDelete{Set: set.ID}
	m.v.node.Wants.Commands = append(m.v.node.Wants.Commands, command)
}

// evictPoints deletes the oldest of some points that is from the volume's time as a replica.
// Without one, it deletes the oldest set of a backup. Last, it unpins a primary's points, and the
// map then deletes them.
func (m *Map) evictPoints(points []blockmap.Snapshot, benefit Benefit, needy string, log func(string)) {
	have, _ := m.Blocks.Snapshots.Have()
	have.Snapshots = points
	if s := replication.Leftover(&have); s != nil {
		m.beginEviction(s, benefit, len(m.reclaim.siblings) > 0)
		m.deletePoint(s, needy+" is running out of space", log)
		return
	}
	if i := slices.IndexFunc(points, m.Member.ofBackup); i >= 0 {
		s := &points[i]
		m.beginEviction(s, benefit, true)
		log(fmt.Sprintf("deleting snapshot %q, so the next backup will be a full one: %s is running out of space",
			s.Name, needy))
		m.v.node.Wants.Commands = append(m.v.node.Wants.Commands, &membership.SetDelete{Set: membership.SetOf(s.ID)})
		return
	}
	m.beginEviction(&points[0], benefit, false)
	log("deleting its recovery points, so replication will need a full transfer: " + needy +
		" is running out of space")
	m.runJob(func(k *blockmap.Keeper, token uint64) { k.Edit(token, replication.Release) }, func(error) {})
}

func (m *Map) deletePoint(s *blockmap.Snapshot, why string, log func(string)) {
	log(fmt.Sprintf("deleting recovery point %q, which it received as a replica: %s", s.Name, why))
	m.runJob(func(k *blockmap.Keeper, token uint64) { k.Prune(token, s.Gen) }, func(error) {})
}

// receivedPart returns the volume's part of a received recovery point, if it may be deleted.
func (m *Map) receivedPart(set membership.SetID) *blockmap.Snapshot {
	have, _ := m.Blocks.Snapshots.Have()
	have.Snapshots = slices.DeleteFunc(have.Snapshots, func(s blockmap.Snapshot) bool {
		return membership.SetOf(s.ID) != set
	})
	return replication.Leftover(&have)
}

// FollowSiblings takes part in the other members' evictions, and ends the volume's own when they
// have confirmed it. log is as for Volume.Relieve.
func (m *Map) FollowSiblings(siblings Siblings, log func(string)) {
	if m.Evicting() || len(siblings.evicting()) > 0 || siblings.stuck() != m.reclaim.siblings.stuck() {
		m.reportSoon()
	}
	m.reclaim.siblings = siblings
	for _, set := range siblings.evicting() {
		if s := m.receivedPart(set); s != nil && m.admits && !m.upkeep.busy {
			m.deletePoint(s, "another member of its group has deleted its part for lack of space", log)
		}
	}
	e := &m.v.eviction
	if !e.unconfirmed {
		return
	}
	set := membership.SetOf(e.Snapshot.ID)
	ageNs := m.v.node.now - e.AtNs
	if m.Member.state().Set(set) != nil {
		e.unconfirmed = ageNs < proposalPatienceNs // or else the proposal was lost
		return
	}
	e.unconfirmed = slices.ContainsFunc(siblings, func(r *wire.PoolReport) bool {
		patient := ageNs < EvictionPatienceNs || (r.Deleting && ageNs < evictionMaxNs)
		return patient && !slices.Contains(r.Evicted, set)
	})
}

// reportEvictions names the set that the volume is evicting, and confirms those of other members.
func (m *Map) reportEvictions(out *wire.PoolReport) {
	if e := &m.v.eviction; e.unconfirmed {
		out.Evicting = new(membership.SetOf(e.Snapshot.ID))
	}
	for _, set := range m.reclaim.siblings.evicting() {
		freeing := m.upkeep.busy || m.Blocks.Snapshots.Deleting()
		if !freeing && m.Member.state().Set(set) == nil && m.receivedPart(set) == nil {
			out.Evicted = append(out.Evicted, set)
		}
	}
}

// expireEviction takes an old eviction out of the report of a suspended volume. That report is not
// renewed, and would keep the other members from freeing space.
func (v *Volume) expireEviction() {
	if v.Space != nil && v.Space.Evicting != nil && v.node.now-v.eviction.AtNs > EvictionPatienceNs {
		report := *v.Space // heartbeats share the old one
		report.Evicting = nil
		v.Space = &report
	}
}
