//go:build linux

package main

import (
	"io"
	"strings"
	"testing"
)

// slowAnswer says yes after something else has happened.
type slowAnswer func()

func (meanwhile slowAnswer) Read(b []byte) (int, error) {
	meanwhile()
	return copy(b, "y\n"), io.EOF
}

func TestAnAnswerHoldsOnlyForItsQuestion(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	run := func(commands ...string) {
		for _, command := range commands {
			n.ok(nil, command)
		}
	}
	asks := func(command string, meanwhile ...string) error {
		root := newRootCommand()
		root.SetArgs(append(strings.Fields(command), "--dir", n.work+"/n1"))
		root.SetIn(slowAnswer(func() { run(meanwhile...) }))
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		return root.ExecuteContext(t.Context())
	}
	run("volume create db --size 1MiB --thin", "snapshot create db monday", "volume trash 7d",
		"volume create log --size 1MiB --thin", "group create vm log")
	for _, c := range [][3]string{
		{"volume delete db", "volume trash 1h", "after 1h"},
		{"volume delete db", "volume trash off", "permanently deleted"},
		{"volume delete db", "snapshot create db tuesday", "snapshots (2)"},
		{"group delete vm", "group snapshot vm monday", "group snapshots (1)"},
		{"disk detach 1", "volume create web --size 1MiB --thin", "e7.3"},
	} {
		if err := asks(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Fatalf("%s, after %s: %v", c[0], c[1], err)
		}
	}
	n.prints("volume list", "db")
	n.prints("group list", "vm")

	// Neither an unrelated change nor a smaller loss is a reason to refuse.
	run("volume clone db copy")
	err := asks("volume delete db copy", "volume limit log --iops 5", "snapshot delete db@monday --yes")
	if err != nil {
		t.Fatal(err)
	}
	if err := asks("disk detach 1", "volume delete web --yes"); err != nil {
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
