package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// diskProblems reports missing disks. Each is named by the path that it has now.
func (w *View) diskProblems(out *Status) {
	var cut []*DiskStatus
	for i := range out.Disks {
		d := &out.Disks[i]
		x := w.Note(w.State.Disk(d.ID))
		if x != nil && x.Path != "" {
			d.Label = x.Path
		}
		unused := !slices.ContainsFunc(w.State.Volumes, func(v *membership.Volume) bool { return v.Uses(d.ID) })
		if d.Opening {
			w.openingProblem(out, d)
			continue
		}
		w.diskProblem(out, d, x, unused)
		out.badBlocks(d)
		d.smartProblem(out)
		out.stallProblem(d, x)
		out.flushNotice(d, x)
		out.enlarged(d, x)
		w.spareProblem(out, d)
		if (d.State == "missing" || d.State == "failed") && (x == nil || x.Err == "" || x.Cut) {
			cut = append(cut, d)
		}
		if x != nil && len(x.Unknown) > 0 {
			d.Keeps = x.Unknown
			out.notice(fmt.Sprintf("unknown-%d", d.ID), fmt.Sprintf("to delete this data: clade disk forget %d; to "+
				"read it first: clade disk detach %d, then clade recover with that disk alone, on a machine that "+
				"cannot reach the cluster; until then also keep a metadata backup elsewhere: clade state export "+
				"FILE, on a node with another disk", d.ID, d.ID),
				"disk %d (%s) holds data of %s that the cluster lost track of in clade recover, so the disk takes "+
					"no metadata backups", d.ID, d.location(), out.KeptText(x.Unknown))
		}
	}
	w.sharedProblems(out, cut)
}

const (
	// probeNs is how long a node that has started may take to identify its disks.
	probeNs = int64(5e9)
	// startingNs is how long after its start a node with unopened disks counts as starting.
	startingNs = int64(120e9)
)

// opening reports whether a disk that is not open is about to be.
func (w *View) opening(d *membership.Disk) bool {
	note := w.Note(d)
	if note != nil && (note.Opening || note.Err != "") {
		return note.Opening
	}
	return w.startedWithin(d.Node, probeNs)
}

func (w *View) startedWithin(node raid.NodeID, ns int64) bool {
	h := w.heard(node)
	if h == nil {
		return node == w.Self
	}
	return w.NowNs-h.TermNs < ns
}

func (w *View) openingProblem(out *Status, d *DiskStatus) {
	what := fmt.Sprintf("disk %d (%s) is being opened", d.ID, d.location())
	if w.startedWithin(d.Node, startingNs) {
		what = fmt.Sprintf("node %s is starting, and has not opened disk %d (%s) yet", d.NodeName, d.ID, d.Label)
	}
	replayed := 0
	if note := w.Note(w.State.Disk(d.ID)); note != nil && note.Replayed > 0 {
		replayed = note.Replayed
		what += fmt.Sprintf(": journal replay is at %d %%", replayed)
	}
	out.add(DiskKey(d.ID), "nothing: volumes use the disk as soon as it is open", "%s", what).after(passingNs).
		among("disks are being opened", fmt.Sprint(d.ID)).replayed = replayed
}

// slowestReplay returns the progress to show for problems that share a line, if they have any.
func slowestReplay(all []Problem) string {
	var percents []int
	for _, p := range all {
		if p.replayed > 0 {
			percents = append(percents, p.replayed)
		}
	}
	if len(percents) == 0 {
		return ""
	}
	return fmt.Sprintf("; the slowest journal replay is at %d %%", slices.Min(percents))
}

// sharedProblems reports nodes that have lost several disks: disks rarely fail together without a
// common cause.
func (w *View) sharedProblems(s *Status, cut []*DiskStatus) {
	for i := range s.Nodes {
		x := &s.Nodes[i]
		elsewhere := func(d *DiskStatus) bool { return d.Node != x.ID }
		gone := slices.DeleteFunc(slices.Clone(cut), elsewhere)
		all := 0
		for k := range s.Disks {
			if s.Disks[k].Node == x.ID {
				all++
			}
		}
		if len(gone) < 2 {
			continue
		}
		key := nodeKey(x) + "-disks"
		for _, d := range gone {
			for k := range s.Problems {
				if p := &s.Problems[k]; p.Key == DiskKey(d.ID) {
					p.among("disks cannot be used", fmt.Sprintf("%d (%s%s)", d.ID, d.Label, d.serialText())).Cause = key
				}
			}
		}
		ifLost := "replace each with an empty disk: clade disk replace DISK PATH"
		if slices.ContainsFunc(gone, w.hasLocalSpare) {
			ifLost = "rebuild each onto the remaining disks: clade disk evacuate DISK"
		} else if !slices.ContainsFunc(gone, func(d *DiskStatus) bool { return d.UsedMiB > 0 }) {
			ifLost = "remove each: clade disk remove DISK"
		}
		s.add(key, "check what they share on that machine: controller, cables, power (journalctl -k). "+
			"They are used again as soon as they answer",
			"%d of the %d disks of node %s cannot be used, so something that they share may have failed", len(gone),
			all, x.Name).OrIf("some are lost, " + ifLost)
	}
}

// KeptText names volumes of which a disk holds data that the cluster lost track of in clade
// recover. Only those that still exist have a name.
func (s *Status) KeptText(vols []raid.VolumeID) string {
	var parts []string
	unknown := 0
	for _, id := range vols {
		if i := slices.IndexFunc(s.Volumes, func(v VolumeStatus) bool { return v.ID == id }); i >= 0 {
			parts = append(parts, "another version of volume "+s.Volumes[i].Name)
		} else {
			unknown++
		}
	}
	switch {
	case unknown == 1:
		parts = append(parts, "1 volume")
	case unknown > 1:
		parts = append(parts, fmt.Sprintf("%d volumes", unknown))
	}
	return strings.Join(parts, " and of ")
}

// orphanHolder returns one of the given disks that the volume cannot use because the disk holds
// another version of it, which the cluster lost track of in clade recover; 0: there is none.
func (s *Status) orphanHolder(v raid.VolumeID, disks []raid.DiskID) raid.DiskID {
	for i := range s.Disks {
		if d := &s.Disks[i]; slices.Contains(disks, d.ID) && slices.Contains(d.Keeps, v) {
			return d.ID
		}
	}
	return 0
}

// diskProblem reports what is wrong with a disk. x is the note of its node, nil if there is none.
func (w *View) diskProblem(s *Status, d *DiskStatus, x *wire.DiskNote, unused bool) {
	leftOut := x != nil && x.LeftOut && x.Err == "" && d.State != "detached"
	if x != nil && x.OthersUs > 0 && (d.State == "ok" || leftOut) {
		s.slowProblem(DiskKey(d.ID), d, x)
		return
	}
	var do, why string
	switch {
	case (d.State == "missing" || d.State == "failed") && x != nil && x.Err != "":
		do, why = x.Do, ": "+x.Err
		if d.Node != s.Self { // its commands are for the machine that has the disk
			do = "on node " + d.NodeName + ": " + do
		}
	case d.State == "missing", d.State == "failed":
		do = fmt.Sprintf("connect it again; if it is in another machine now, or has another name, run there: "+
			"clade disk attach %d PATH; if it is lost, %s", d.ID, w.lossAdvice(d, unused))
	case d.State == "detached" && unused:
		do = fmt.Sprintf("to use it again, on the machine that has it now: clade disk attach %d; if it is "+
			"gone permanently: clade disk remove %d", d.ID, d.ID)
	case d.State == "detached":
		do = fmt.Sprintf("to use it again, on the machine that has it now: clade disk attach %d; "+
			"to replace it with an empty disk: clade disk replace %d PATH", d.ID, d.ID)
	default:
		return
	}
	p := s.add(DiskKey(d.ID), do, "disk %d (%s) %s%s", d.ID, d.location(), stateText(d.State), why).
		stage(stageUnusable).Briefly(fmt.Sprintf("disk %d (%s) %s", d.ID, d.Place(), stateText(d.State)))
	if unused {
		p.risking("no volume has data on it")
	}
}

// hasLocalSpare reports whether a spare on the same node can take a lost disk's data, as after
// 'join --replace' with a blank disk. 'disk replace' would refuse the spare: it needs a new device.
func (w *View) hasLocalSpare(d *DiskStatus) bool {
	s := w.State
	fits := func(id raid.DiskID) bool { return id != d.ID && s.CheckSpare(s.Disk(id), s.Disk(d.ID)) == nil }
	return d.UsedMiB > 0 && slices.ContainsFunc(s.DisksOf(d.Node), fits)
}

func (w *View) lossAdvice(d *DiskStatus, unused bool) string {
	switch {
	case unused:
		return "remove it: " + refusal.Command("disk", "remove", d.ID)
	case w.hasLocalSpare(d):
		return "rebuild it onto the remaining disks: " + refusal.Command("disk", "evacuate", d.ID)
	}
	return "replace it with an empty disk: " + refusal.Command("disk", "replace", d.ID, "PATH")
}

// enlarged reports a device that has grown since it was formatted.
func (s *Status) enlarged(d *DiskStatus, x *wire.DiskNote) {
	if x == nil || x.Space == nil || x.Space.UnusedMiB == 0 || d.State != "ok" || d.Emptying {
		return
	}
	replace := func(disk any, path string, flags ...any) string {
		return refusal.Command(append([]any{"disk", "replace", disk, path, "--node", d.NodeName}, flags...)...)
	}
	do := "format it again. To keep full redundancy, migrate its data to a temporary device: " +
		replace(d.ID, "PATH") + ", and when that has finished, back: " + replace("NEW-DISK", d.Label, "--force")
	if len(d.NeededBy) == 0 { // otherwise volumes would stop, and could not be rebuilt
		do += ". Or rebuild it from parity, with less redundancy meanwhile: " +
			refusal.Command("disk", "detach", d.ID) + ", then " + replace(d.ID, d.Label, "--force")
	}
	s.inform(DiskKey(d.ID)+"-enlarged", do, "disk %d (%s) was enlarged by %s, but a formatted disk cannot grow",
		d.ID, d.location(), humanize.IBytes(x.Space.UnusedMiB<<20))
}

// stateText puts the state of a disk that cannot be used into a sentence.
func stateText(state string) string {
	if state == "failed" {
		return "has failed"
	}
	return "is " + state
}

// Place says where a disk is or was. Its node may have left the cluster since.
func (d *DiskStatus) Place() string {
	if d.NodeName == "" {
		return d.Label + " of a node that has left"
	}
	return d.Label + " on node " + d.NodeName
}

func (d *DiskStatus) location() string { return d.Place() + d.serialText() }

// allUsable reports whether all of disks can be used.
func (s *Status) allUsable(disks []raid.DiskID) bool {
	return !slices.ContainsFunc(disks, func(id raid.DiskID) bool {
		i, ok := slices.BinarySearchFunc(s.Disks, id,
			func(d DiskStatus, id raid.DiskID) int { return cmp.Compare(d.ID, id) })
		return !ok || s.Disks[i].State != "ok"
	})
}

// orphanHolderText says how a volume can use such a disk again.
func orphanHolderText(d raid.DiskID) string {
	return fmt.Sprintf("disk %d holds another version of the volume, which the cluster lost track of in "+
		"clade recover; to delete that version and use the disk again: clade disk forget %d", d, d)
}

// WellTimes bounds the write latency, as a multiple of other disks', at which a slow disk counts as
// healthy again.
const WellTimes = 3

func (s *Status) slowProblem(key string, d *DiskStatus, x *wire.DiskNote) {
	if x.NowUs > 0 && x.NowUs < WellTimes*x.OthersUs {
		say := s.inform
		if s.isStale(d.ID) {
			say = s.add
		}
		say(key, "nothing: volumes with spare redundancy use it again when it has been fast for a while",
			"disk %d (%s) was slow, and is as fast as the others again", d.ID, d.location())
		return
	}
	what := fmt.Sprintf("disk %d (%s) is slow: a write takes %s, but %s on other disks",
		d.ID, d.location(), micros(x.NowUs), micros(x.OthersUs))
	exchange := "to replace it: " + s.replaceText(d)
	if x.LeftOut {
		s.add(key, "volumes use it again when it keeps up with the others; "+exchange, "%s. Volumes do not use it now",
			what).stage(stageSlow)
		return
	}
	s.add(key, "check the disk (smartctl -a shows its errors); "+exchange,
		"%s. Volumes that need it to tolerate another failure still wait for it, unless it stalls their writes",
		what).stage(stageSlow)
}

func micros(us uint32) string {
	if us < 10_000 {
		return fmt.Sprintf("%.2f ms", float64(us)/1000)
	}
	return fmt.Sprintf("%d ms", us/1000)
}

// spareProblem says why no spare disk takes the place of a lost one, which would happen
// automatically otherwise.
func (w *View) spareProblem(out *Status, d *DiskStatus) {
	spare, why := plan.UnfitSpare(w.State, d.ID)
	if spare == 0 || plan.AwaitsRack(w.State, w.State.Disk(d.ID)) {
		return
	}
	out.inform(fmt.Sprintf("spare-%d", d.ID),
		fmt.Sprintf("replace it with an empty disk, on a node that has no other shards of these volumes: "+
			"clade disk replace %d PATH", d.ID),
		"the spare disk %d cannot replace disk %d (%s): %v", spare, d.ID, d.location(), why)
}
