package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"clade/integration/manual"
)

// siteTest follows docs/start/test-site.md. It shortens the volume and the times, and does what the
// page asks a person to do.
type siteTest struct {
	*dialogue
}

// on runs a step's commands in a shell, on the machine that the page names before it.
func (s *siteTest) on(step manual.Step) string {
	name, namespace := s.l.Nodes[0].Name, s.l.nodeNamespace(0)
	if places := placesIn(step.Prose, nil); len(places) != 1 {
		s.t.Errorf("the page does not say where to run %q", step.Commands)
	} else if places[0] == "host" {
		namespace = s.l.InitiatorNamespace()
	}
	cmd := s.l.command(name+"-shell", nil)
	cmd.Path, cmd.Dir = "/bin/sh", s.t.TempDir()
	cmd.Args = []string{"sh", "-ec", `clade() { "$0" "$@"; }` + "\n" + step.Script(), s.l.Spec.Binary}
	cmd.Env = append(cmd.Env, "CLADE_DIR="+s.l.nodeDir(name))
	text, err := s.answer(cmd, namespace)
	if err != nil {
		s.t.Errorf("%q: %v", step.Commands, err)
	}
	s.t.Log(text)
	return text
}

// expect runs a step, whose output must contain each of the texts.
func (s *siteTest) expect(step manual.Step, texts ...string) {
	got := strings.Join(strings.Fields(s.on(step)), " ")
	for _, want := range texts {
		if !strings.Contains(got, want) {
			s.t.Errorf("%q does not print %q", step.Commands, want)
		}
	}
}

// during runs a step on the host, and acts once the volume has taken some of its writes.
func (s *siteTest) during(step manual.Step, act func()) string {
	writes := func(status *NodeStatus) (bytes uint64) {
		for i := range status.Volumes {
			bytes += status.Volumes[i].IO.WriteBytes
		}
		return bytes
	}
	status, err := s.l.AskCluster(s.t.Context())
	must(s.t, err)
	owner := status.Volumes[len(status.Volumes)-1].OwnerName
	before, err := s.l.AskNode(s.t.Context(), owner)
	must(s.t, err)
	output := make(chan string, 1)
	go func() { output <- s.on(step) }()
	for deadline := time.Now().Add(ample); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if now, err := s.l.AskNode(s.t.Context(), owner); err == nil && writes(now) > writes(before)+64<<10 {
			break
		}
	}
	act()
	if len(output) > 0 {
		s.t.Errorf("%q has ended too early to notice anything", step.Commands)
	}
	return <-output
}

var probeLine = regexp.MustCompile(`longest wait +[\d.]+ ms.*, (\d+) writes`)

// probesAnswered checks that the last interval of a probe had writes. How long they waited is for
// benchmarks to judge.
func (s *siteTest) probesAnswered(output string) {
	lines := probeLine.FindAllStringSubmatch(output, -1)
	if n := len(lines); n < 2 || lines[n-1][1] == lines[n-2][1] { // it counts all writes so far
		s.t.Error("the volume no longer answers")
	}
}

func TestANewSitePassesThePage(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3, VolatileCache: true})
	page := manual.Page(t, "docs/start/test-site.md").With("eth1", sanNIC(0), "2GiB", "32MiB", "-c 2G", "-c 32M",
		"--seconds 60", "--seconds 0.2 --warm-up 0", "--count 180", "--count 8", "--count 60", "--count 6")
	s := &siteTest{&dialogue{t: t, l: l}}
	steps := func(section string) []manual.Step { return page.Section(section).Steps() }
	if n := len(page.Steps()); n != 9 {
		t.Fatalf("the page has %d steps, and the test follows 9", n)
	}

	s.expect(steps("Test a new site")[0], "HEALTHY")
	s.expect(steps("Speed")[0], "MB/s")

	handoffs := steps("Hand off to each node")
	s.probesAnswered(s.during(handoffs[0], func() { s.expect(handoffs[1], "hosts may wait longer") }))

	cable := steps("Pull a cable")
	s.probesAnswered(s.during(cable[0], func() { must(t, l.FlapSAN("n1", time.Second)) }))
	s.expect(cable[1], "HEALTHY", "gets no volumes back")

	power := steps("Cut the power")
	copied := s.during(power[0], func() {
		must(t, l.Do(FaultPowerLoss, AllNodes))
		must(t, l.Do(FaultRestart, AllNodes))
	})
	if !strings.Contains(copied, "verified") {
		t.Error("the copy was not verified")
	}
	s.expect(power[1], "HEALTHY")
	s.on(steps("Clean up")[0])
}
