package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
)

// withoutSAN has a volume on n1 that is attached to the host web. Each of the four nodes has a
// letter: c if the host is connected to it, l if it only listens, and - if it does not.
func withoutSAN(nodes string) *View {
	w := settled()
	w.State.Hosts = membership.Hosts{{Name: "web", NVMe: membership.NVMeLogin{NQN: "nqn.web"}}}
	w.State.Volumes[0].Access = membership.Access{Restricted: true,
		Hosts: membership.Hosts{{Name: "web", NVMeIndex: 1}}}
	for i, kind := range nodes {
		w.State.Nodes[i].SANPaths = 0
		w.Heard[i].Said.Paths = nil
		if kind != '-' {
			w.State.Nodes[i].NVMe = membership.Listeners(fmt.Sprintf("10.0.1.%d:4420", i+1))
		}
		if kind == 'c' {
			w.Heard[i].Said.Sync.Controllers = wire.Controllers{1: {"web"}}
		}
	}
	return w
}

func TestMissingPathsAndListeners(t *testing.T) {
	for nodes, want := range map[string]string{
		"cccc": "healthy",
		"llll": "healthy",
		"cc--": "healthy nvme-missing-listener",
		"ccl-": "healthy nvme-missing-listener host-web-missing-path",
		"c---": "degraded nvme-one-listener",
		"clll": "degraded host-web-single-path",
		"lccc": "degraded host-web-no-owner-path",
		"-ccc": "degraded volume-1-transport nvme-missing-listener",
		"----": "degraded nvme-no-listener",
	} {
		s := Judge(withoutSAN(nodes))
		got := s.Health
		usual := Judge(settled()).Notices
		for _, p := range slices.Concat(s.Problems, s.Notices) {
			if !slices.Contains(usual, p) {
				got += " " + p.Key
				t.Logf("%s: %s", p.What, p.Do)
			}
		}
		if paths := s.Volumes[0].NVMe[0].Paths; got != want || len(paths) != strings.Count(nodes, "c") {
			t.Errorf("%s: %q with the paths %v, want %q", nodes, got, paths, want)
		}
	}
}

func TestAClusterThatCannotFailOverIsDegradedBeforeAHostIsAttached(t *testing.T) {
	for nodes, want := range map[string]string{"l---": "degraded", "ll--": "healthy"} {
		w := withoutSAN(nodes)
		w.State.Volumes[0].Access = membership.Access{}
		if s := Judge(w); s.Health != want {
			t.Errorf("%s: %s, want %s: %v", nodes, s.Health, want, s.Problems)
		}
	}
}

func TestOnlyALastingLackOfPathsDegrades(t *testing.T) {
	due := PathDeadlines{}
	for _, step := range []struct {
		second      int64
		nodes, want string
		restarted   bool
	}{
		{1, "lcll", "healthy", false},
		{2, "cccc", "healthy", false},
		{10, "clll", "healthy", false},
		{14, "lcll", "healthy", false},
		{15, "clll", "degraded", false},
		{16, "cccc", "healthy", false},
		{17, "clll", "degraded", true},
		{18, "clll", "degraded", false},
	} {
		w := withoutSAN(step.nodes)
		w.NowNs += step.second * 1e9
		for i := range w.Heard {
			w.Heard[i].AtNs = w.NowNs
		}
		if step.restarted {
			w.Heard[1].TermNs = w.NowNs
		}
		s, next := JudgeAfter(w, due)
		if s.Health != step.want || (step.nodes == "clll" && s.Nodes[0].Stop.May) {
			t.Errorf("%+v: %+v; stop: %+v", step, s.Problems, s.Nodes[0].Stop)
		}
		due = next
	}
}

func TestTwoNodesAdvertiseOneAddress(t *testing.T) {
	w := withoutSAN("llll")
	w.State.Nodes[2].NVMe = w.State.Nodes[0].NVMe
	if problems := Judge(w).Problems; len(problems) != 1 || !strings.Contains(problems[0].What, "n1 and n3") {
		t.Errorf("%+v", problems)
	}
}

func TestADeadNodeExplainsASinglePath(t *testing.T) {
	w := withoutSAN("c--c")
	w.Heard[3].AtNs = 0
	if problems := Judge(w).Problems; Roots(problems)["host-web-single-path"] != "node-4" {
		t.Errorf("%+v", problems)
	}
}

func TestOnlyReachedNodesProtectAVolume(t *testing.T) {
	for nodes, want := range map[string]string{
		"----": "",
		"llll": "",
		"cllc": "",
		"clll": "do not stop n1 before the hosts of e7.1 have a path to another node",
		"c---": "stopping n1 also stops",
	} {
		w := withoutSAN(nodes)
		s := &LocalStatus{Status: Judge(w), Voters: w.State.Voters.Cur}
		stop, tolerated := s.Nodes[0].Stop, ProtectionOf(s, &s.Volumes[0]).Domains
		if stop.May != (want == "") || !strings.HasPrefix(stop.Warning, want) || stop.May != (tolerated == 1) {
			t.Errorf("%s: %+v; %d nodes may fail", nodes, stop, tolerated)
		}
		if w.standing(s.Status).stopping(1, 4).May && strings.Contains(nodes, "c") {
			t.Errorf("%s: a rack with all of the host's paths may stop", nodes)
		}
	}
}

func TestADeadSANDoesNotCondemnAnNVMeVolume(t *testing.T) {
	w := withoutSAN("cccc")
	for i := range w.Heard {
		w.State.Nodes[i].SANPaths = 1
		w.Heard[i].Said.Paths = []wire.PathReport{{}}
	}
	w.Volumes[0].Owned = &wire.VolumeReport{Unreached: true}
	if s := Judge(w); s.Volumes[0].Health != "healthy" || !s.Nodes[0].Stop.May {
		t.Errorf("the volume is %s; stop: %+v", s.Volumes[0].Health, s.Nodes[0].Stop)
	}
}
