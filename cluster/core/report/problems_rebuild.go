package report

import (
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// lossWatch follows the lost disks, to tell when their rebuild starts and what it will leave out.
type lossWatch struct {
	leader  raid.NodeID           // a new leader starts its countdown from the beginning
	sinceNs map[raid.DiskID]int64 // since when each disk has been lost under that leader

	outcome rebuildTrial
	subject raid.DiskSet // the disks that outcome is about
	rebuilt int          // the number of their volumes that can be rebuilt
	restNs  int64        // see planRestNs
}

// step notes the lost disks, and returns those that hold data and whose rebuild has not started.
func (t *lossWatch) step(s *membership.State, leader raid.NodeID, nowNs int64) (waiting raid.DiskSet) {
	since := map[raid.DiskID]int64{}
	for _, id := range lostDisks(s) {
		if plan.AwaitsRack(s, s.Disk(id)) {
			continue // the rack's problem says so
		}
		ns, known := t.sinceNs[id]
		if !known || leader != t.leader {
			ns = nowNs
		}
		since[id] = ns
		if d := s.Disk(id); !d.Rebuilding && !d.Leaving(s) && s.UsedMiB(id) > 0 {
			waiting = append(waiting, id)
		}
	}
	t.leader, t.sinceNs = leader, since
	return waiting
}

// renew plans the rebuild of the waiting disks. A failover changes the state with every takeover,
// so a large cluster pauses between two plans for the same disks.
func (t *lossWatch) renew(s *membership.State, waiting raid.DiskSet, nowNs int64) {
	if slices.Equal(waiting, t.subject) && (t.outcome.applied == s.Applied || nowNs < t.restNs) {
		return
	}
	t.subject = waiting
	t.outcome = rebuildTrial{s.Applied, tryRebuild(s, lostDisks(s), waiting)}
	affected := 0
	for _, v := range s.Volumes {
		if slices.ContainsFunc(waiting, v.Uses) {
			affected++
		}
	}
	t.rebuilt = affected - len(t.outcome.Volumes)
	if trialCost(s) >= planBudget/2 {
		t.restNs = nowNs + planRestNs
	}
}

// notices says what becomes of the data on lost disks. delayNs is the leader's setting "spare".
func (t *lossWatch) notices(out *Status, s *membership.State, nowNs, delayNs int64,
	brieflyDown func(*NodeStatus) bool) {
	waiting := t.step(s, out.Leader, nowNs)
	if len(waiting) == 0 || out.Leader == 0 {
		return
	}
	t.renew(s, waiting, nowNs)
	first := waiting[0]
	// While their nodes may only be rebooting, starting those is the one remedy.
	needsAdvice := slices.ContainsFunc(waiting, func(id raid.DiskID) bool {
		x := out.downNodeOf(s, id)
		return x == nil || !brieflyDown(x)
	})
	if !t.outcome.Possible {
		what := listVolumes(t.outcome.Volumes, namesByAddress(out.Volumes)) + " cannot be rebuilt on the other disks"
		do := ""
		if needsAdvice {
			what += "; " + t.outcome.Reason
			do = out.blockedRebuildAdvice(s, waiting)
		}
		out.inform("rebuild-blocked", do, "%s", what)
	}
	if t.rebuilt == 0 || s.Moving.Stopped {
		return
	}
	do := "to start the rebuild now: " + refusal.Command("disk", "evacuate", first)
	if len(waiting) > 1 {
		do += ", and likewise for the other disks"
	}
	if !needsAdvice {
		do = ""
	}
	what := fmt.Sprintf("the rebuild of %s (%s)", waiting.Text(), count(uint64(t.rebuilt), "volume"))
	leftNs := delayNs - (nowNs - t.sinceNs[first])
	switch {
	case delayNs == 0:
		out.inform("rebuild", do, "%s does not start automatically, because spare is off in config.toml", what)
	case len(plan.TooManyLost(s)) > 0 && !hasSpare(out, s, first):
		out.inform("unhealed", do, "%s does not start automatically, because more than a quarter of all disks "+
			"are lost", what)
	case leftNs <= 0:
		out.inform("rebuild", do, "%s is about to start", what)
	default:
		out.inform("rebuild", do, "%s starts automatically in %s, unless the disk is back by then", what, About(leftNs))
	}
}

// hasSpare reports whether an unused disk can take the place of a lost one.
func hasSpare(out *Status, s *membership.State, lost raid.DiskID) bool {
	unused := func(d DiskStatus) bool { return d.State == "ok" && !d.Emptying && d.UsedMiB == 0 }
	unfit, _ := plan.UnfitSpare(s, lost)
	return unfit == 0 && slices.ContainsFunc(out.Disks, unused)
}

// rebuildDelayNs returns how long the leader waits for a lost disk; 0: forever.
func rebuildDelayNs(leader *Heard) int64 {
	if leader == nil || leader.Said.Settings == nil {
		return plan.DefaultSpareNs
	}
	return leader.Said.Settings.Spare
}
