package main

import (
	"strings"
	"testing"
)

func TestCommandsForManyVolumes(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	names := func(line string) string {
		var out []string
		for _, row := range strings.Split(strings.TrimSpace(string(n.ok(nil, line))), "\n")[1:] {
			out = append(out, strings.Fields(row)[1])
		}
		return strings.Join(out, " ")
	}
	expect := func(line, want string) {
		t.Helper()
		if got := names(line); got != want {
			t.Fatalf("%s: %q, want %q", line, got, want)
		}
	}
	n.ok(nil, "volume create base --size 4MiB --thin --slot 10")
	n.ok(nil, "volume create keep --size 4MiB --thin --slot 9")
	for _, name := range []string{"a", "b", "c"} {
		n.ok(nil, "snapshot create base "+name)
		n.ok(nil, "volume clone base@a vm-"+name+" --label env=test")
	}
	expect("volume list", "vm-a vm-b vm-c keep base")
	expect("volume list --label env=test --filter name=b", "vm-b")

	n.fails(nil, "snapshot delete base@b base@a --yes", 8, "in use")
	n.ok(nil, "snapshot delete base@b base@c E7.10@b --yes")
	n.ok(nil, "volume flatten vm-a vm-b --dry-run")
	expect("volume list --filter parent=base", "vm-a vm-b vm-c")
	n.ok(nil, "volume flatten vm-a vm-b")
	expect("volume list --filter parent=base", "vm-c")

	n.fails(nil, "volume delete keep base --yes", 4, "vm-c")
	n.fails(nil, "volume delete keep nosuch --yes", 4, "no volume")
	n.fails(nil, "volume delete --label= --yes", 2, "KEY=VALUE")
	n.fails(nil, "volume delete --label env=prod --yes", 4, "no volume has")
	n.fails(nil, "volume delete --yes", 2, "--label")
	n.fails(nil, "volume delete --label env", 4, "not confirmed")
	expect("volume list", "vm-a vm-b vm-c keep base")
	n.ok(nil, "volume label base env=test")
	n.ok([]byte("y\n"), "volume delete --label env=test")
	expect("volume list", "keep")
}

func TestLabelSelectorsAsInKubectl(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	n.ok(nil, "volume create image --size 1MiB -l a=b -l note=x,y")
	n.ok(nil, "snapshot create image s")
	n.ok(nil, "volume clone image@s guest")
	n.ok(nil, "volume label guest a=b c=d")
	for selector, want := range map[string]string{"a=b,c=d": "e7.2", "a==b,c": "e7.2", "note=x,y": "e7.1"} {
		if out := string(n.ok(nil, "volume list -l "+selector)); strings.Count(out, "e7.") != 1 ||
			!strings.Contains(out, want) {
			t.Errorf("%s: %s", selector, out)
		}
	}
	n.fails(nil, "volume list -l a=b,c!=d", 2, "write KEY=VALUE")
	n.fails(nil, "volume list --filter thin=no,owner=n1", 2, "repeat --filter")
	n.fails(nil, "volume flatten -l note", 4, "none of the selected volumes is a clone")
	n.ok(nil, "volume flatten -l a=b --dry-run")
	n.prints("volume flatten -l a=b", "independent")
}
