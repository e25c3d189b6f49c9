package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/dustin/go-humanize"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// Move is a data migration with one reason, such as that of all data on a disk that is being
// replaced.
type Move struct {
	Reason  string      `json:"reason"` // see "The reasons of moves" below
	What    string      `json:"what"`   // for people: "disk 3 to disk 9"
	Disk    raid.DiskID `json:"disk,omitempty"`
	To      raid.DiskID `json:"to,omitempty"` // the disk that replaces it
	Node    string      `json:"node,omitempty"`
	Volume  string      `json:"volume,omitempty"`
	Volumes []string    `json:"volumes"` // addresses of those that have yet to move

	DoneMiB      uint64  `json:"done_mib"` // of shards; what was never written counts, and takes no time
	TotalMiB     uint64  `json:"total_mib"`
	MiBPerSecond float64 `json:"mib_per_second"` // in the last minute; 0: not known yet
	LeftNs       int64   `json:"left_ns"`        // at that speed, or else at the least that hosts leave to moves
	Waits        string  `json:"waits"`          // what it waits for; empty: it is running
	Held         bool    `json:"held"`           // it needs an operator's action to continue
	Ways         []Way   `json:"ways,omitempty"` // only in the answer to a dry run
	// Weakens lists the volumes that then no longer survive the loss of a rack. Dry runs only.
	Weakens []string `json:"weakens,omitempty"`
	// LeaveClass lists the volumes with shards that migrate out of their class. Dry runs only.
	LeaveClass []string `json:"leave_class,omitempty"`

	obstacle plan.Obstacle // the parts of Waits, if Held
	leftMiB  uint64
	dataMiB  float64 // estimate of the written part of leftMiB
	owners   []raid.NodeID
	runs     bool // one of its volumes is migrating
	filling  bool // it has become a resync, which no operator stops
	heals    bool // shards of a disk that does not work are among it
}

// Warnings describes Weakens and LeaveClass.
func (m *Move) Warnings() (out []string) {
	if len(m.Weakens) > 0 {
		out = append(out, "after the migration, the failure of one rack would stop "+membership.ShortList(m.Weakens))
	}
	if len(m.LeaveClass) > 0 {
		out = append(out, "shards of "+membership.ShortList(m.LeaveClass)+" go to disks of another class, "+
			"which may be slower, because their own class cannot take them")
	}
	return out
}

// Way is how much of a volume has yet to move from one disk to another.
type Way struct {
	Volume string      `json:"volume"`
	From   raid.DiskID `json:"from"` // 0: it is new parity, or of another layout
	To     raid.DiskID `json:"to"`
	MiB    uint64      `json:"mib"`
}

// Moving is what applies to all migrations.
type Moving struct {
	Stopped bool `json:"stopped"`
	Fast    bool `json:"fast"`
	Spread  bool `json:"spread"`

	Priority raid.RebuildPriority `json:"priority,omitempty"` // absent: balanced
	// Held says that rebalancing is on, but suspended since classes or racks have changed.
	Held bool `json:"held,omitempty"`
}

// The reasons of moves. Those of membership that are not listed keep their own names.
const (
	MoveHeal    = "heal"
	MoveReplace = "replace"
	MoveEmpty   = "empty"
	MoveRetire  = "retire"
	MoveVolume  = "volume"
	MoveSpread  = "spread"
	MoveParity  = "parity"
	MoveLayout  = "layout"
)

// moveTexts are the words for moves that belong to no disk, node or volume.
var moveTexts = map[string]string{
	MoveSpread: "data to emptier disks",
	"room":     "data, to free space for other migrations",
	"class":    "shards back into their class",
	"apart":    "shards that share a machine",
}

// busyMiBPerSecond is assumed until a speed has been measured: a quarter of the rate of a hard
// disk, which is what a node copies beside saturating hosts (owner.Scheduler).
const busyMiBPerSecond = 40

// UnderLoadNs returns how long one node takes to move shards while its hosts are busy.
func UnderLoadNs(mib uint64) int64 { return int64(min(mib, 1<<36)) * (1e9 / busyMiBPerSecond) }

// moveList sums up a plan and the running migrations by reason.
type moveList struct {
	w     *View
	moves []*Move
	byKey map[moveKey]*Move
	ways  map[wayKey]int // index in Move.Ways; nil: they are not wanted

	written map[raid.VolumeID]float64 // results of writtenShare
}

type moveKey struct {
	reason string
	id     uint64
}

type wayKey struct {
	move     *Move
	vol      raid.VolumeID
	from, to raid.DiskID
}

// Foreseen returns all moves with their ways, for a view of the state after a command.
func Foreseen(w *View) []Move {
	return listMoves(w, plan.Migrations(w.State, plan.CurrentOptions(w.State)), true)
}

func listMoves(w *View, plan *plan.Schedule, ways bool) []Move {
	l, s := &moveList{w: w, byKey: map[moveKey]*Move{}, written: map[raid.VolumeID]float64{}}, w.State
	if ways {
		l.ways = map[wayKey]int{}
	}
	l.asked()
	for i := range s.Volumes {
		l.migration(i)
		l.cutover(s.Volumes[i])
	}
	for _, p := range plan.Moves {
		v := s.Volume(p.Vol)
		m := l.of(v, p.From, p.Why)
		l.add(m, v, p.From, p.To, p.MiB)
		if ways && plan.Weakened[p.Vol] && !slices.Contains(m.Weakens, l.address(v)) {
			m.Weakens = append(m.Weakens, l.address(v))
		}
		if ways && leavesClass(s, v, p) && !slices.Contains(m.LeaveClass, l.address(v)) {
			m.LeaveClass = append(m.LeaveClass, l.address(v))
		}
		if p.Why == membership.MoveRebalance {
			m.TotalMiB += p.MiB
		}
		if row := v.Data.Member(p.To); m.Waits == "" && row != nil && !row.InSync {
			m.Waits = fmt.Sprintf("disk %d has to be in sync first", p.To)
		}
		if m.Waits == "" && p.Why == membership.MoveLayout && plan.Rebuilds(p.Vol) {
			m.Waits = "the rebuild of a lost disk has priority"
		}
	}
	for _, x := range plan.Blocked {
		v := s.Volume(x.Vol)
		m := l.of(v, x.Disk, x.Reason)
		l.add(m, v, x.Disk, 0, x.MiB)
		if !m.Held {
			m.waitFor(x.Why)
		}
	}
	for _, x := range plan.Deferred {
		v := s.Volume(x.Vol)
		m := l.of(v, x.Disk, membership.MoveEvacuate)
		l.add(m, v, x.Disk, 0, x.MiB)
		if m.Waits == "" {
			m.Waits = l.address(v) + " gets its new layout first"
		}
		if layout := l.of(v, 0, membership.MoveLayout); layout.Held && !m.Held {
			m.waitFor(layout.obstacle)
		}
	}
	out := make([]Move, 0, len(l.moves))
	for _, m := range l.moves {
		l.finish(m)
		out = append(out, *m)
	}
	return out
}

// asked lists the operators' requests that have not finished, even if no shard is left to move.
func (l *moveList) asked() {
	s := l.w.State
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case n.Retires && n.Leaving && voteNeeded(s, n.ID):
			m := l.retire(n)
			m.waitFor(plan.Obstacle{Cause: "too few of the other nodes that vote are up",
				Remedy: "start them before you stop this one"})
		case n.Retires && (!n.Leaving || n.ID != l.w.Self): // a node may never hear of its own removal
			l.retire(n)
		}
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		evacuating := d.Evacuating && (d.Removes || l.w.used(d.ID))
		leavesOrphans := d.Leaving(s) && d.OrphanedMiB > 0
		if evacuating || leavesOrphans {
			if m := l.of(nil, d.ID, membership.MoveEvacuate); d.OrphanedMiB > 0 {
				m.waitFor(plan.Obstacle{
					Cause:  fmt.Sprintf("disk %d holds orphaned data from before clade recover", d.ID),
					Remedy: fmt.Sprintf("clade disk forget %d", d.ID)})
			}
		}
	}
	for i, v := range s.Volumes {
		if v.Choice.Moves {
			l.of(v, 0, membership.MoveChosen)
		}
		if v.Choice.Parity > 0 {
			l.parity(v, l.w.ownerReport(i))
		}
		if v.Choice.Layout.K > 0 {
			l.layout(v, l.w.ownerReport(i))
		}
	}
}

// voteNeeded reports whether a node votes, and the others that do would have no majority.
func voteNeeded(s *membership.State, id raid.NodeID) bool {
	up := 0
	for _, other := range s.Voters.Cur {
		if n := s.Node(other); other != id && n != nil && n.Held {
			up++
		}
	}
	return slices.Contains(s.Voters.Cur, id) && 2*up < len(s.Voters.Cur)
}

// layout counts the data still to be written to those shards of a volume's new layout that have
// been placed. r is as for parity.
func (l *moveList) layout(v *membership.Volume, r *wire.VolumeReport) {
	m := l.of(v, 0, membership.MoveLayout)
	dests := plan.RetainedLayoutShards(v, l.w.State)
	if len(dests) == 0 {
		return
	}
	full := uint64(v.Data.Copied)
	if r != nil && v.Data.Recodes() {
		full = max(full, uint64(r.Move.Full))
	}
	left := map[raid.DiskID]uint64{}
	for shards := range slices.Chunk(dests, v.Choice.Layout.Width()) { // those of an extent are filled together
		done := min(full, uint64(shards[0].Regions))
		full -= done
		for _, t := range shards {
			left[t.Disk] += uint64(t.Regions) - done
		}
	}
	for _, d := range raid.DestDisks(dests) {
		l.add(m, v, 0, d, left[d])
	}
	m.waitFor(l.w.migrationWaits(v, dests, r))
	if m.Waits == "" && v.Data.Full() && v.Growth != nil {
		m.Waits = fmt.Sprintf("volume %s grows first", v.Name)
	}
	m.runs = m.Waits == ""
}

// parity counts what the disks with a volume's new parity shards lack. r is the report of its
// owner, nil if there is none.
func (l *moveList) parity(v *membership.Volume, r *wire.VolumeReport) {
	m := l.of(v, 0, membership.MoveParity)
	if v.Data.Layout.M < v.Choice.Parity {
		return
	}
	for _, d := range v.Choice.For.And(v.Data.Disks()).Minus(v.Data.InSync()) {
		left := v.UsedMiB(d)
		if r != nil {
			if i := slices.IndexFunc(r.Resync,
				func(x raid.ResyncStatus) bool { return x.Disk == d && x.Total > 0 }); i >= 0 {
				left = min(left, uint64(max(r.Resync[i].Total-r.Resync[i].Done, 0)))
			}
		}
		l.add(m, v, 0, d, left)
		if l.w.Working().Has(d) {
			m.runs = true
		} else {
			m.Waits = fmt.Sprintf("disk %d, which gets the new parity, cannot be used", d)
		}
	}
	m.filling = true
}

func (w *View) used(d raid.DiskID) bool {
	return slices.ContainsFunc(w.State.Volumes, func(v *membership.Volume) bool { return v.Uses(d) })
}

// entry returns the move with a key. describe fills a new one in.
func (l *moveList) entry(reason string, id uint64, describe func(m *Move)) *Move {
	m := l.byKey[moveKey{reason, id}]
	if m == nil {
		m = &Move{Reason: reason, Volumes: []string{}}
		describe(m)
		l.byKey[moveKey{reason, id}], l.moves = m, append(l.moves, m)
	}
	return m
}

func (l *moveList) retire(n *membership.Node) *Move {
	return l.entry(MoveRetire, uint64(n.ID), func(m *Move) {
		m.What, m.Node = "node "+n.Name+" to other nodes", n.Name
		for _, d := range l.w.State.DisksOf(n.ID) {
			m.TotalMiB += l.w.State.Disk(d).EvacuationMiB
		}
	})
}

// of returns the move to which a shard belongs.
func (l *moveList) of(v *membership.Volume, from raid.DiskID, why membership.MoveReason) *Move {
	s := l.w.State
	d := s.Disk(from)
	switch {
	case why == membership.MoveChosen:
		return l.entry(MoveVolume, uint64(v.ID()), func(m *Move) {
			m.Volume, m.TotalMiB = l.address(v), v.Choice.MiB
			m.What = m.Volume + " to " + v.Choice.Disks.Text()
			if v.Choice.ToClass {
				m.What = fmt.Sprintf("%s to class %s", m.Volume, v.Choice.Class.Name)
			}
		})
	case why == membership.MoveParity:
		return l.entry(MoveParity, uint64(v.ID()), func(m *Move) {
			m.Volume, m.TotalMiB = l.address(v), v.Choice.ParityMiB
			m.What = fmt.Sprintf("%s to layout %d+%d", m.Volume, v.Data.Layout.K, max(v.Choice.Parity, v.Data.Layout.M))
		})
	case why == membership.MoveLayout:
		return l.entry(MoveLayout, uint64(v.ID()), func(m *Move) {
			m.Volume, m.TotalMiB = l.address(v), v.MiBWith(v.Choice.Layout)
			m.What = m.Volume + " to layout " + v.Choice.Layout.Shards()
		})
	case why == membership.MoveRebalance:
		return l.entry(MoveSpread, 0, func(m *Move) {
			m.What, m.TotalMiB = moveTexts[MoveSpread], s.Moving.RebalancedMiB
		})
	case why == membership.MoveSeparate && membership.Racks(s.Nodes).Named():
		return l.entry(string(why), 0, func(m *Move) { m.What = "shards that share a rack or a machine" })
	case d == nil || (why != membership.MoveLost && why != membership.MoveEvacuate):
		return l.entry(string(why), 0, func(m *Move) { m.What = cmp.Or(moveTexts[m.Reason], "data") })
	case d.Leaving(s) && !d.Evacuating:
		return l.retire(s.Node(d.Node))
	}
	reason := MoveEmpty
	if d.Evacuating && d.Replacement != 0 {
		reason = MoveReplace
	} else if !d.Evacuating && why == membership.MoveLost {
		reason = MoveHeal
	}
	return l.entry(reason, uint64(from), func(m *Move) {
		m.Disk, m.Node, m.TotalMiB, m.What = from, nodeName(s, d.Node), d.EvacuationMiB,
			fmt.Sprintf("disk %d to other disks", from)
		switch reason {
		case MoveReplace:
			m.To, m.What = d.Replacement, fmt.Sprintf("disk %d to disk %d", from, d.Replacement)
		case MoveHeal:
			m.What = "lost " + m.What
		}
	})
}

func (l *moveList) address(v *membership.Volume) string {
	return l.w.State.Address(v.Slot)
}

// writtenShare returns the part of a volume's shards that has to be copied; 1 if that is unknown.
// It takes the fullest node, because the empty shards on a destination lower that node's share.
func (l *moveList) writtenShare(id raid.VolumeID) float64 {
	share, known := l.written[id]
	if known {
		return share
	}
	for i := range l.w.Heard {
		if x := l.w.Heard[i].Load.Volume(id); x.ShardsMiB > 0 {
			share = max(share, float64(max(x.WrittenMiB, 1))/float64(x.ShardsMiB))
		}
	}
	l.written[id] = cmp.Or(share, 1)
	return l.written[id]
}

// add counts what has yet to move. to is 0 if it has no place.
func (l *moveList) add(m *Move, v *membership.Volume, from, to raid.DiskID, mib uint64) {
	m.leftMiB += mib
	m.dataMiB += float64(mib) * l.writtenShare(v.ID())
	if s, d := l.w.State, l.w.State.Disk(from); d != nil &&
		(d.State != membership.DiskOK || s.Node(d.Node) == nil || !s.Node(d.Node).Held) {
		m.heals = true
	}
	if seen := (moveKey{m.Reason + " " + m.What, uint64(v.ID())}); l.byKey[seen] == nil {
		l.byKey[seen], m.Volumes = m, append(m.Volumes, l.address(v))
		if !slices.Contains(m.owners, v.Data.Owner) {
			m.owners = append(m.owners, v.Data.Owner)
		}
	}
	if l.ways == nil || to == 0 {
		return
	}
	k := wayKey{m, v.ID(), from, to}
	if _, ok := l.ways[k]; !ok {
		l.ways[k], m.Ways = len(m.Ways), append(m.Ways, Way{Volume: l.address(v), From: from, To: to})
	}
	m.Ways[l.ways[k]].MiB += mib
}

// migration counts the migration of volume i of the state, if it has one.
func (l *moveList) migration(i int) {
	v := l.w.State.Volumes[i]
	dests, why := v.CurrentMigration()
	if len(dests) == 0 || why == membership.MoveLayout {
		return
	}
	r := l.w.ownerReport(i)
	full := uint64(v.Data.Copied)
	if r != nil && v.Planned == nil {
		full = max(full, uint64(r.Move.Full)) // Raft hears of it every ten seconds only
	}
	waits := l.w.migrationWaits(v, dests, r)
	for _, t := range dests {
		x := &v.Data.Extents[t.Extent]
		done := min(full, uint64(x.Regions))
		from := v.SourceDisk(t)
		full -= done
		m := l.of(v, from, why)
		l.add(m, v, from, t.Disk, uint64(x.Regions)-done)
		m.addToTotal(uint64(x.Regions))
		m.runs = m.runs || waits.Cause == ""
		if waits.Cause != "" && !m.Held {
			m.waitFor(waits)
		}
	}
}

// cutover lists a migration that has copied everything, but is not final yet: its source shards
// still take space, and are needed again if a destination disk is missing.
func (l *moveList) cutover(v *membership.Volume) {
	if !v.Data.Swapped || v.Data.Recodes() { // asked lists a layout change until it is final
		return
	}
	for _, source := range v.Data.Dests { // after the cutover, Dests holds the source shards
		m := l.of(v, source.Disk, v.MovesFor)
		l.add(m, v, source.Disk, 0, 0)
		m.addToTotal(uint64(source.MiB(v.Data)))
		m.runs = true
	}
}

// addToTotal counts a migrating shard, unless the state records the size of the migration.
func (m *Move) addToTotal(mib uint64) {
	if m.Disk == 0 && m.Node == "" && m.Volume == "" && m.Reason != MoveSpread {
		m.TotalMiB += mib
	}
}

// migrationWaits says what a migration waits for, with a remedy if an operator has to act. r is the
// report of the volume's owner, nil if there is none.
func (w *View) migrationWaits(v *membership.Volume, dests []raid.DestShard, r *wire.VolumeReport) plan.Obstacle {
	for _, t := range dests {
		if row := w.State.Disk(t.Disk); row != nil && w.DiskState(row) != "ok" {
			return plan.Obstacle{Cause: fmt.Sprintf("destination disk %d %s", t.Disk, stateText(w.DiskState(row)))}
		}
	}
	for i := range w.Heard {
		if h := &w.Heard[i]; v.Planned != nil && h.Said != nil && w.NowNs-h.AtNs < NodeDownNs {
			sameVolume := func(x wire.NoSpaceReport) bool { return x.Vol == v.ID() }
			if k := slices.IndexFunc(h.Said.NoSpace, sameVolume); k >= 0 {
				return plan.Obstacle{Cause: h.Said.NoSpace[k].Why} // it may be about to delete shards that have moved
			}
		}
	}
	switch {
	case r == nil:
	case r.Suspended != "":
		return plan.Obstacle{Cause: fmt.Sprintf("volume %s is suspended", v.Name)}
	case len(r.Resync) > 0:
		return plan.Obstacle{Cause: fmt.Sprintf("disk %d is resynced first", r.Resync[0].Disk)}
	case r.Move.Unreadable > 0:
		return plan.Obstacle{
			Cause: fmt.Sprintf("%d MiB of volume %s have blocks that no disk can read (the log names them), "+
				"so their shard stays", r.Move.Unreadable, v.Name),
			Remedy: "bring missing disks back, or write these blocks again; if no host can write them, " +
				"copy the volume to a new one with clade initiator copy, and delete it"}
	}
	return plan.Obstacle{}
}

// waitFor records what the migration waits for. An obstacle with a remedy needs an operator.
func (m *Move) waitFor(o plan.Obstacle) {
	m.obstacle = o
	m.Waits = o.String()
	m.Held = o.Remedy != ""
}

// finish computes what follows from the sums.
func (l *moveList) finish(m *Move) {
	s := l.w.State
	slices.SortFunc(m.Volumes, bySlot)
	m.TotalMiB = max(m.TotalMiB, m.leftMiB)
	m.DoneMiB = m.TotalMiB - m.leftMiB
	m.LeftNs = UnderLoadNs(uint64(math.Ceil(m.dataMiB))) / int64(max(len(m.owners), 1))
	switch {
	case m.Held:
	case s.Moving.Stopped && m.leftMiB > 0 && !m.filling:
		m.waitFor(plan.Obstacle{Cause: "all migrations are paused",
			Remedy: "clade migration resume"})
	case m.runs:
		m.Waits = ""
	case m.Waits != "":
	case m.Reason == MoveSpread && !plan.MayRebalance(l.w.State):
		m.Waits = "all volumes must have all their disks first"
	case m.Reason == MoveSpread && s.Moving.RebalancedMiB == 0 && !s.Moving.Now:
		m.Waits = "rebalancing starts when no disk has been added or removed for half an hour; to start now: clade " +
			"migration resume"
	case m.Reason == MoveRetire && m.leftMiB == 0:
		m.Waits = "the node hands off its volumes and leaves the voters"
	case m.leftMiB > 0 && m.Reason != MoveLayout && slices.ContainsFunc(l.moves, func(o *Move) bool { return o.runs }):
		m.Waits = "other migrations go first"
	}
}

// Text is the line of a move in the status.
func (m *Move) Text() string {
	text := fmt.Sprintf("moving %s: %s", m.What, Part(m.DoneMiB, m.TotalMiB))
	if m.Waits != "" {
		return text + "; waiting: " + m.Waits
	}
	if m.LeftNs > 0 {
		text += ", " + About(m.LeftNs) + " left"
	}
	switch {
	case m.Reason == MoveHeal || m.heals:
		return text
	case m.Reason == MoveLayout:
		return text + "; as redundant as before"
	}
	return text + "; all volumes keep their redundancy"
}

// Part names a part of a size, in the unit of the whole: "1.2 of 3.4 TiB".
func Part(doneMiB, totalMiB uint64) string {
	switch {
	case totalMiB >= 1<<20:
		return fmt.Sprintf("%.1f of %.1f TiB", float64(doneMiB)/(1<<20), float64(totalMiB)/(1<<20))
	case totalMiB >= 10<<10:
		return fmt.Sprintf("%.1f of %.1f GiB", float64(doneMiB)/(1<<10), float64(totalMiB)/(1<<10))
	}
	return fmt.Sprintf("%d of %d MiB", doneMiB, totalMiB)
}

// About formats an estimated duration without false precision: "about 5 hours".
func About(ns int64) string { return "about " + RoughDuration(ns) }

// RoughDuration rounds a duration to one unit: "5 hours".
func RoughDuration(ns int64) string {
	seconds := uint64(max(ns/1e9, 1))
	for _, u := range []struct {
		seconds uint64
		name    string
	}{{24 * 3600, "day"}, {3600, "hour"}, {60, "minute"}} {
		if seconds >= 2*u.seconds {
			return count((seconds+u.seconds/2)/u.seconds, u.name)
		}
	}
	return count(seconds, "second")
}

// nextLayout returns the layout that an operator has asked for, if the volume does not have it yet.
func nextLayout(v *membership.Volume) string {
	switch {
	case v.WantsLayout():
		return v.Choice.Layout.Shards()
	case v.Choice.Parity > v.Data.Layout.M:
		return raid.Layout{K: v.Data.Layout.K, M: v.Choice.Parity}.Shards()
	}
	return ""
}

func mibText(mib uint64) string { return humanize.IBytes(mib << 20) }
