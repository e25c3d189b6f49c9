package report

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// stallsToReplace is the number of stalls in a day from which a disk should be replaced.
const stallsToReplace = 5

// isStale reports whether some volume has to resync a disk.
func (s *Status) isStale(d raid.DiskID) bool {
	return slices.ContainsFunc(s.Volumes, func(v VolumeStatus) bool { return slices.Contains(v.Stale, d) })
}

// stallProblem counts a disk's stalls. While volumes wait for the last one to end, it is their
// cause. Events have only the first text, so that says when to replace the disk.
func (s *Status) stallProblem(d *DiskStatus, x *wire.DiskNote) {
	if x == nil || x.Stalls == 0 || d.State != "ok" {
		return
	}
	what := fmt.Sprintf("disk %d (%s) has had %s within 24 hours", d.ID, d.location(), count(uint64(x.Stalls), "stall"))
	if x.Stalls >= stallsToReplace {
		what += ", and should be replaced"
		s.notice(DiskKey(d.ID)+"-stalls", s.replaceText(d), "%s", what)
	} else {
		what += fmt.Sprintf("; replace it if it reaches %d", stallsToReplace)
	}
	const check = "check the disk and its cable: smartctl -a, journalctl -k"
	switch {
	case x.Stalled && x.OthersUs == 0 && s.isStale(d.ID): // slowProblem reports a lasting stall
		s.add(DiskKey(d.ID), "volumes take it back once it has been fast for 5 to 10 s; "+check,
			"%s. Volumes have dropped it because of the last stall", what).stage(stageSlow)
	case x.Stalls < stallsToReplace:
		s.inform(DiskKey(d.ID)+"-stalled", check, "%s", what)
	}
}

// The texts about unfit hardware that commands print too.
const (
	IgnoresFlushesText = "probably ignores flushes, so a power cut may lose writes on it"
	FlushAdvice        = `test it with a power cut: see "Test a new site" in start/test-site.md`
	SlowLinkAdvice     = "unless that is intended, check its cable and its switch port (ethtool shows the speed)"
)

// platterWriteUs is less than a hard disk needs on average to reach any sector: half a rotation
// takes 2 ms at 15,000 rpm.
const platterWriteUs = 1000

// flushNotice reports a disk that seems to acknowledge writes which are only in a volatile cache.
func (s *Status) flushNotice(d *DiskStatus, x *wire.DiskNote) {
	if x == nil || d.State != "ok" {
		return
	}
	doubt := x.FlushDoubt
	rotates := d.DetectedClass == membership.ClassHDD && !d.ClassGuessed
	if doubt == "" && rotates && x.NowUs > 0 && x.NowUs < platterWriteUs {
		doubt = "a durable write takes only " + micros(x.NowUs) + ", which is too fast for a hard disk " +
			"without a protected cache"
	}
	if doubt != "" { // only a guess, which nobody could dismiss, so it sends no alert
		s.inform(DiskKey(d.ID)+"-flushes", FlushAdvice, "disk %d (%s) %s: %s", d.ID, d.location(),
			IgnoresFlushesText, doubt)
	}
}

// flapsToAlert is the number of a link's failures from which it is more than a replugged cable.
const flapsToAlert = 3

// linkHoldNotices reports the nodes that the leader keeps volumes from, because a SAN link failed.
func (w *View) linkHoldNotices(out *Status) {
	leader := w.heard(w.Leader)
	if leader == nil || len(out.Nodes) == 1 {
		return
	}
	holds := matching(leader.Said.LinkHolds, func(hold plan.LinkHold) bool {
		x := out.Node(hold.Node)
		return x != nil && x.State == "up" && hold.LeftNs > 0
	})
	for _, hold := range holds {
		x := out.Node(hold.Node)
		do := "check its cable, its network card and its switch port. To move a volume there earlier: " +
			refusal.Command("handoff", "VOLUME", x.Name)
		if len(holds) > 1 {
			do = "check the switch first, as links of several nodes have failed; then the cables and network " +
				"cards. To move a volume earlier: " + refusal.Command("handoff", "VOLUME", "NODE")
		}
		say, failed := out.inform, "has failed"
		if hold.Failures > 1 {
			failed = fmt.Sprintf("is flapping: it has failed %d times", hold.Failures)
		}
		if hold.Failures >= flapsToAlert {
			say = out.notice
		}
		left := waitText(hold.LeftNs)
		say(nodeKey(x)+"-link-hold", do, "a SAN link of node %s %s. The node gets no volumes back, except in a "+
			"failover, until the link has worked for another %s", x.Name, failed, left).
			risking("it gets no volumes meanwhile").
			among("nodes get no volumes back yet, except in a failover, because their SAN links have failed",
				fmt.Sprintf("%s (%s, %s left)", x.Name, count(uint64(hold.Failures), "failure"), left)).Flapping = true
	}
}

// waitText rounds a time up to seconds or minutes.
func waitText(ns int64) string {
	seconds := (ns + 1e9 - 1) / 1e9
	if seconds <= 120 {
		return fmt.Sprintf("%d s", seconds)
	}
	return fmt.Sprintf("%d min", (seconds+59)/60)
}

// linkSpeedNotices reports links that have negotiated a lower speed than those of other nodes.
func (w *View) linkSpeedNotices(out *Status) {
	var nodes []*NodeStatus
	var speeds []wire.LinkSpeeds
	var fastest wire.LinkSpeeds
	for i := range out.Nodes {
		x := &out.Nodes[i]
		if h := w.heard(x.ID); h != nil && x.State == "up" && !x.Witness {
			nodes = append(nodes, x)
			speeds = append(speeds, h.Said.LinkSpeeds())
			fastest = fastest.Max(h.Said.LinkSpeeds())
		}
	}
	for network, most := range fastest {
		for i, x := range nodes {
			mbit := speeds[i].At(network)
			if mbit == 0 || mbit == most {
				continue
			}
			faster := matching(speeds, func(s wire.LinkSpeeds) bool { return s.At(network) > mbit })
			say := out.choice // as while a cluster gets faster machines one by one
			if 2*len(faster) >= len(nodes) {
				say = out.notice
			}
			slow := fmt.Sprintf("to %s than others: %s instead of %s", wire.NetworkText(network),
				wire.SpeedText(mbit), wire.SpeedText(most))
			say(fmt.Sprintf("%s-speed-%d", nodeKey(x), network), SlowLinkAdvice, "node %s has a slower link %s",
				x.Name, slow).among("nodes have slower links "+slow, x.Name)
		}
	}
}
