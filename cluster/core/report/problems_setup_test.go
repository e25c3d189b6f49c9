package report

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
)

func TestStatusNamesWhatSetupHasLeftUndone(t *testing.T) {
	w := hearAll(movingCluster())
	w.State.Nodes[1].LostDuties = membership.DutyAlerts | membership.DutyHTTPS
	w.Heard[1].Said.Duties = membership.DutyHTTPS
	w.Heard[0].Said.Duties = membership.DutyAlerts
	for _, h := range w.Heard[1:3] {
		h.Said.Notices = []wire.Notice{{Key: "k", What: "a flaw"}}
	}
	w.State.Credentials.JoinSecrets = membership.Fingerprints{1}
	s := Judge(w)
	for _, want := range []string{"directory: notify set", "n2 and n3: a flaw", "revoked the join secret"} {
		if strings.Count(fmt.Sprint(s.Notices), want) != 1 {
			t.Errorf("want %q once: %v", want, s.Notices)
		}
	}
	if !strings.Contains(keys(s.Alerts()), "duties") || s.Nodes[0].NoAlerts || !s.Nodes[1].NoAlerts {
		t.Errorf("alerts %s, nodes %+v", keys(s.Alerts()), s.Nodes)
	}
	w.State.Credentials.Invites = []membership.Invite{{Reusable: true}}
	if strings.Contains(keys(Judge(w).Notices), "join-secret") {
		t.Error("an operator's revocation is reported")
	}
}

func TestStatusDuringAReplacement(t *testing.T) {
	w := movingCluster()
	w.State.Nodes = w.State.Nodes[:2]
	w.State.Nodes[0].SANPaths = 1
	w.State.Nodes[1] = membership.Node{ID: 2, Name: "n2.replaced2", Successor: 3}
	w.State.Volumes, w.State.Disks, w.Volumes = nil, nil, nil
	if got := keys(Judge(hearAll(w)).Problems); strings.Contains(got, "no-failover") {
		t.Error("the placeholder is to be configured:", got)
	}
	var successor Status
	w.leaderProblems(&successor)
	if got := fmt.Sprint(successor.Problems); !strings.Contains(got, "has not received the cluster metadata") {
		t.Error(got)
	}
}
