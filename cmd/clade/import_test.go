package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"clade/integration/need"
	"clade/raid"
)

func TestImport(t *testing.T) {
	t.Parallel()
	qemuImg := need.Program(t, "qemu-img", "qemu-utils")
	n, image := newOneNode(t), make([]byte, 3<<20+512)
	copy(image[2<<20-100:], bytes.Repeat([]byte("data"), 50_000))
	image[len(image)-1] = 1
	check := sites{script: n.script}.check
	raw, qcow2 := n.work+"/disk.img", n.work+"/disk.qcow2"
	check(os.WriteFile(raw, image, 0o600))
	check(exec.Command(qemuImg, "convert", "-O", "qcow2", raw, qcow2).Run())
	for _, args := range []string{raw, qcow2 + " a", "- b", fmt.Sprint("- c --size ", len(image))} {
		n.ok(image, "volume import "+args)
	}
	for _, name := range []string{"disk", "a", "b", "c"} {
		v := n.volume("volume show " + name)
		n.has(uint8(v.Slot), image)
		if snapshots := n.names(name); snapshots != "" || v.WrittenBytes > 1<<20 {
			t.Errorf("%s has %d bytes of data, and the snapshots %q", name, v.WrittenBytes, snapshots)
		}
	}
	sites{script: n.script}.await("n1", "events", "volume import into volume")
	if events := n.ok(nil, "events"); bytes.Contains(events, []byte("snapshot receive")) {
		t.Errorf("the events are:\n%s", events)
	}
	n.prints("volume import "+raw+" --if-not-exists", "nothing changed")
	n.prints("volume import "+raw+" bad --dry-run", "is created from")
	check(os.Truncate(qcow2, 400_000))
	check(os.WriteFile(n.work+"/page.qcow2", []byte("<html>Not Found</html>"), 0o600))
	for args, why := range map[string]string{
		raw:                        "already",
		raw + " a --if-not-exists": "another origin",
		raw + " bad --size 1MiB":   "less than",
		"- bad --size 2MiB":        "larger than --size",
		"- bad --size 16MiB":       "it ended after",
		qcow2 + " bad":             "truncated",
		n.work + " bad":            "directory",
		n.work + "/page.qcow2 bad": "HTML page",
	} {
		if _, said, code := n.pipe(image, "volume import "+args); code == 0 || !strings.Contains(said, why) {
			t.Errorf("import %s: exit %d: %s", args, code, said)
		}
		n.fails(nil, "volume show bad", 4, "no volume")
	}
}

func TestTheImportingNodeOwnsALargeVolumeTemporarily(t *testing.T) {
	t.Parallel()
	s, image := threeNodes(t), []byte("data")
	path := s.work + "/disk.img"
	s.check(os.WriteFile(path, image, 0o600))
	s.check(os.Truncate(path, 256<<20))
	s.expect("n1", "volume create first --thin --size 1MiB")
	owner := func(id raid.VolumeID) string {
		state, err := s.nodes["n1"].State(t.Context())
		s.check(err)
		if v := state.Volume(id); v.Placed == 0 && v.Home == 0 && v.Data.Active {
			return state.NodeName(v.Data.Owner)
		}
		return "none"
	}
	busy := owner(1)
	s.expect(busy, "volume import "+path)
	s.await("n1", "events", "was handed off from "+busy)
	if events := s.expect("n1", "events"); strings.Count(events, "was handed off") != 2 {
		t.Errorf("the events are:\n%s", events)
	}
	if events := s.expect("n1", "events --kind handoff --json"); strings.Contains(events, `"operator"`) {
		t.Errorf("no operator has asked for these: %s", events)
	}
	if got := owner(2); got == busy || got == "none" || owner(1) != busy {
		t.Errorf("the owners are %s and %s, after an import through %s", owner(1), got, busy)
	}
}
