package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"clade/cluster/local/guardian"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/integration/need"
	"clade/integration/wait"
)

// serving is a 'clade init --serve' or 'clade join --serve' under way, as a container runs it.
type serving struct {
	cmd *exec.Cmd
	out outputBuffer
}

// outputBuffer may be read while a process writes to it.
type outputBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *outputBuffer) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *outputBuffer) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

func startServing(t *testing.T, bin string, args ...string) *serving {
	t.Helper()
	s := &serving{cmd: exec.Command(bin, args...)}
	s.cmd.Stdout, s.cmd.Stderr = &s.out, &s.out
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if s.cmd.ProcessState == nil {
			_ = s.cmd.Process.Signal(syscall.SIGTERM)
			_ = s.cmd.Wait()
		}
	})
	return s
}

// stop asks a node to stop and returns its exit code.
func (s *serving) stop(t *testing.T) int {
	t.Helper()
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	var exit *exec.ExitError
	if err := s.cmd.Wait(); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return s.cmd.ProcessState.ExitCode()
}

// eventually looks again and again until it is so; what says what was waited for.
func eventually(t *testing.T, what string, so func() bool, all ...*serving) {
	t.Helper()
	defer func() {
		for i := 0; i < len(all) && t.Failed(); i++ {
			t.Logf("%v:\n%s", all[i].cmd.Args[1:], all[i].out.String())
		}
	}()
	wait.Until(t, what, so)
}

// freeAddress returns an address for one node of the test.
func freeAddress(t *testing.T) string { return need.Port(t, "127.0.0.1") }

// membersUp returns how many nodes a node's status shows as up.
func membersUp(dir string) int {
	root := newRootCommand()
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&bytes.Buffer{})
	if cli.Run(root, []string{"node", "list", "--json", "--dir", dir}) != cli.OK {
		return 0
	}
	var nodes []struct{ State string }
	if json.Unmarshal(out.Bytes(), &nodes) != nil {
		return 0
	}
	up := 0
	for _, n := range nodes {
		if n.State == "up" {
			up++
		}
	}
	return up
}

func joinSecretFlag(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "join.secret")
	if err := os.WriteFile(path, []byte(strings.Repeat("secret", 6)), 0o600); err != nil {
		t.Fatal(err)
	}
	return "--secret-file=" + path
}

// TestInitAndJoinServe runs what containers run: the same command line the first time, in any order, and ever after.
func TestInitAndJoinServe(t *testing.T) {
	t.Parallel()
	bin, work := need.Clade(t), t.TempDir()
	a1, a2 := freeAddress(t), freeAddress(t)
	d1, d2 := filepath.Join(work, "n1"), filepath.Join(work, "n2")
	first := []string{"init", "--serve", "--dir", d1, "--node", "n1", "--advertise", a1, "--disk", filepath.Join(work, "disk1"), "--disk-size", "64MiB"}
	secret := joinSecretFlag(t)
	first = append(first, secret)
	second := []string{"join", a1, "--serve", "--dir", d2, "--node", "n2", "--advertise", a2, "--disk", filepath.Join(work, "disk2"),
		"--disk-size", "64MiB", secret}

	n2 := startServing(t, bin, second...)
	eventually(t, "word that it waits", func() bool { return strings.Contains(n2.out.String(), "waiting: no answer from "+a1) }, n2)
	if ready, err := setup.IsPrepared(d2); ready || err != nil {
		t.Fatalf("a node that waits for the cluster counts as prepared: %v, %v", ready, err)
	}
	n1 := startServing(t, bin, first...)
	eventually(t, "cluster of two", func() bool { return membersUp(d1) == 2 && membersUp(d2) == 2 }, n1, n2)
	before, err := os.ReadFile(filepath.Join(d2, "node.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*serving{n2, n1} {
		if code := s.stop(t); code != 0 {
			t.Errorf("%v ended with code %d:\n%s", s.cmd.Args[1:], code, s.out.String())
		}
	}

	n1, n2 = startServing(t, bin, first...), startServing(t, bin, second...)
	eventually(t, "cluster of two again", func() bool { return membersUp(d1) == 2 && membersUp(d2) == 2 }, n1, n2)
	if after, err := os.ReadFile(filepath.Join(d2, "node.json")); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the second start made another node: %v\n%s\n%s", err, before, after)
	}
}

// TestANodeOutlivesTheReaderOfItsLog: what it says goes to a pipe, as under systemd and in containers, and that may end; so may a terminal.
func TestANodeOutlivesTheReaderOfItsLog(t *testing.T) {
	t.Parallel()
	bin, dir := need.Clade(t), filepath.Join(t.TempDir(), "n1")
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	s := &serving{cmd: exec.Command(bin, "init", "--serve", "--dir", dir, "--advertise", freeAddress(t), "--disk", dir+"-disk", "--disk-size", "64MiB")}
	s.cmd.Stdout, s.cmd.Stderr = w, w
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.cmd.Wait() }()
	w.Close()
	eventually(t, "node", func() bool { return membersUp(dir) == 1 }, s)
	r.Close()
	if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		t.Fatalf("the node has ended: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil { // both processes log that
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Errorf("asked to stop, it ends with %v", err)
	}
}

// TestSystemdStopsANodeInOrder: it sends SIGTERM to all processes of a unit, so that the worker gets two of them.
func TestSystemdStopsANodeInOrder(t *testing.T) {
	t.Parallel()
	bin, work := need.Clade(t), t.TempDir()
	a1, d1, d2 := freeAddress(t), filepath.Join(work, "n1"), filepath.Join(work, "n2")
	secret := joinSecretFlag(t)
	n1 := startServing(t, bin, "init", secret, "--serve", "--dir", d1, "--node", "n1", "--advertise", a1)
	n2 := startServing(t, bin, "join", a1, secret, "--serve", "--dir", d2, "--node", "n2",
		"--advertise", freeAddress(t))
	eventually(t, "cluster of two", func() bool { return membersUp(d1) == 2 && membersUp(d2) == 2 }, n1, n2)
	worker, err := (&ctl.Target{Dir: d2}).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(worker.Pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := n2.stop(t); code != 0 || !strings.Contains(n2.out.String(), "handoff of all movable volumes") {
		t.Errorf("code %d:\n%s", code, n2.out.String())
	}
}

// TestJoinServeEnds stops a node that waits for its cluster: as process 1 of a container nothing else would end it.
func TestJoinServeEnds(t *testing.T) {
	t.Parallel()
	bin, work := need.Clade(t), t.TempDir()
	addr := freeAddress(t)
	s := startServing(t, bin, "join", addr, "--serve", "--dir", work, "--node", "n2", "--advertise", freeAddress(t))
	eventually(t, "word that it waits", func() bool { return strings.Contains(s.out.String(), "waiting: ") }, s)
	if code := s.stop(t); code != refusal.Unreachable {
		t.Errorf("code %d, want %d:\n%s", code, refusal.Unreachable, s.out.String())
	}
}

// TestServeEndsAtOnceWhereAnotherStartWillNotHelp: one error, and the code that systemd does not start it again after.
func TestServeEndsAtOnceWhereAnotherStartWillNotHelp(t *testing.T) {
	t.Parallel()
	bin, work := need.Clade(t), t.TempDir()
	addr, dir, other := freeAddress(t), filepath.Join(work, "n1"), filepath.Join(work, "n2")
	n1 := startServing(t, bin, "init", "--serve", "--dir", dir, "--node", "n1", "--advertise", addr)
	eventually(t, "node", func() bool { return membersUp(dir) == 1 }, n1)
	if out, err := exec.Command(bin, "init", "--dir", other, "--node", "n1", "--advertise", addr).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, c := range []struct{ dir, want string }{{dir, "is running already"}, {other, "the port of " + addr + " is in use"}} {
		out, err := exec.Command(bin, "serve", "--restart", "--dir", c.dir).CombinedOutput()
		said := strings.Join(strings.Fields(string(out)), " ") // it is wrapped
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != guardian.ExitRefused || !strings.Contains(said, c.want) || strings.Contains(said, "worker") {
			t.Errorf("%v, want code %d and %q alone:\n%s", err, guardian.ExitRefused, c.want, out)
		}
	}
}
