package ctl

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
)

func TestUpgradeFinishSaysWhatTheNewestLevelEnables(t *testing.T) {
	if len(finishBrings[membership.MaxFeatureLevel]) == 0 {
		t.Errorf("finishBrings lacks level %d", membership.MaxFeatureLevel)
	}
}

// A starting node has not reported its release yet, so it must not be listed as running the
// previous one.
func TestUpgradeStatusOfABootingNode(t *testing.T) {
	const former = membership.MaxFeatureLevel - 1
	s := &report.LocalStatus{Status: &report.Status{Self: 1, Name: "prod", FeatureLevel: former, Nodes: []report.NodeStatus{
		{ID: 1, Name: "n1", State: "up", Release: "2.0", MaxFeature: membership.MaxFeatureLevel},
		{ID: 2, Name: "n2", State: "up", MaxFeature: former},
		{ID: 3, Name: "n3", State: "down", MaxFeature: former},
		{ID: 4, Name: "n4", State: "booting", MaxFeature: former},
	}}}
	u, err := upgradeOf(s)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	u.print(&out, s)
	lines := strings.Split(out.String(), "\n")
	for node, release := range map[string]string{"n1": "2.0", "n2": "previous", "n3": "no answer yet",
		"n4": "no answer yet"} {
		if !slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, node+" ") && strings.Contains(l, release) }) {
			t.Errorf("%s is not shown with %q:\n%s", node, release, out.String())
		}
	}
	if m := strings.Join(u.Missing, "\n"); len(u.Missing) != 3 || !strings.Contains(m, "Upgrade node n2: install the new release there") ||
		strings.Contains(m, "Upgrade node n3: install") {
		t.Errorf("before finish:\n%s", m)
	}
	lists := func(level int) bool { return strings.Contains(out.String(), finishBrings[level][0]) }
	if lists(former) || !lists(former+1) {
		t.Errorf("the output lists the features of the wrong level:\n%s", out.String())
	}
}

func TestUpgradeShowsOnlyTheStepsThatConcernTheCluster(t *testing.T) {
	for want, edit := range map[string]func(*report.Status){
		"":                    func(*report.Status) {},
		"default-access open": func(s *report.Status) { s.DefaultAccess = report.AccessOpen },
		"--shared":            func(s *report.Status) { s.Volumes[0].Attached = []string{"web"} },
		"delete_snapshots":    func(s *report.Status) { s.Volumes[0].Space.Snapshots = 1 },
		"--when-full":         func(s *report.Status) { s.Volumes[0].Space.Schedule.Daily = 1 },
		"strict VOLUME off":   func(s *report.Status) { s.Nodes[0].Physical = false },
	} {
		s := &report.Status{FeatureLevel: int(membership.CapShared) - 1, DefaultAccess: report.AccessNobody,
			Nodes: []report.NodeStatus{{ID: 1, State: "up", MaxFeature: membership.MaxFeatureLevel, Physical: true}},
			Volumes: []report.VolumeStatus{{Name: "db", Attached: []string{"db1", "db2"},
				Space: &report.VolumeSpace{}}}}
		edit(s)
		stepsFor := func(s *report.Status) []string { return stepsFor(upgrading{Status: s}) }
		if steps := stepsFor(s); len(steps) != min(1, len(want)) || !strings.Contains(strings.Join(steps, ""), want) {
			t.Errorf("the steps are %q, want one about %q", steps, want)
		}
		if s.FeatureLevel++; len(stepsFor(s)) > 0 {
			t.Errorf("a finished upgrade has the steps %q", stepsFor(s))
		}
	}
}
