package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/integration/lab"
	"clade/integration/need"
	"clade/integration/story"
)

// runLab runs a lab command and returns what it printed.
func runLab(t *testing.T, args ...string) (string, error) {
	t.Helper()
	root := &cobra.Command{Use: "clade", SilenceErrors: true}
	root.AddCommand(NewCommand())
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetErr(io.Discard)
	root.SetArgs(append([]string{"lab"}, args...))
	err := root.Execute()
	return out.String(), err
}

func TestLabRefuses(t *testing.T) {
	need.Root(t, "without which everything is refused for that")
	for _, c := range []struct {
		args []string
		want string
		code int
	}{
		{[]string{"up", "--layout", "4+2"}, "needs 6 storage nodes", refusal.Usage},
		{[]string{"up", "--layout", "9"}, "k+m", refusal.Usage},
		{[]string{"up", "--size", "0"}, "--size", refusal.Usage},
		{[]string{"up", "--nodes", "0"}, "--nodes", refusal.Usage},
		{[]string{"up", "--slots", "-1"}, "--slots", refusal.Usage},
		{[]string{"up", "--size", "much"}, "--size", refusal.Usage},
		{[]string{"up", "--size", "1,5G"}, "write 1.5G", refusal.Usage},
		{[]string{"up", "--name", "Not/This"}, "name", refusal.Usage},
		{[]string{"status", "--name", "no-such-lab"}, "no such lab", refusal.Unreachable},
		{[]string{"down", "--name", "no-such-lab"}, "no such lab", refusal.Unreachable},
		{[]string{"fault", "kill", "n1", "--name", "no-such-lab"}, "no such lab", refusal.Unreachable},
		{[]string{"fault", "stop", "n1", "--all-processes"}, "kill only", refusal.Usage},
		{[]string{"fault", "kill"}, "clade lab fault FAULT NODE", refusal.Usage},
		{[]string{"torture", "--layout", "2x1"}, "k+m", refusal.Usage},
		{[]string{"torture", "--layout", "2+1", "--nodes", "2"}, "needs 3 storage nodes", refusal.Usage},
		{[]string{"torture", "--nodes", "4"}, "go with --layout", refusal.Usage},
		{[]string{"torture", "--minutes", "0"}, "--minutes", refusal.Usage},
		{[]string{"conformance", "--client", "solaris"}, `no client "solaris"`, refusal.Usage},
		{[]string{"conformance", "--mtu", "100"}, "--mtu 100", refusal.Usage},
		{[]string{"calm", "--minutes", "-1"}, "--minutes", refusal.Usage},
		{[]string{"calm", "--loss", "100"}, "loss", refusal.Usage},
	} {
		_, err := runLab(t, c.args...)
		var coder interface{ ExitCode() int }
		if !errors.As(err, &coder) || coder.ExitCode() != c.code || !strings.Contains(err.Error(), c.want) {
			t.Errorf("clade lab %v: %v, want %q and code %d", c.args, err, c.want, c.code)
		}
	}
}

// TestTheDemosTableFits: it is the first one that anybody sees.
func TestTheDemosTableFits(t *testing.T) {
	var out bytes.Buffer
	d := &story.Story{W: &out}
	d.Check("the node that came back is in sync", "2.7 s", "automatic", true)
	d.Check("SHA-256 of the data read", "4970c392...", "4970c392...", true)
	d.Check("e2fsck -fn of the data read", "658/40960 files (0.8% non-contiguous), 122278/163840 blocks", "clean", true)
	d.Time("stall: kill -9 while writing", "1730 ms (slowest write: 1728 ms)", story.LeaseLimit, true)
	if err := d.SumUp(); err != nil {
		t.Error(err)
	}
	for _, line := range strings.Split(out.String(), "\n") {
		if len(line) > 100 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
}

// TestDemoWithoutRoot runs the whole demo in this process: everything that it checks is as it should be.
func TestDemoWithoutRoot(t *testing.T) {
	if testing.Short() {
		t.Skip("takes half a minute")
	}
	for _, tool := range []string{"mkfs.ext4", "e2fsck"} {
		if _, err := lookTool(tool); err != nil {
			need.Missing(t, tool)
		}
	}
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("KEEP", "")
	out, err := runLab(t, "demo", "--memory", "--json")
	var res struct{ Checks []story.Row }
	if jerr := json.Unmarshal([]byte(out), &res); jerr != nil {
		t.Fatalf("%v: %s", jerr, out)
	}
	// The stalls depend on what else the machine does; what came back does not.
	all := ""
	for _, c := range res.Checks {
		if c.Verdict == "FAIL" && !strings.Contains(c.What, "stall") {
			t.Errorf("%+v", c)
		}
		all += c.What + ": " + c.Measured + "\n"
	}
	if !strings.Contains(all, "e2fsck") || !strings.Contains(all, "1 winner") {
		t.Errorf("the demo did not come to its end: %v\n%s", err, all)
	}
	left, gerr := filepath.Glob(filepath.Join(os.TempDir(), "*"))
	if gerr != nil || len(left) > 0 {
		t.Errorf("the demo left %v", left)
	}
}

func TestLabReportIsJSON(t *testing.T) {
	var out bytes.Buffer
	r := &lab.Report{Name: "x", Nodes: []lab.NodeReport{{Name: "n1", State: "up"}}, Volumes: []lab.VolumeReport{{Address: "e7.1", Owner: "n1"}}}
	if err := cli.PrintJSON(&out, r); err != nil {
		t.Fatal(err)
	}
	var back lab.Report
	if err := json.Unmarshal(out.Bytes(), &back); err != nil || back.Volumes[0].Owner != "n1" {
		t.Errorf("%+v, %v", back, err)
	}
	out.Reset()
	printLab(&out, r)
	for _, want := range []string{"n1", "e7.1", "up"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, out.String())
		}
	}
}

// TestLabTablesFitTheScreen has the longest name that a lab can have.
func TestLabTablesFitTheScreen(t *testing.T) {
	name := strings.Repeat("n", 32)
	r := &lab.Report{Name: name, Nodes: []lab.NodeReport{{Name: "n32", State: "booting", Pid: 1 << 22, GuardianPid: 1 << 22,
		Netns: "clade-" + name + "-n32",
		Admin: "/var/lib/clade-lab/" + name + "/n32/data/admin.sock"}},
		Volumes: []lab.VolumeReport{{Address: "e65534.254", Size: 1<<44 - 1, Layout: "16+16", Owner: "n32",
			Epoch: 1 << 20, ServingMACs: make([]aoe.MAC, 64), Health: "suspended"}}}
	var out bytes.Buffer
	printLab(&out, r)
	for _, line := range strings.Split(out.String(), "\n") {
		if (strings.HasPrefix(line, "|") || strings.HasPrefix(line, "+")) && len(line) > cli.Columns {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
}
