package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/spf13/cobra"

	"clade/cluster/daemon"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/node"
	"clade/integration/inprocess"
	"clade/integration/wait"
)

// script runs command lines as a shell would: against nodes in this process, whose SAN is a switch in memory.
//
//	run                 each line is a command line; $WORK is the script's directory, $HOST a loopback address of its own
//	until for=TEXT      the same, again and again, until the output contains the text
//	start dir=n1        starts the node of a data directory
//	stop dir=n1         stops it at once
//	wait dir=n1 for=TEXT  until clade status of that node contains the text
//	move from=x to=y    renames a file
//	copy from=x to=y    copies a file
//	file name=x fill=y  makes a file of 16 MiB that begins with the text
type script struct {
	t       *testing.T
	work    string
	host    string
	cluster *inprocess.Cluster
	joins   bool // its nodes listen at their addresses, so that others can join
	nodes   map[string]*daemon.Runtime
	token   atomic.Value // that the first init has printed; $TOKEN in command lines
}

var printedToken = regexp.MustCompile(`clade join (\S+/\S+)`)

func TestScripts(t *testing.T) {
	columns := cli.Columns
	cli.Columns = 1 << 20
	t.Cleanup(func() { cli.Columns = columns })
	datadriven.Walk(t, "testdata/script", func(t *testing.T, path string) {
		t.Parallel()
		s := newScript(t)
		datadriven.RunTest(t, path, s.step)
	})
}

func (s *script) step(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "run":
		return s.lines(d.Input)
	case "until":
		var text string
		d.ScanArgs(t, "for", &text)
		s.until(text, func() string { return s.lines(d.Input) })
	case "start":
		var dir string
		d.ScanArgs(t, "dir", &dir)
		s.start(dir)
	case "stop":
		var dir string
		d.ScanArgs(t, "dir", &dir)
		s.stop(dir)
	case "wait":
		var dir, text string
		d.ScanArgs(t, "dir", &dir)
		d.ScanArgs(t, "for", &text)
		s.wait(dir, text)
	case "move":
		var from, to string
		d.ScanArgs(t, "from", &from)
		d.ScanArgs(t, "to", &to)
		if err := os.Rename(filepath.Join(s.work, from), filepath.Join(s.work, to)); err != nil {
			t.Fatal(err)
		}
	case "copy":
		var from, to string
		d.ScanArgs(t, "from", &from)
		d.ScanArgs(t, "to", &to)
		b, err := os.ReadFile(filepath.Join(s.work, from))
		if err == nil {
			err = os.WriteFile(filepath.Join(s.work, to), b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	case "file":
		var name, fill string
		d.ScanArgs(t, "name", &name)
		d.ScanArgs(t, "fill", &fill)
		if err := os.WriteFile(filepath.Join(s.work, name), []byte(fill), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(filepath.Join(s.work, name), 16<<20); err != nil {
			t.Fatal(err)
		}
	default:
		d.Fatalf(t, "unknown step %q", d.Cmd)
	}
	return "ok\n"
}

// varying is what differs from run to run, and what stands for it.
var varying = []struct {
	re   *regexp.Regexp
	with string
}{
	{regexp.MustCompile(`[0-9a-f]{2}(:[0-9a-f]{2}){5}`), "MAC"},
	{regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`), "UUID"},
	{regexp.MustCompile(`[0-9a-f]{8}000000000001`), "SERIAL"},
	{regexp.MustCompile(`/[0-9A-Za-z_-]{48}`), "/TOKEN"},
	{regexp.MustCompile(`"[0-9a-f]{64}"`), `"KEY"`},
	{regexp.MustCompile(` \(for [0-9a-z]+\)`), ""},
	{regexp.MustCompile(`looked: [0-9a-z.]+\)`), "looked: TIME)"},
	{regexp.MustCompile(`epoch [0-9]+`), "epoch N"},
	// How much of a disk was written is not known at first.
	{regexp.MustCompile(`(?m)^(latency|SMART) .*\n`), ""},
	{regexp.MustCompile(`(?m)^( +\d+ +n\d +\w+) +(?:-|[0-9.]+ \w+) +((?:[0-9.]+ \w+ +){3}\S+)$`), "$1  WRITTEN  $2"},
	{regexp.MustCompile(`[0-9.]+ \w?i?B written`), "N written"},
	{regexp.MustCompile(`(?m)^(written|release) +.*$`), "$1 ..."},
	{regexp.MustCompile(`(?m)^waiting for the cluster(: .*)?\n`), ""}, // on a busy machine
	{regexp.MustCompile(`(?m)^note: node \w+ gets too little CPU time.*\n  -> .*\n`), ""},
	{regexp.MustCompile(`(?m)^note: (to be told of failures|alerts have no target.*\n  -> ).*\n`), ""},
	{regexp.MustCompile(`(?m)^(note: slow system disks.*\n  -> |Bottleneck: ).*\n`), ""},
	{regexp.MustCompile(`\d{8}-\d{6}|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d)`), "TIME"},
	{regexp.MustCompile(`TAKEN +`), "TAKEN  "},                   // the width of times depends on the zone
	{regexp.MustCompile(`its \d+ snapshots`), "its N snapshots"}, // a schedule takes one more when the hour turns
}

// lines runs command lines, and returns them with what they print.
func (s *script) lines(input string) string {
	var out strings.Builder
	for _, line := range strings.Split(strings.TrimSpace(input), "\n") {
		out.WriteString("$ " + line + "\n" + s.run(strings.Fields(line)[1:]))
	}
	return out.String()
}

var scripts atomic.Uint32

func newScript(t *testing.T) *script {
	// Commands that listen have an address of their own: neither scripts nor test processes of one machine must meet.
	n := os.Getpid()
	host := fmt.Sprintf("127.%d.%d.%d", 100+scripts.Add(1)%150, n/250%250, 1+n%250)
	work, err := os.MkdirTemp("/tmp", "s") //nolint:usetesting // so short that tables show paths in it whole
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(work) })
	cluster := inprocess.New("script", 9000)
	t.Cleanup(cluster.Stop)
	return &script{t: t, work: work, host: host, cluster: cluster, nodes: map[string]*daemon.Runtime{}}
}

// detectedClass matches the class of a new disk in text and in JSON, if that was not named. It
// depends on the drive below the test's directory.
var detectedClass = regexp.MustCompile(`(?m)^  class \w+ \((detected|guessed).*\n|` +
	`,\s+"class": "\w+",\s+"class_detected": true(,\s+"class_guessed": true)?`)

// execute runs a command without input, and returns all that it prints, and its exit code.
func execute(args ...string) (string, int) {
	root := newRootCommand()
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetIn(strings.NewReader(""))
	code := cli.Run(root, args)
	return out.String(), code
}

// run executes one command line and returns what it prints, normalised, and its exit code unless that is 0.
func (s *script) run(args []string) string {
	token, _ := s.token.Load().(string)
	for i := range args {
		args[i] = strings.NewReplacer("$WORK", s.work, "$HOST", s.host, "$TOKEN", token).Replace(args[i])
	}
	text, code := execute(args...)
	if printed := printedToken.FindStringSubmatch(text); printed != nil {
		s.token.CompareAndSwap(nil, printed[1])
	}
	text = strings.NewReplacer(s.work, "$WORK", s.host, "$HOST").Replace(text)
	text = detectedClass.ReplaceAllString(text, "")
	for _, v := range varying {
		text = v.re.ReplaceAllString(text, v.with)
	}
	if code != 0 {
		text += fmt.Sprintf("[exit %d]\n", code)
	}
	return text
}

func (s *script) start(dir string) {
	s.t.Helper()
	r, err := s.cluster.Start(filepath.Join(s.work, dir), func(opt *daemon.Options) {
		if !s.joins {
			opt.Config.Listen = "127.0.0.1:0"
		}
		inprocess.RelaxTiming(&opt.Config)
		opt.Admin = node.OpenAdmin
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.nodes[dir] = r
}

func (s *script) stop(dir string) {
	s.nodes[dir].Stop()
	delete(s.nodes, dir)
}

func (s *script) wait(dir, text string) {
	s.t.Helper()
	s.until(text, func() string { return s.run([]string{"status", "--dir", filepath.Join(s.work, dir)}) })
}

// until waits until a text is in what something prints.
func (s *script) until(text string, prints func() string) {
	s.t.Helper()
	wait.For(s.t, text, prints, func(got string) bool { return strings.Contains(got, text) })
}

func TestMissingPermissionSaysWhatToDo(t *testing.T) {
	var out bytes.Buffer
	cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(*cobra.Command, []string) error {
		return fmt.Errorf("open config.toml: %w", os.ErrPermission)
	}}
	cmd.SetErr(&out)
	if code := cli.Run(cmd, nil); code != refusal.Failed || !strings.Contains(out.String(), "sudo") {
		t.Errorf("code %d:\n%s", code, out.String())
	}
}

func TestHelpFitsTheScreen(t *testing.T) {
	var look func(cmd *cobra.Command)
	look = func(cmd *cobra.Command) {
		for _, line := range strings.Split(cmd.Long+"\n"+cmd.UsageString(), "\n") {
			if len(line) > cli.Columns {
				t.Errorf("%s: %d columns: %s", cmd.CommandPath(), len(line), line)
			}
		}
		for _, c := range cmd.Commands() {
			look(c)
		}
	}
	look(newRootCommand())
}
