//go:build linux

package main

import (
	"io"
	"strings"
	"testing"
)

// onQuestion is an output that calls a function when a question is written to it.
type onQuestion func()

func (answer onQuestion) Write(b []byte) (int, error) {
	if strings.Contains(string(b), "[y/N]") {
		answer()
	}
	return len(b), nil
}

// answerAfter runs a command at a terminal, and says yes after some other commands have run.
func (s *script) answerAfter(t *testing.T, dir, command string, meanwhile ...string) error {
	keyboard, terminal := newTerminal(t)
	defer terminal.Close()
	root := newRootCommand()
	root.SetArgs(append(strings.Fields(command), "--dir", s.work+"/"+dir))
	root.SetIn(terminal)
	root.SetOut(io.Discard)
	root.SetErr(onQuestion(func() {
		for _, other := range meanwhile {
			sites{s}.expect(dir, other)
		}
		keyboard.WriteString("y\n")
	}))
	return root.ExecuteContext(t.Context())
}

func TestAnAnswerHoldsOnlyForItsQuestion(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	for _, command := range []string{"volume create db --size 1MiB --thin", "snapshot create db monday",
		"volume trash 7d", "volume create log --size 1MiB --thin", "group create vm log", "group snapshot vm monday",
		"disk add " + n.work + "/spare --size 256MiB"} {
		n.ok(nil, command)
	}
	for _, c := range []struct{ command, meanwhile, now string }{
		{"volume delete db", "volume trash 1h", "after 1h"},
		{"volume delete db", "volume trash off", "permanently deleted"},
		{"volume delete db", "snapshot create db tuesday", "including monday, tuesday"},
		{"volume delete db", "snapshot delete db@tuesday --yes;snapshot create db tuesday", "tuesday"},
		{"group delete vm", "group delete-snapshot vm@monday --yes;group snapshot vm friday", "including friday"},
		{"disk detach 1", "volume create web --size 1MiB --disks 1", "e7.3"},
		{"disk evacuate 1", "volume create mail --size 1MiB --disks 1", "e7.4"},
		{"volume migrate web --disks 2", "volume rename web www", "www"},
		{"site off", "volume create late --size 1MiB --disks 1", "volumes (5) stop"},
	} {
		err := n.answerAfter(t, "n1", c.command, strings.Split(c.meanwhile, ";")...)
		if err == nil || !strings.Contains(err.Error(), "has changed") || !strings.Contains(err.Error(), c.now) {
			t.Fatalf("%s, after %s: %v", c.command, c.meanwhile, err)
		}
	}
	n.prints("volume list", "db")
	n.prints("group list", "vm")

	// Neither an unrelated change nor a smaller loss is a reason to refuse.
	n.ok(nil, "volume clone db copy")
	for _, c := range [][]string{
		{"volume delete db copy", "volume limit log --iops 5", "snapshot delete db@monday --yes"},
		{"volume migrate www --disks 2", "volume limit log --iops 6"},
		{"site off", "volume delete late --yes"},
		{"disk detach 1"},
	} {
		if err := n.answerAfter(t, "n1", c[0], c[1:]...); err != nil {
			t.Fatal(c, err)
		}
	}
}

func TestAnAnswerForAPeerHoldsOnlyForItsVolumes(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	replicate := func(name string) []string {
		return []string{"volume create " + name + " --size 4MiB", "replication start " + name + " --to dr --every 1h",
			"replication sync " + name}
	}
	for _, command := range replicate("db") {
		s.expect("prod", command)
	}
	err := s.answerAfter(t, "prod", "replication demote --peer dr", replicate("logs")...)
	if err == nil || !strings.Contains(err.Error(), "e7.2 is demoted") {
		t.Fatal(err)
	}
	if err := s.answerAfter(t, "prod", "replication demote --peer dr"); err != nil {
		t.Fatal(err)
	}
	if err := s.answerAfter(t, "dr", "replication promote --peer prod"); err != nil {
		t.Fatal(err)
	}
}

func TestAdviceKnowsOfTheTrash(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	for _, command := range []string{"volume trash 7d", "host add web --mac 02:00:00:00:00:01",
		"volume create db --size 1MiB --thin", "snapshot create db monday", "volume clone db@monday copy --attach web",
		"volume delete copy --yes"} {
		n.ok(nil, command)
	}
	n.fails(nil, "snapshot delete db@monday --yes", 8, "clade volume delete --purge trash-2-copy")
	n.fails(nil, "host remove web --dry-run", 8, "in the trash")
	n.fails(nil, "host remove web", 8, "clade volume detach trash-2-copy web")
	n.ok(nil, "volume detach trash-2-copy web")
	n.ok(nil, "host remove web")
}
