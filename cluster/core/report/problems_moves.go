package report

import (
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
)

// MoveWatch adds the moves to a status. Unlike Judge it remembers: the plan, which takes long to
// make, and how fast each move has been. The zero value is ready.
type MoveWatch struct {
	memo   plan.Cache
	speeds map[string]*speed // by Move.What

	rebuilds rebuildWatch
	losses   lossWatch
}

// speed is how much a move had done at two times, the first of which is half a minute to a minute
// ago.
type speed struct{ from, mid fillRateMark }

// speedLeastNs is the least time over which a speed is reported: migrations begin with a pause.
const speedLeastNs = 2e9

// Add completes what Judge has made of a view. Call it about once a second, also while no operator
// looks.
func (t *MoveWatch) Add(w *View, out *Status) {
	s := w.State
	out.Moves, out.Moving = []Move{}, Moving{
		Stopped: s.Moving.Stopped, Fast: s.Moving.Fast, Spread: s.Moving.Rebalance, Priority: s.Moving.Priority,
		Held: s.Moving.Held,
	}
	if out.Capacity != nil {
		t.rebuilds.add(s, w.NowNs, out.Capacity, out.Classes)
	}
	if s.Former(w.Self) {
		return
	}
	opt := plan.CurrentOptions(w.State)
	opt.Rebalance = !s.Moving.Declined
	schedule := t.memo.Plan(s, opt)
	if !s.Moving.Rebalances() {
		schedule = out.wouldRebalance(schedule)
	}
	out.Moves = listMoves(w, schedule, false)
	t.measure(w.NowNs, out.Moves)
	if !s.SiteOff() {
		w.moveProblems(out)
		t.losses.notices(out, s, w.NowNs, rebuildDelayNs(w.heard(w.Leader)), w.brieflyDown)
	}
}

// measure replaces the estimates of running migrations with ones based on their measured speed.
func (t *MoveWatch) measure(nowNs int64, moves []Move) {
	speeds := map[string]*speed{}
	for i := range moves {
		m := &moves[i]
		x, now := t.speeds[m.What], fillRateMark{nowNs, int(m.DoneMiB)}
		if x == nil || m.Waits != "" || now.copied < x.mid.copied {
			x = &speed{now, now}
		}
		speeds[m.What] = x
		if nowNs-x.mid.atNs >= fillRateNs {
			x.from, x.mid = x.mid, now
		}
		if took := nowNs - x.from.atNs; took >= speedLeastNs && now.copied > x.from.copied {
			m.MiBPerSecond = float64(int64(now.copied-x.from.copied)*1e10/took) / 10
			nsPerMiB := float64(took) / float64(now.copied-x.from.copied)
			// Unwritten space may lie ahead, so the time for all written data is an upper bound.
			allDataMiB := float64(m.TotalMiB) * m.dataMiB / float64(max(m.leftMiB, 1))
			m.LeftNs = int64(min(float64(m.leftMiB)*nsPerMiB, allDataMiB*max(nsPerMiB, float64(UnderLoadNs(1)))))
		}
	}
	t.speeds = speeds
}

// wouldRebalance tells an operator who has not decided yet what rebalancing would do, and returns
// the plan without rebalancing.
func (s *Status) wouldRebalance(schedule *plan.Schedule) *plan.Schedule {
	i := slices.IndexFunc(schedule.Moves, func(m plan.Step) bool { return m.Why == membership.MoveRebalance })
	if i < 0 {
		return schedule
	}
	mib := uint64(0)
	for _, m := range schedule.Moves[i:] {
		mib += m.MiB
	}
	held := ""
	if s.Moving.Held {
		held = ", but has been suspended since a class or a rack changed"
	}
	s.inform("spread", "to see which volumes would move: clade rebalance on --dry-run; to leave them where they "+
		"are: clade rebalance off",
		"some disks are much fuller than others: rebalancing would move %s to the emptier ones%s",
		mibText(mib), held)
	return &plan.Schedule{Moves: schedule.Moves[:i], Blocked: schedule.Blocked, Deferred: schedule.Deferred}
}

// moveProblems reports moves that need an operator, and disks and nodes that are no longer needed.
func (w *View) moveProblems(out *Status) {
	s, problems := w.State, len(out.Problems)
	for i := range out.Moves {
		if m := &out.Moves[i]; m.Held && !s.Moving.Stopped {
			out.add(fmt.Sprintf("move-%s-%d-%s%s", m.Reason, m.Disk, m.Node, m.Volume), m.obstacle.Remedy+m.undoHint(),
				"moving %s is blocked: %s", m.What, m.obstacle.Cause)
		}
	}
	heals := slices.ContainsFunc(out.Moves, func(m Move) bool { return m.Reason == MoveHeal || m.heals })
	switch {
	case s.Moving.Stopped && heals:
		out.add("moves-stopped", "clade migration resume",
			"all migrations are paused, so the shards of a lost disk are not rebuilt, and volumes stay degraded")
	case s.Moving.Stopped:
		out.choice("moves-stopped", "clade migration resume", "all migrations are paused: no disk is evacuated, and "+
			"the shards of a lost one would not be rebuilt on others")
	}
	w.emptyDisks(out)
	w.rebuildNotices(out)
	if len(out.Problems) > problems {
		out.judge()
	}
}

// undoHint extends the advice with the command that ends a move.
func (m *Move) undoHint() string {
	switch m.Reason {
	case MoveReplace, MoveEmpty:
		return fmt.Sprintf("; to keep the disk: clade disk evacuate %d --undo", m.Disk)
	case MoveRetire:
		if m.leftMiB == 0 { // an empty node may be leaving permanently
			return ""
		}
		return "; to keep the node: " + refusal.Command("node", "retire", m.Node, "--undo")
	case MoveVolume, MoveParity, MoveLayout:
		return "; to leave it where it is: " + refusal.Command("volume", "migrate", m.Volume, "--undo")
	}
	return ""
}

// emptyDisks names what can be pulled out.
func (w *View) emptyDisks(out *Status) {
	s := w.State
	for i := range out.Disks {
		d := &out.Disks[i]
		row := s.Disk(d.ID)
		vacating := row.Evacuating || row.Rebuilding
		if !vacating || row.Removes || row.OrphanedMiB > 0 || w.used(d.ID) {
			continue
		}
		if k := slices.IndexFunc(out.Problems, func(p Problem) bool { return p.Key == DiskKey(d.ID) }); k >= 0 {
			out.Problems[k].Do = fmt.Sprintf("its shards have moved to other disks, so it is not needed: "+
				"clade disk remove %d", d.ID)
		} else if row.Evacuating {
			out.inform(fmt.Sprintf("empty-%d", d.ID),
				fmt.Sprintf("first: clade disk remove %d. To use it again: clade disk evacuate %d --undo", d.ID, d.ID),
				"disk %d (%s on %s%s) is empty and can be pulled out", d.ID, d.Label, d.NodeName, d.serialText())
		}
	}
	for _, g := range s.Moving.Gone {
		path := membership.LabelText(g.Label)
		reused := slices.ContainsFunc(out.Disks, func(d DiskStatus) bool {
			return d.NodeName == g.Node && d.Label == path
		})
		switch {
		case g.Shared && s.NodeNamed(g.Node) == nil:
			do := "if it was an additional node there: " +
				refusal.Shell("systemctl", "disable", "--now", "clade@"+g.Node) + "; the first node has the unit clade"
			out.inform("retired-"+g.Node, do,
				"node %s has retired, and can be stopped, but its machine has other nodes", g.Node)
		case g.Disk == 0 && s.NodeNamed(g.Node) == nil:
			out.inform("retired-"+g.Node, "on that machine: systemctl disable --now clade; "+
				"before it leaves the site, erase its disks, and its data directory, which holds the cluster's keys",
				"node %s has retired, and can be switched off", g.Node)
		case g.Disk != 0 && !reused && s.NodeNamed(g.Node) != nil:
			out.inform(fmt.Sprintf("empty-%d", g.Disk), "",
				"disk %d (%s on %s) is empty and can be pulled out: another one has replaced it",
				g.Disk, path, g.Node)
		}
	}
}

// rebuildNotices say when the cluster could not rebuild automatically, although it has more disks
// than its layouts need.
func (w *View) rebuildNotices(out *Status) {
	s, widest := w.State, 0
	for _, v := range s.Volumes {
		if v.Data.Layout.M > 0 {
			widest = max(widest, v.Data.Layout.Width())
		}
	}
	var largest *DiskStatus
	free, working := uint64(0), 0
	for i := range out.Disks {
		if d := &out.Disks[i]; d.State == "ok" && !d.Emptying {
			free, working = free+d.FreeMiB, working+1
			if largest == nil || d.CapacityMiB > largest.CapacityMiB {
				largest = d
			}
		}
	}
	hasExtraDisks := widest > 0 && working == len(out.Disks) && working > widest
	if hasExtraDisks && s.Moving.Rebalance && free-largest.FreeMiB < largest.UsedMiB {
		out.choice("heal-room", "add a disk, or keep an empty one available for clade disk replace",
			"there is too little free space to rebuild disk %d if it fails: it holds %s, the other disks have %s free",
			largest.ID, mibText(largest.UsedMiB), mibText(free-largest.FreeMiB))
	}
}

// replaceText says how a disk that still works is taken out of service.
func (s *Status) replaceText(d *DiskStatus) string {
	if d.Emptying {
		return "wait until it is empty (clade migration list)"
	}
	return fmt.Sprintf("clade disk replace %d PATH on node %s, or let the other disks take its data: clade disk "+
		"evacuate %d", d.ID, d.NodeName, d.ID)
}
