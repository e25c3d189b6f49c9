package page

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/integration/need"
)

// program is the path of the clade binary. It is built only if Chromium is installed.
var program string

func TestMain(m *testing.M) {
	os.Exit(func() int {
		if _, err := exec.LookPath("chromium"); err != nil {
			return m.Run()
		}
		var err error
		if program, err = need.BuildClade(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}())
}

// TestWebUI runs all browser tests in one Chromium, which takes longer to start than most of them.
func TestWebUI(t *testing.T) {
	b := openBrowser(t)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *browser)
	}{
		{"fits", testFits}, {"urgent first", testUrgentFirst}, {"one sample", testOneSampleIsSeen},
		{"search and sort", testSearchAndSort}, {"progress", testProgress}, {"snapshots", testSnapshots},
		{"clones", testClones}, {"stale", testStaleLooksStale}, {"sizes", testSizes}, {"defragment", testDefragment},
		{"lagging", testLaggingNode},
		{"text stays text", testTypedTextStaysText}, {"replication states", testReplicationStates},
		{"thousands of volumes", testThousandsOfVolumes}, {"cluster", testCluster}, {"replication", testReplication},
		{"backups", testBackups}, {"nvme", testNVMe},
		{"untouched dialogs", testUntouchedDialogs}, {"confirmations", testConfirmations}, {"selection", testSelection},
		{"history", testHistory}, {"remedies", testRemedies}, {"sign in", testSignIn},
	} {
		t.Run(test.name, func(t *testing.T) {
			b.newTab(t)
			b.resize(t, 1280, "light")
			test.run(t, b)
		})
	}
}

// askStatus returns what `clade status --json` prints. node is the option that names the node.
func askStatus(node string) (*report.LocalStatus, error) {
	out, err := exec.Command(program, "status", "--json", node).Output()
	var exit *exec.ExitError
	if err != nil && (!errors.As(err, &exit) || len(out) == 0) { // an unhealthy cluster also fails
		return nil, fmt.Errorf("clade status: %w", err)
	}
	s := &report.LocalStatus{}
	return s, json.Unmarshal(out, s)
}

// entry is a problem or a notice in the web UI.
type entry struct {
	Kind, Key, What, Do string
	Since               int64  // ms
	Age                 string // as displayed: "for 12s"
	Command             string // the part of Do that has a button to copy it
	Effects             string // a line each
}

// view is the status that the web UI displays.
type view struct {
	Health  string
	Entries []entry
	Down    []string // nodes
}

const readView = `(() => {
	const every = (selector, f) => [...document.querySelectorAll(selector)].map(f);
	const text = (e) => {
		const copy = e?.cloneNode(true);
		copy?.querySelectorAll("button").forEach((b) => b.remove());
		return copy?.textContent ?? "";
	};
	return {
		Health: document.getElementById("health").textContent,
		Entries: every("#problems article", (a) => ({
			Kind: ["problem", "notice"].find((k) => a.classList.contains(k)), Key: a.dataset.key, What: text(a.querySelector(".what")), Do: text(a.querySelector(".do")),
			Since: Number(a.querySelector("time")?.dataset.since), Age: text(a.querySelector("time")), Command: text(a.querySelector(".do code")),
			Effects: [...a.querySelectorAll(".effects li")].map((e) => e.firstChild.textContent + "\n").join(""),
		})),
		Down: every(".node.down", (n) => n.dataset.node),
	};
})()`

// differ returns an error if the web UI differs from a node's status.
func (v *view) differ(s *report.LocalStatus) error {
	if v.Health != strings.ToUpper(s.Health) {
		return fmt.Errorf("the page says %q, clade status %q", v.Health, s.Health)
	}
	var want []entry
	add := func(kind string, p *report.Problem, effects []report.Problem) {
		e := entry{Kind: kind, Key: p.Key, What: p.What, Do: p.Do, Since: s.NowMs - p.AgeNs/1e6}
		for _, x := range effects {
			e.Effects += x.What + "\n"
		}
		want = append(want, e)
	}
	for i := range s.Findings {
		add("problem", &s.Findings[i].Problem, s.Findings[i].Effects)
	}
	for i := range s.Notices {
		add("notice", &s.Notices[i], nil)
	}
	have := slices.Clone(v.Entries)
	for i := range have {
		if i < len(want) && max(have[i].Since-want[i].Since, want[i].Since-have[i].Since) < 2000 { // the page shows whole seconds
			have[i].Since = want[i].Since
		}
		have[i].Age, have[i].Command = "", ""
	}
	if len(have)+len(want) > 0 && !reflect.DeepEqual(have, want) {
		return fmt.Errorf("the page shows\n%+v\nclade status\n%+v", have, want)
	}
	return nil
}

// named is a problem that the web UI must display.
type named struct {
	what    string // a prefix of its text
	command string // the advised command, if any
}

// agree waits until the web UI matches `clade status --json`, including some problems and their
// ages.
func agree(t *testing.T, b *browser, node, health string, problems ...named) (v view) {
	t.Helper()
	eventually(t, func() error {
		v = view{}
		if err := b.eval(readView, &v); err != nil {
			return err
		}
		s, err := askStatus(node)
		if err != nil {
			return err
		}
		if err := v.differ(s); err != nil {
			return err
		}
		if v.Health != health {
			return fmt.Errorf("the page says %s, not %s", v.Health, health)
		}
		for _, p := range problems {
			if !slices.ContainsFunc(v.Entries, func(e entry) bool {
				return e.Kind == "problem" && strings.HasPrefix(e.What, p.what) && e.Command == p.command && e.Since > 0 && strings.HasPrefix(e.Age, "for ")
			}) {
				return fmt.Errorf("the page lacks %+v: %+v", p, v.Entries)
			}
		}
		return nil
	})
	return v
}
