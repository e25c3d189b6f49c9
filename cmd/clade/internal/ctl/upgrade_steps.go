package ctl

import (
	"fmt"
	"slices"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// upgradeSteps has the changes of docs/changelog.md that 'clade upgrade finish' puts into effect.
// Each function says what the operator may have to do, or returns "" if the cluster is unaffected.
var upgradeSteps = []struct {
	with membership.Capability
	step func(upgrading) string
}{
	{membership.CapShared, closedByDefaultStep},
	{membership.CapShared, sharingStep},
	{membership.CapAutoStrict, strictStep},
	{membership.CapSnapshotRules, whenFullStep},
	{membership.CapKeepsSnapshots, deletionStep},
}

// upgrading is a cluster before 'clade upgrade finish'.
type upgrading struct {
	*report.Status

	chosen membership.Choices
}

// stepsFor returns the upgrade steps that concern a cluster.
func stepsFor(s upgrading) []string {
	steps := []string{}
	for _, x := range upgradeSteps {
		if step := x.step(s); step != "" && !x.with.At(s.FeatureLevel) {
			steps = append(steps, step)
		}
	}
	return steps
}

// volumeNames returns the names of the volumes that match.
func volumeNames(s upgrading, matches func(*report.VolumeStatus) bool) (names []string) {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Trash == nil && matches(v) {
			names = append(names, v.Name)
		}
	}
	return names
}

func closedByDefaultStep(s upgrading) string {
	if s.DefaultAccess == report.AccessNobody || s.chosen.Open || !s.HasSAN() {
		return ""
	}
	return "New volumes will admit no host until one is attached. Existing volumes keep their access. " +
		"Add --attach HOST to scripts that create volumes, or afterwards run: clade volume default-access open"
}

func sharingStep(s upgrading) string {
	single := volumeNames(s, func(v *report.VolumeStatus) bool { return len(v.Attached) == 1 })
	if len(single) == 0 {
		return ""
	}
	return fmt.Sprintf("Attaching a second host will need --shared, or a detach of the first. That concerns %s. "+
		"If you use the CSI driver or fence_clade, upgrade them first.", membership.ShortList(single))
}

func strictStep(s upgrading) string {
	var virtual []string
	for i := range s.Nodes {
		// A node of the previous release does not report what it runs on.
		if n := &s.Nodes[i]; !n.Physical && n.MaxFeature >= int(membership.CapAutoStrict) && n.State == "up" {
			virtual = append(virtual, n.Name)
		}
	}
	volumes := volumeNames(s, func(v *report.VolumeStatus) bool {
		return !v.Strict && !slices.Contains(s.chosen.NotStrictVolumes, v.ID)
	})
	if !s.DefaultStrict && !s.chosen.NotStrict {
		volumes = append([]string{"new volumes"}, volumes...)
	}
	if len(virtual) == 0 || len(volumes) == 0 {
		return ""
	}
	return fmt.Sprintf("These nodes may be virtual machines: %s. So these volumes become strict, and their I/O "+
		"pauses as in a handoff: %s. To undo that afterwards: clade volume strict VOLUME off, "+
		"clade volume default-strict off", membership.ShortList(virtual), membership.ShortList(volumes))
}

func whenFullStep(s upgrading) string {
	names := volumeNames(s, func(v *report.VolumeStatus) bool {
		return v.Space != nil && !v.Space.Schedule.Off()
	})
	for _, g := range s.Groups {
		if g.Schedule.Hourly+g.Schedule.Daily+g.Schedule.Weekly > 0 {
			names = append(names, "group "+g.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("When space runs out, writes wait, and the scheduled snapshots of %s are kept. To have them "+
		"deleted instead, afterwards give their schedules --when-full delete.", membership.ShortList(names))
}

func deletionStep(s upgrading) string {
	names := volumeNames(s, func(v *report.VolumeStatus) bool { return v.Space != nil && v.Space.Snapshots > 0 })
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("The API will delete a volume with manual snapshots only with delete_snapshots=true, and the "+
		"CSI driver will keep it. These volumes have snapshots: %s.", membership.ShortList(names))
}

// physicalNodes returns the nodes that report no hypervisor.
func physicalNodes(s *report.Status) (ids []raid.NodeID) {
	for i := range s.Nodes {
		if s.Nodes[i].Physical {
			ids = append(ids, s.Nodes[i].ID)
		}
	}
	return ids
}
