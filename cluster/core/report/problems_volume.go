package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/cluster/refusal"
	"clade/raid"
)

// volumeProblems reports the volumes that are not served, or that could not lose as many disks as
// their layout allows.
func (w *View) volumeProblems(out *Status) {
	var wentBack []*VolumeStatus
	for i := range out.Volumes {
		if w.State.Volumes[i].Resting() {
			continue // restProblems reports it
		}
		if v := &out.Volumes[i]; v.WentBack != nil {
			wentBack = append(wentBack, v)
		} else {
			out.volumeProblem(v)
		}
		out.scrubProblem(&out.Volumes[i])
		out.awaitedProblem(&out.Volumes[i])
	}
	out.wentBackProblems(wentBack)
}

// afterPowerCut is for disks that report damage, which may have lost their write caches.
const afterPowerCut = `If the power has failed, see "After a power cut" in operate/recovery.md`

func (s *Status) volumeProblem(v *VolumeStatus) {
	key := volumeKey(v.ID)
	if len(v.Behind) > 0 {
		s.differentTimes(key, v)
		return
	}
	switch v.Health {
	case "lost":
		do := v.DeleteCommand() +
			"; then create it again, and restore its data from a backup"
		if s.mayForce(v) {
			do = fmt.Sprintf("to continue with what is left: %s. Otherwise: %s", v.forceCommand(), do)
		}
		s.add(key, do,
			"volume %s (%s) has LOST its data together with %s", v.Address, v.Name,
			v.GivenUp.Text()).urgent().stage(1).among("volumes have LOST their data", v.Address)
	case "down":
		downProblem(s, v)
	case "suspended":
		do := "bring that disk back; hosts can then use the volume again"
		force := s.forceHint(v)
		if strings.HasSuffix(v.Suspended, raid.ReportsDamage) { // an image from before its first write looks blank
			do = "bring back the volume's missing disks, if any. If the damaged disk was restored from an image, " +
				"put the current one back, then restart " + v.OwnerName + ". " + afterPowerCut
			force = "neither is possible, to continue with what is left: clade disk detach DISK, then " +
				refusal.Command("volume", "force", v.Address)
		}
		if f := v.Forcing; f != nil && f.Resyncing {
			do = "nothing: it accepts writes again when enough disks have been resynced"
			force = ""
			if f.Empty > 0 {
				do = fmt.Sprintf("disks that it still needs: %d. Bring lost ones back, "+
					"or replace them with empty disks: clade disk replace", f.Empty)
			}
		}
		if v.Halted {
			do = violationAdvice(v.OwnerName) +
				`. If the volume stops again, copy its data: see "invariant violated" in operate/troubleshooting.md`
		}
		s.add(key, do, "volume %s (%s) is suspended: %s", v.Address, v.Name, v.Suspended).OrIf(force).
			urgent().among("volumes are suspended ("+v.Suspended+")", v.Address)
	case "degraded":
		const automatic = "nothing: it resyncs automatically"
		do := automatic
		if len(v.Resync) == 0 && !s.allUsable(v.Stale) {
			// A stale disk that works, such as one that replaced a lost one, will be filled soon.
			do = "bring back the disk or its node; the resync then starts automatically"
		}
		if d := s.overcommitted(v.Stale); d != nil {
			do = fmt.Sprintf("disk %d lacks %d MiB for its shards, so free space on it: "+
				"delete or migrate a volume that uses it", d.ID, d.UsedMiB-d.CapacityMiB)
		}
		if d := s.orphanHolder(v.ID, v.Stale); d != 0 {
			do = orphanHolderText(d)
		}
		var patienceNs int64
		if do == automatic { // as after every restart
			patienceNs = hourNs
		}
		kind := "volumes are degraded, with no redundancy left"
		if v.Tolerates > 0 {
			kind = "volumes are degraded, and tolerate only " + count(uint64(v.Tolerates), "more disk failure")
		}
		s.add(key, do, "%s%s", degradedText(v), progress(v.Resync)).after(patienceNs).among(kind, v.Address).
			stage(Rank(max(9-v.Tolerates, 0))).Briefly("volume " + v.Title() + " " + redundancyLeft(v))
	}
}

// downProblem reports a volume that is not served, with the advice for its most specific cause.
func downProblem(s *Status, v *VolumeStatus) {
	key := volumeKey(v.ID)
	if v.Unreached {
		s.add(key, "let the machines of all nodes receive and send under other MACs than their own. "+
			"In virtual machines that is a setting of the hypervisor's port: "+
			"see \"Nodes in virtual machines\" in start/planning.md",
			"no host can reach volume %s (%s): other frames arrive, but no node receives those sent to its MACs",
			v.Address, v.Name).urgent().among("volumes cannot be reached by any host", v.Address)
		return
	}
	do, fallback := downAdvice(s, v)
	s.add(key, do, "volume %s (%s) is not served", v.Address, v.Name).OrIf(fallback, s.forceHint(v)).
		urgent().among("volumes are not served", v.Address)
}

// downAdvice tries the most specific causes first. fallback is for Problem.OrIf.
func downAdvice(s *Status, v *VolumeStatus) (do, fallback string) {
	if d := s.orphanHolder(v.ID, slices.Concat(v.InSync, v.Stale)); d != 0 {
		return orphanHolderText(d), ""
	}
	allUp := !slices.ContainsFunc(s.Nodes, func(x NodeStatus) bool { return x.State != "up" })
	away := slices.DeleteFunc(slices.Clone(v.InSync), func(d raid.DiskID) bool {
		return !slices.ContainsFunc(s.Disks, func(x DiskStatus) bool { return x.ID == d && x.State == "detached" })
	})
	if len(away) > 0 && allUp {
		fallback = fmt.Sprintf("the disks are lost, so is its data: %s, then create it "+
			"again, and restore its data from a backup", v.DeleteCommand())
		if s.mayForce(v) {
			fallback = "the disks are lost permanently, to continue with what is left: " + v.forceCommand()
		}
		return fmt.Sprintf("these are detached: %s. To attach each again, on the machine that has it now: "+
			"clade disk attach DISK", away.Text()), fallback
	}
	if lost := s.lostOf(v.InSync); allUp && len(lost) > 0 {
		return fmt.Sprintf("bring back %s: this list also says what is wrong with each. "+
			"Hosts can then use the volume again", lost.Text()), ""
	}
	if s.Leader != 0 && v.PossibleOwners == nil && !slices.ContainsFunc(s.Nodes,
		func(x NodeStatus) bool { return x.State == "up" && len(x.Paths) > 0 }) {
		return "no running node has a SAN interface: name one in san of a node's config.toml, and restart that node", ""
	}
	switch f := v.Forcing; {
	case allUp && v.Suspended != "": // disks from before a migration report only that they are damaged
		do = "see the other problems. The volume waits for this reason: " + v.Suspended
		fallback = "disks were restored from images, " + undoRestore + ". " + afterPowerCut
	case allUp:
		do = "all nodes are up, so a failover should end this in a moment; if not, see the other problems"
	case s.Leader != 0 && f != nil && f.Needless && !f.Unsure:
		do = "a failover should end this in a moment; if not, start the nodes that are down, and see the other problems"
	default:
		do = "start the nodes that are down. Hosts can then use it again automatically"
	}
	if f := v.Forcing; allUp && f != nil && f.Unsure && f.Needless {
		fallback = "the nodes log \"newer writes may be on disk N\", that disk was damaged after clade recover. " +
			"To continue without those writes: clade disk detach N, then " + v.forceCommand() +
			", then clade disk attach N"
	}
	return do, fallback
}

func degradedText(v *VolumeStatus) string {
	usable := "hosts can use it, but"
	if v.Trash != nil {
		usable = "it is in the trash, and"
	} else if v.Origin != nil && v.Origin.Unavailable != "" {
		usable = "reads of inherited blocks may wait or fail, and"
	}
	return fmt.Sprintf("volume %s (%s) is degraded: %s it %s until %s in sync again",
		v.Address, v.Name, usable, redundancyLeft(v), areText(v.Stale))
}

func redundancyLeft(v *VolumeStatus) string {
	if v.Tolerates == 0 {
		return "has no redundancy left"
	}
	return "tolerates only " + count(uint64(v.Tolerates), "more disk failure")
}

// areText begins a statement about disks: "disk 3 is", "disks 3 and 4 are".
func areText(disks raid.DiskSet) string {
	if len(disks) == 1 {
		return disks.Text() + " is"
	}
	return disks.Text() + " are"
}

// lostOf returns those of some disks that their nodes cannot use.
func (s *Status) lostOf(disks raid.DiskSet) raid.DiskSet {
	return slices.DeleteFunc(slices.Clone(disks), func(d raid.DiskID) bool {
		return !slices.ContainsFunc(s.Disks,
			func(x DiskStatus) bool { return x.ID == d && (x.State == "missing" || x.State == "failed") })
	})
}

// HasLostData reports whether a scrub or a salvage has found unreadable blocks.
func (v *VolumeStatus) HasLostData() bool { return v.Scrub.Lost > 0 || v.lostMapBytes() > 0 }

// HasLostAllData reports whether the volume's whole block map is lost, including its snapshots and
// its replication state. While a disk is absent, that disk may still hold the map's head.
func (v *VolumeStatus) HasLostAllData() bool {
	return v.Space != nil && v.Space.upkeep.headless && v.Space.LostBytes >= v.SizeBytes && len(v.Stale) == 0 &&
		v.Awaited == nil
}

// LostRows returns the extent of that loss. Data whose location is lost is rounded up to rows.
func (v *VolumeStatus) LostRows() uint64 {
	return v.Scrub.Lost + (v.lostMapBytes()+v.rowBytes()-1)/v.rowBytes()
}

// lostMapBytes returns the data whose location a salvage has lost.
func (v *VolumeStatus) lostMapBytes() uint64 {
	if v.Space == nil {
		return 0
	}
	return v.Space.LostBytes
}

// scrubProblem reports damage that scrubbing or a salvage found and could not repair.
func (s *Status) scrubProblem(v *VolumeStatus) {
	if v.HasLostData() && !v.IsReplica() { // see replicaScrubProblem
		where, more, otherwise := "the log names the blocks", "", ""
		if v.Space != nil && v.Scrub.Lost > 0 {
			more = "; more is lost if that includes a part of its block map"
		}
		if v.Space != nil { // the log has offsets in the allocated space, which hosts cannot use
			where = "to find it, read the whole volume on a host; snapshots may have lost it too; " +
				"if writing it fails too, the block map is damaged and more is lost: restore to a new volume"
			otherwise = "the whole volume can be read and this remains, only snapshots or unused blocks are " +
				"affected. To replace the volume by a sound copy: " +
				refusal.Command("volume", "clone", v.Address, "NAME", "--flatten")
		}
		s.add(fmt.Sprintf("volume-%d-lost", v.ID), "restore that data from a backup ("+where+"), then: "+
			refusal.Command("volume", "scrub", v.Address),
			"volume %s has lost up to %s of data: reading them fails until they are written again%s", v.Title(),
			humanize.IBytes(v.LostRows()*v.rowBytes()), more).OrIf(otherwise)
	}
	if v.Space != nil && v.Space.LostSnapshots {
		s.add(fmt.Sprintf("volume-%d-lost-snapshots", v.ID),
			"see which are left with "+refusal.Command("snapshot", "list", v.Address)+
				", then acknowledge the loss: "+refusal.Command("volume", "scrub", v.Address),
			"volume %s has lost snapshots: a power cut tore a part of its snapshot table", v.Title())
	}
}

// progress says how far the resyncs of a volume's disks have come.
func progress(r []raid.ResyncStatus) string {
	text := ""
	r = slices.Clone(r) // the report is shared: sort a copy
	slices.SortFunc(r, func(a, b raid.ResyncStatus) int { return cmp.Compare(a.Disk, b.Disk) })
	for _, x := range r {
		text += fmt.Sprintf("; disk %d: %s", x.Disk, x.Text())
	}
	return text
}

// overcommitted returns one of the disks to which more is allocated than it holds, or nil. That can
// happen if a recovery combines the volumes of two histories.
func (s *Status) overcommitted(disks []raid.DiskID) *DiskStatus {
	for i := range s.Disks {
		if d := &s.Disks[i]; d.State == "ok" && d.UsedMiB > d.CapacityMiB && slices.Contains(disks, d.ID) {
			return d
		}
	}
	return nil
}
