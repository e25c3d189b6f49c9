package report

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// Rebuild says whether the cluster could restore full redundancy on its other disks after the
// failure of any one disk that works now.
type Rebuild struct {
	Possible bool     `json:"possible"`
	Reason   string   `json:"reason,omitempty"`  // why not, for the first such disk
	Volumes  []string `json:"volumes,omitempty"` // addresses of the volumes that could not be rebuilt
	Further  bool     `json:"further,omitempty"` // disks are lost already; this is about one more failure

	// Unprotected says that Reason is a lack of redundancy, so spare capacity would not help.
	Unprotected bool `json:"unprotected,omitempty"`
	// Borrows says that every rebuild would succeed, but some only on disks of another class.
	Borrows bool `json:"borrows,omitempty"`
	// Pending says that there is no verdict yet, because not all disks have been examined.
	Pending bool `json:"pending,omitempty"`

	obstacle  plan.Obstacle // the parts of Reason, if the rebuild is blocked
	borrowers []string      // addresses of the volumes that would be rebuilt in another class
}

// Summary returns the verdict in a few words.
func (r *Rebuild) Summary() string {
	switch {
	case r.Possible:
		return r.Subject() + " could be rebuilt"
	case r.Pending:
		return r.Text()
	case r.Unprotected:
		return r.Subject() + " could not be rebuilt: see clade df"
	case r.Borrows:
		return "no spare capacity: see clade df"
	}
	return r.Subject() + " is rebuilt only once it is replaced"
}

// Text returns the verdict as a sentence without a period.
func (r *Rebuild) Text() string {
	if r.Possible {
		return r.Subject() + " could be rebuilt on the other disks"
	}
	if r.Pending {
		return "still checking whether " + r.Subject() + " could be rebuilt"
	}
	if r.Unprotected {
		return r.Subject() + " could not be rebuilt: " + r.Reason
	}
	if r.Borrows {
		return "no spare capacity: " + r.Reason
	}
	return r.Summary() + ", because there is no spare capacity (" + r.Reason + ")"
}

// Subject names what the verdict is about.
func (r *Rebuild) Subject() string {
	if r.Further {
		return "another failed disk"
	}
	return "a failed disk"
}

// rebuildWatch asks the planner what would happen if each disk failed. A plan takes long in a large
// cluster, so the answers are kept, and each call renews only as many as planBudget allows.
type rebuildWatch struct {
	byDisk map[raid.DiskID]rebuildTrial
	next   int   // index of the disk to try first
	restNs int64 // no trial is repeated before this time
}

type rebuildTrial struct {
	applied uint64 // of the state that was tried
	Rebuild
}

// planBudget is the number of extents that one call may plan over, summed over its trials.
const planBudget = 20_000

// planRestNs is the pause after a call that has used half of its budget. Without it, a burst of
// commands would have each status repeat the trials.
const planRestNs = 1e9

// trialCost returns how much of planBudget one trial uses.
func trialCost(s *membership.State) int {
	cost := 1
	for _, v := range s.Volumes {
		cost += len(v.Data.Extents) + len(v.Data.Members)
	}
	return cost
}

// add gives the cluster and each class its verdict.
func (t *rebuildWatch) add(s *membership.State, nowNs int64, c *Capacity, classes ClassCapacities) {
	t.renew(s, nowNs)
	c.Rebuild = t.verdict(s, "")
	for i := range classes {
		classes[i].Rebuild = t.verdict(s, classes[i].Class)
	}
}

func (t *rebuildWatch) renew(s *membership.State, nowNs int64) {
	cost := trialCost(s)
	lost := lostDisks(s)
	if t.byDisk == nil {
		t.byDisk = map[raid.DiskID]rebuildTrial{}
	}
	spent := 0
	for n := 0; n < len(s.Disks) && spent < planBudget; n++ {
		t.next = (t.next + 1) % len(s.Disks)
		d := s.Disks[t.next].ID
		if was, ok := t.byDisk[d]; !ok || (was.applied != s.Applied && nowNs >= t.restNs && !lost.Has(d)) {
			t.byDisk[d], spent = rebuildTrial{s.Applied, tryRebuild(s, lost.With(d), raid.DiskSet{d})}, spent+cost
		}
	}
	if spent >= planBudget/2 {
		t.restNs = nowNs + planRestNs
	}
}

// verdict sums up the trials of all disks, or those of one class. A class has spare capacity only
// if it needs no other class (P6).
func (t *rebuildWatch) verdict(s *membership.State, class membership.DiskClass) Rebuild {
	lost := lostDisks(s)
	pending := false
	holdsData := func(d raid.DiskID) bool { return s.UsedMiB(d) > 0 }
	out, seen := Rebuild{Possible: true, Further: slices.ContainsFunc(lost, holdsData)}, map[string]bool{}
	for i := range s.Disks {
		trial, ok := t.byDisk[s.Disks[i].ID]
		if (class != "" && s.Disks[i].Class != class) || lost.Has(s.Disks[i].ID) {
			continue
		}
		if class != "" && trial.Possible && len(trial.borrowers) > 0 {
			trial.Possible, trial.Volumes = false, trial.borrowers
			trial.Borrows = true
			trial.Reason = fmt.Sprintf("if disk %d failed, %s would be rebuilt on disks of another class",
				s.Disks[i].ID, trial.borrowers[0])
		}
		pending = pending || !ok
		if !ok || trial.Possible {
			continue
		}
		if out.Possible || (out.Borrows && !trial.Borrows) {
			out.Possible, out.Reason, out.Unprotected = false, trial.Reason, trial.Unprotected
			if trial.obstacle.Lacks == plan.LacksHardware {
				out.Reason = trial.obstacle.Cause // the remedy is for an actual failure
			}
			out.Borrows = trial.Borrows
		}
		for _, address := range trial.Volumes {
			if !seen[address] {
				seen[address], out.Volumes = true, append(out.Volumes, address)
			}
		}
	}
	if out.Possible && pending {
		out.Possible, out.Pending = false, true
	}
	return out
}

// tryRebuild plans the rebuild of all lost disks, and judges the outcome for those in subject.
func tryRebuild(s *membership.State, lost, subject raid.DiskSet) Rebuild {
	out := Rebuild{Possible: true}
	left := s.Working().Minus(lost)
	var stuck map[raid.VolumeID]plan.Obstacle
	var borrows map[raid.VolumeID]bool
	for _, v := range s.Volumes {
		if !slices.ContainsFunc(subject, v.Uses) {
			continue
		}
		unprotected := v.Data.Layout.M == 0 || !v.Data.EveryExtentKeeps(v.Whole().And(left))
		if !unprotected && stuck == nil { // planning is slow, and often needless while a node is down
			stuck, borrows = planRebuild(s, lost, subject)
		}
		why, blocked := stuck[v.ID()]
		if !unprotected && !blocked {
			if borrows[v.ID()] {
				out.borrowers = append(out.borrowers, s.Address(v.Slot))
			}
			continue
		}
		out.Volumes = append(out.Volumes, s.Address(v.Slot))
		if !out.Possible {
			continue
		}
		if unprotected {
			why = whyUnprotected(s, v)
		}
		out.Possible, out.Reason, out.Unprotected = false, why.String(), unprotected
		out.obstacle = why
	}
	return out
}

// planRebuild returns the volumes whose shards on the disks in subject have no destination, and
// those that would borrow disks of another class.
func planRebuild(s *membership.State, lost, subject raid.DiskSet) (
	stuck map[raid.VolumeID]plan.Obstacle, borrows map[raid.VolumeID]bool) {
	schedule := plan.Migrations(s, plan.Options{Lost: lost})
	borrows = map[raid.VolumeID]bool{}
	for _, m := range schedule.Moves {
		if subject.Has(m.From) && s.Volume(m.Vol).Choice.Suits(s.Disk(m.To)) < membership.Suitable {
			borrows[m.Vol] = true
		}
	}
	stuck = map[raid.VolumeID]plan.Obstacle{}
	for _, x := range slices.Backward(schedule.Blocked) {
		if subject.Has(x.Disk) {
			stuck[x.Vol] = x.Why // the first reason remains
		}
	}
	return stuck, borrows
}

func whyUnprotected(s *membership.State, v *membership.Volume) plan.Obstacle {
	lack := "would have too few disks left to rebuild from"
	if v.Data.Layout.M == 0 {
		lack = "has no redundancy"
	}
	return plan.Obstacle{Cause: fmt.Sprintf("%s (%s) %s", s.Address(v.Slot), v.Data.Layout.Shards(), lack)}
}

// lostDisks returns the disks that the leader will rebuild unless they return: those that have
// failed, and those of nodes that went down without being drained.
func lostDisks(s *membership.State) (out raid.DiskSet) {
	for i := range s.Disks {
		d := &s.Disks[i]
		n := s.Node(d.Node)
		down := n != nil && !n.Held && (!n.Draining || n.Retires)
		if d.State == membership.DiskFailed || (d.State == membership.DiskOK && down) {
			out = append(out, d.ID)
		}
	}
	return out
}

// tolerates returns how many more disks of a volume may fail, whichever they are, if in are the
// disks that work and are in sync. It is negative if some extent cannot be read now.
func tolerates(d *raid.Volume, in raid.DiskSet) int {
	if len(in) == len(d.Members) {
		return d.Layout.M
	}
	has := in.Table()
	least := d.Layout.Width()
	for i := range d.Extents {
		n := 0
		for _, p := range d.Extents[i].Shards {
			if has.Has(p.Disk) {
				n++
			}
		}
		least = min(least, n)
	}
	return least - d.Layout.K
}
