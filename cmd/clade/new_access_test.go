package main

import (
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/api"
	"clade/cmd/clade/internal/ctl"
)

func TestAccessOfNewVolumes(t *testing.T) {
	t.Parallel()
	n := newUnconfiguredNode(t, "512MiB")
	n.prints("volume default-access", "nobody:")
	n.ok(nil, "host add web --mac 02:01:00:00:00:01")
	n.prints("volume create db --size 4MiB --thin --attach web", "it is attached to web")
	n.ok(nil, "snapshot create db a")
	n.ok(nil, "group create vm db")
	n.ok(nil, "group snapshot vm b")
	stream := n.ok(nil, "snapshot send db@a")
	type step struct{ line, volume, access string }
	run := func(steps ...step) {
		t.Helper()
		for _, c := range steps {
			if _, said, code := n.pipe(stream, c.line); code != 0 {
				t.Fatalf("clade %s: exit %d: %s", c.line, code, said)
			}
			if got := n.volume("volume show " + c.volume).Access; got != c.access {
				t.Errorf("clade %s: the access is %s", c.line, got)
			}
		}
	}
	run(step{"volume create v1 --size 1MiB", "v1", "nobody"},
		step{"volume clone db@a c1", "c1", "nobody"},
		step{"volume clone db@a c2 --access open", "c2", "open"},
		step{"volume clone db@a c3 --attach web --disks 1", "c3", "hosts"},
		step{"volume clone c2 c4", "c4", "nobody"},
		step{"group clone vm@b drill", "drill-db", "nobody"},
		step{"volume create f1 --from db@a", "f1", "nobody"},
		step{"volume import - i1 --raw", "i1", "nobody"},
		step{"snapshot receive r1 --attach web", "r1", "hosts"},
		step{"snapshot receive r2", "r2", "nobody"})
	if disks := n.volume("volume show c3").ChosenDisks; len(disks) != 1 {
		t.Errorf("the clone's chosen disks are %v", disks)
	}

	n.prints("volume default-access open", "open:")
	run(step{"volume create v2 --size 1MiB", "v2", "open"},
		step{"volume create f2 --from db@a --access nobody", "f2", "nobody"},
		step{"snapshot receive r3", "r3", "open"})
	if _, said, _ := n.pipe(stream, "snapshot receive r3 --access nobody"); !strings.Contains(said, "stays open") {
		t.Errorf("a volume stays open without a warning: %s", said)
	}

	n.fails(nil, "volume clone db@a bad --attach unknown", 6, "unknown")
	n.fails(nil, "volume clone db@a bad --attach web --access open", 2, "cannot be combined")
	n.fails(nil, "volume create bad --size 1MiB --access web", 2, "use --attach")
	n.fails(nil, "volume default-access closed", 2, "open or nobody")
	n.fails(nil, "volume show bad", 4, "no volume")
}

// The command that 'host connect' prints must work for machines that have the same name.
func TestHostAddAttachesOnlyOneHostUnlessShared(t *testing.T) {
	t.Parallel()
	n := newUnconfiguredNode(t, "512MiB")
	n.ok(nil, "volume create db --size 1MiB")
	const first, second = "host add localhost --mac 02:01:00:00:00:01", "host add localhost --mac 02:01:00:00:00:02"
	for _, line := range []string{first, first, first + ",02:01:00:00:01:01"} {
		n.prints(line+" --attach db", "attached to localhost")
	}
	n.prints("host show localhost", "02:01:00:00:01:01")
	n.fails(nil, second+" --attach db", 8, "clade volume detach e7.1 localhost")
	n.ok(nil, second+" --attach db --shared")
	n.ok(nil, "host add third --mac 02:01:00:00:00:03 --attach db")
	if v := n.volume("volume show db"); len(v.Attached) != 3 || !v.Shared {
		t.Errorf("attached: %q, shared: %t", v.Attached, v.Shared)
	}
	n.fails(nil, second+" --shared", 2, "requires --attach")
}

// open opens e7.1 on the host that has the MAC 02:01:00:00:00:01.
func (n *oneNode) open() *initiator.Client { return n.openOn(1) }

// openOn is open for the host whose MAC ends in another byte.
func (n *oneNode) openOn(host byte) *initiator.Client {
	c, err := n.san.NewClient(initiator.Config{MAC: aoe.MAC{2, 1, 0, 0, 0, host}, Shelf: 7, Slot: 1})
	if err == nil {
		n.t.Cleanup(func() { c.Close() })
		err = c.WriteAt(n.t.Context(), make([]byte, 4096), 0)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return c
}

func TestAFurtherHostNeedsSharedWhileTheVolumeIsInUse(t *testing.T) {
	t.Parallel()
	n := newUnconfiguredNode(t, "512MiB")
	n.ok(nil, "host add a --mac 02:01:00:00:00:01")
	n.ok(nil, "host add b --mac 02:01:00:00:00:02")
	n.ok(nil, "volume create db --size 1MiB --attach a")
	user := n.open()
	n.ok(nil, "volume attach db a")
	n.fails(nil, "volume attach db b --dry-run", 8, "clade volume detach e7.1 a")
	n.fails(nil, "volume attach db a b", 8, "clade volume attach e7.1 a b --shared")
	n.ok(nil, "volume attach db b --shared")
	n.ok(nil, "volume detach db b")
	n.ok(nil, "volume attach db b")

	n.ok(nil, "volume detach db b")
	n.ok(nil, "volume attach db a --exclusive")
	n.fails(nil, "volume attach db b --dry-run", 8, "not shared")
	if err := user.EndUse(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.fails(nil, "volume attach db b", 8, "clade volume detach e7.1 a") // it may only be rebooting

	// After a detach, the volume moves. Hosts that are attached before any use are meant to share.
	n.ok(nil, "volume detach db a")
	n.ok(nil, "volume attach db b")
	n.ok(nil, "volume attach db a")
}

func TestStatusWarnsOfSharingThatNobodyAskedFor(t *testing.T) {
	t.Parallel()
	n := newUnconfiguredNode(t, "512MiB")
	n.ok(nil, "host add a --mac 02:01:00:00:00:01")
	n.ok(nil, "host add b --mac 02:01:00:00:00:02")
	n.ok(nil, "volume create db --size 1MiB --attach a")
	n.ok(nil, "volume attach db b")
	n.prints("volume show db", "attached to a, b, and shared")
	warns := func() string {
		out, _, _ := n.pipe(nil, "status")
		return strconv.FormatBool(strings.Contains(string(out), "used by a and b without --shared"))
	}
	n.openOn(1)
	n.until("false", warns)
	n.openOn(2)
	n.until("true", warns)
	n.ok(nil, "volume detach e7.1 b")
	n.until("false", warns)
	n.ok(nil, "volume attach db b")
	n.openOn(2)
	n.until("true", warns)
	n.ok(nil, "volume attach e7.1 a --shared")
	n.until("false", warns)
	n.ok(nil, "volume attach db b")
	n.until("false", warns)
	n.ok(nil, "volume detach db a b")
	n.prints("volume show db", "not attached to any host, but stays shared")
}

func TestAnNVMeHostUsesAVolumeFromItsFirstConnectionUntilItsDetach(t *testing.T) {
	t.Parallel()
	s := oneNVMeNode(t)
	n := &oneNode{script: s.script}
	n.ok(nil, "volume create db --size 4MiB")
	n.ok(nil, "host add other --nqn nqn.other")
	key := n.ok(nil, addWeb+" --attach db")
	n.ok(nil, "volume attach db other --dry-run")
	host, err := s.connectWeb(key)
	s.check(err)
	s.until("false", func() string { return strconv.FormatBool(n.volume("volume show db").Unused) })
	host.Close()
	s.until("0", func() string { return strconv.Itoa(len(n.volume("volume show db").NVMe[0].Paths)) })
	n.fails(nil, "volume attach db other", 8, "is in use by web")
	n.ok(nil, "volume detach db web")
	n.ok(nil, "volume attach db other")
}

// Admit is how 'host connect' attaches its own host.
func TestAHostAttachesItselfUnlessThatEndangersData(t *testing.T) {
	t.Parallel()
	n := newUnconfiguredNode(t, "512MiB")
	n.ok(nil, "volume create db --size 1MiB")
	cmd := &cobra.Command{}
	finder := ctl.NewVolumeFinder(cmd)
	if err := cmd.ParseFlags([]string{"--dir", n.work + "/n1"}); err != nil {
		t.Fatal(err)
	}
	macs := map[string]string{"a": "02:01:00:00:00:01", "b": "02:01:00:00:00:02"}
	admit := func(host string, shared, fails bool, want string) {
		t.Helper()
		err := finder.Admit(t.Context(), "db", api.HostSpec{Name: host, MACs: []string{macs[host]}}, shared, nil)
		if got := strings.Join(n.volume("volume show db").Attached, " "); got != want || (err != nil) != fails {
			t.Fatalf("the volume is attached to %q, want %q; %v", got, want, err)
		}
	}
	admit("a", false, false, "a")
	admit("b", false, true, "a")
	user := n.open()
	n.ok(nil, "volume detach db a")
	admit("a", false, false, "") // it may still hold old writes
	if err := user.EndUse(t.Context()); err != nil {
		t.Fatal(err)
	}
	admit("a", false, false, "a")
	admit("b", true, false, "a b")
	n.ok(nil, "volume detach db b")
	admit("b", true, false, "a") // it was fenced
}
