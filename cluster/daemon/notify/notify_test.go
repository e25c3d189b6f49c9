package notify

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/core/report"
)

func TestNotifier(t *testing.T) {
	node, disk := report.Problem{Key: "node-3", What: "node n3 is down"}, report.Problem{Key: "disk-1", What: "disk 1 is missing"}
	var n notifier
	told := ""
	at := func(seconds int, problems ...report.Problem) string {
		told = ""
		for _, x := range n.step(int64(seconds)*1e9+1, problems) {
			told += map[bool]string{false: "+", true: "-"}[x.ended] + x.Key
		}
		return told
	}
	for _, step := range []struct {
		at   int
		has  []report.Problem
		want string
	}{
		{0, nil, ""},
		{1, []report.Problem{node}, ""},
		{5, nil, ""}, // a brief restart causes no notification
		{20, []report.Problem{node}, ""},
		{29, []report.Problem{node, disk}, ""},
		{30, []report.Problem{node, disk}, "+node-3"},
		{39, []report.Problem{disk}, "+disk-1"},
		{45, []report.Problem{node, disk}, ""}, // a brief gap does not end the problem
		{50, []report.Problem{disk}, ""},
		{55, []report.Problem{disk}, "-node-3"},
		{60, nil, ""},
		{70, nil, "-disk-1"},
		{90, nil, ""},
	} {
		if got := at(step.at, step.has...); got != step.want {
			t.Errorf("at %d s: told %q, not %q", step.at, got, step.want)
		}
	}
}

// A node goes down, which degrades two volumes. One of them then loses another disk and stalls. The
// node returns, and one volume resyncs slowly.
func TestOneCauseIsReportedOnce(t *testing.T) {
	node := report.Problem{Key: "node-3", What: "node n3 is down"}
	volume := func(slot int, cause string, urgent bool) report.Problem {
		kind := map[bool]string{false: "volumes are degraded", true: "volumes are suspended"}[urgent]
		return report.Problem{Key: fmt.Sprintf("volume-%d", slot), What: fmt.Sprintf("e7.%d has a problem", slot), Kind: kind,
			Of: fmt.Sprintf("e7.%d", slot), Cause: cause, Urgent: urgent}
	}
	var n notifier
	at := int64(1) // seconds
	for _, step := range []struct {
		until int64 // the problems persist until this second
		has   []report.Problem
		want  string
	}{
		{9, []report.Problem{node, volume(1, "node-3", false), volume(2, "node-3", false)}, ""},
		{30, []report.Problem{node, volume(1, "node-3", false), volume(2, "node-3", false)}, "+node n3 is down; so 2 volumes are degraded: e7.1, e7.2 "},
		{60, []report.Problem{node, volume(1, "node-3", false), volume(2, "node-3", false), volume(4, "node-3", false)}, ""},
		{90, []report.Problem{node, volume(1, "node-3", false), volume(2, "node-3", true)}, "+e7.2 has a problem "},
		{120, []report.Problem{volume(1, "", false)}, "-node n3 is down; so 2 volumes are degraded: e7.1, e7.2 -e7.2 has a problem +e7.1 has a problem "},
		{150, nil, "-e7.1 has a problem "},
		{200, nil, ""},
	} {
		told := ""
		for ; at < step.until; at++ {
			for _, x := range n.step(at*1e9, step.has) {
				told += map[bool]string{false: "+", true: "-"}[x.ended] + x.What + " "
			}
		}
		if told != step.want {
			t.Errorf("until %d s: told %q, not %q", step.until, told, step.want)
		}
	}
}

func TestWhichNodeNotifies(t *testing.T) {
	nodes := []report.NodeStatus{{ID: 1, State: "down"}, {ID: 2, State: "up"}, {ID: 3, State: "up"}}
	mixed := []report.NodeStatus{{ID: 1, State: "up", NoAlerts: true}, nodes[1], nodes[2]}
	for _, x := range []struct {
		s    report.Status
		want bool
	}{
		{report.Status{Self: 3, Leader: 3, Nodes: nodes}, true},
		{report.Status{Self: 2, Leader: 3, Nodes: nodes}, false},
		{report.Status{Self: 2, Nodes: nodes}, true},
		{report.Status{Self: 3, Nodes: nodes}, false},
		{report.Status{Self: 1, Nodes: nodes}, true}, // cut off from the others
		{report.Status{Self: 2, Leader: 1, Nodes: mixed}, true},
		{report.Status{Self: 3, Leader: 1, Nodes: mixed}, false},
		{report.Status{Self: 2, Nodes: mixed}, true},
	} {
		if speaks(&x.s) != x.want {
			t.Errorf("node %d, leader %d: speaks %t", x.s.Self, x.s.Leader, !x.want)
		}
	}
}

// The shell must not interpret text that users have entered.
func TestNotifyRunsTheCommand(t *testing.T) {
	out := filepath.Join(t.TempDir(), "out")
	o := &Operator{Log: slog.New(slog.DiscardHandler), Command: `printf '%s|%s|%s' "$CLADE_EVENT" "$CLADE_PROBLEM" "$CLADE_DO" > "` + out + `"`}
	const what = "node $(exit 1); \"n3\" is `down`"
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	o.run(ctx, "lab", 1, &notification{Problem: report.Problem{Key: "node-3", What: what, Do: "clade status"}, ended: true})
	if raw, err := os.ReadFile(out); err != nil || string(raw) != "end|"+what+"|clade status" {
		t.Errorf("%v: %s", err, strings.TrimSpace(string(raw)))
	}
}
