package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"clade/integration/lab"
	"clade/integration/wait"
)

// node is a node on the loopback interface. It has no SAN, which consensus does not need.
type node struct {
	t     *testing.T
	name  string
	addr  string
	dir   string
	proc  *exec.Cmd
	log   *os.File
	user  *syscall.Credential // nil: this process's own
	enter []string            // the command that runs a program in the node's namespaces, if it has any
}

func newNode(t *testing.T, name string) *node {
	t.Helper()
	addr, err := lab.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, name: name, addr: addr, dir: filepath.Join(t.TempDir(), name)}
	t.Cleanup(func() {
		if n.proc != nil {
			n.stop()
		}
		if err := lab.CheckLogFile(n.dir + ".log"); err != nil {
			t.Error(err)
		}
	})
	return n
}

func (n *node) exec(program string, args ...string) *exec.Cmd {
	line := slices.Concat(n.enter, []string{program}, args)
	return exec.Command(line[0], line[1:]...)
}

// command runs a command line of a program and returns what it printed, and its exit code.
func (n *node) command(program string, args ...string) (string, int) {
	n.t.Helper()
	cmd := n.exec(program, append(args, "--dir", n.dir)...)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		n.t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func (n *node) must(program string, args ...string) string {
	n.t.Helper()
	out, code := n.command(program, args...)
	if code != 0 {
		n.t.Fatalf("%s: clade %s: exit code %d\n%s", n.name, strings.Join(args, " "), code, out)
	}
	return out
}

// refused runs a command that must be refused with a text.
func (n *node) refused(text, program string, args ...string) {
	n.t.Helper()
	out, code := n.command(program, args...)
	if code != 4 || !strings.Contains(out, text) {
		n.t.Errorf("%s: clade %s: exit code %d, not 4 with %q:\n%s", n.name, strings.Join(args, " "), code, text, out)
	}
}

// invite returns the token with which another machine joins.
func (n *node) invite(program string) string {
	n.t.Helper()
	var invitation struct {
		Token string `json:"token"`
	}
	out, err := n.exec(program, "node", "invite", "--json", "--dir", n.dir).Output()
	if err := errors.Join(err, json.Unmarshal(out, &invitation)); err != nil {
		n.t.Fatal(err)
	}
	return invitation.Token
}

func (n *node) start(program string) {
	n.t.Helper()
	log, err := os.OpenFile(n.dir+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		n.t.Fatal(err)
	}
	n.log = log
	n.proc = n.exec(program, "serve", "--dir", n.dir)
	n.proc.Stdout, n.proc.Stderr = log, log
	n.proc.SysProcAttr = &syscall.SysProcAttr{Credential: n.user, Setsid: true}
	if err := n.proc.Start(); err != nil {
		n.t.Fatal(err)
	}
}

// stop shuts the node down gracefully.
func (n *node) stop() {
	n.t.Helper()
	_ = n.proc.Process.Signal(syscall.SIGTERM) // it may have ended
	_ = n.proc.Wait()                          // the exit status does not matter
	n.proc = nil
	_ = n.log.Close()
}

// kill ends the node's guardian, and then the worker, which would outlive it.
func (n *node) kill() {
	n.t.Helper()
	session := fmt.Sprint(n.proc.Process.Pid)
	_ = n.proc.Process.Kill() // it may have ended
	n.stop()
	wait.NoError(n.t, func() error {
		if exec.Command("pkill", "-KILL", "--session", session, "--runstates", "D,R,S").Run() == nil {
			return errors.New("the worker is still running")
		}
		return nil
	})
}

// status holds the fields of 'clade status --json' that the tests need.
type status struct {
	Health   string   `json:"health"`
	Level    int      `json:"feature_level"`
	Notices  []advice `json:"notices"`
	Problems []advice `json:"problems"`
	Volumes  []volume `json:"volumes"`
	Nodes    []struct {
		Name  string `json:"name"`
		State string `json:"state"`
	} `json:"nodes"`
}

type volume struct {
	Health string `json:"health"`
}

type advice struct {
	Key  string `json:"key"`
	What string `json:"what"`
	Do   string `json:"do"`
}

// notice returns the advice of the notice with the given key, or "".
func (s *status) notice(key string) string { return adviceOn(key, s.Notices) }

func adviceOn(key string, all []advice) string {
	for _, a := range all {
		if a.Key == key {
			return a.Do
		}
	}
	return ""
}

// up returns how many nodes are up.
func (s *status) up() (n int) {
	for _, x := range s.Nodes {
		if x.State == "up" {
			n++
		}
	}
	return n
}

// await waits until the status that program prints satisfies wanted.
func (n *node) await(program, what string, wanted func(*status) bool) {
	n.t.Helper()
	wait.NoError(n.t, func() error {
		out, _ := n.exec(program, "status", "--json", "--dir", n.dir).Output()
		var s status
		if json.Unmarshal(out, &s) == nil && wanted(&s) {
			return nil
		}
		log, _ := os.ReadFile(n.dir + ".log")
		return fmt.Errorf("%s: not %s:\n%s\n--- its log:\n%s", n.name, what, out, log)
	})
}

// allUp returns a check for a healthy cluster with the given number of nodes, all up.
func allUp(nodes int) func(*status) bool {
	return func(s *status) bool { return s.Health == "healthy" && s.up() == nodes && len(s.Nodes) == nodes }
}
