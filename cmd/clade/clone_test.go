package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"clade/cluster/core/report"
)

// prints runs a command, and checks that its output contains some texts.
func (n *oneNode) prints(line string, want ...string) {
	n.t.Helper()
	out := strings.Join(strings.Fields(string(n.ok(nil, line))), " ")
	for _, text := range want {
		if !strings.Contains(out, text) {
			n.t.Errorf("clade %s: the output lacks %q: %s", line, text, out)
		}
	}
}

func (n *oneNode) volume(line string) (v report.VolumeStatus) {
	n.t.Helper()
	if err := json.Unmarshal(n.ok(nil, line+" --json"), &v); err != nil {
		n.t.Fatal(err)
	}
	return v
}

// untilPrints repeats a command until its output contains a text.
func (n *oneNode) untilPrints(line, want string) {
	n.t.Helper()
	n.until(want, func() string {
		out, _, _ := n.pipe(nil, line)
		return strings.Join(strings.Fields(string(out)), " ")
	})
}

func TestCloneCommands(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	n.ok(nil, "volume create golden --size 4MiB --unit 16KiB")
	n.ok(nil, "snapshot create golden v1")
	n.prints("volume clone golden@v1 vm1", "e7.2 (vm1), 4.0 MiB, layout 1+0", "a clone of golden@v1")
	v := n.volume("volume clone golden@v1 --size 1GiB --slot 9 --serial abc --strict --macs 2 --disks 1 --thin")
	if v.Name != "vol9" || v.SizeBytes != 1<<30 || v.Serial != "abc" || v.UnitBytes != 16<<10 || v.MACsPerPath != 2 {
		t.Errorf("the flags, or the parent's unit, had no effect: %+v", v)
	}
	n.fails(nil, "volume clone golden@v1 vm1", 5, "already used")
	n.fails(nil, "volume clone golden@v2", 6, `Did you mean "v1"`)
	n.fails(nil, "volume clone golden@", 2, "names no snapshot")
	n.fails(nil, "volume clone silver", 6, "no volume")
	n.fails(nil, "volume clone golden@v1 --size 1MiB", 2, "less than")
	n.fails(nil, "volume clone golden@v1 --thin=false", 2, "thin")
	n.fails(nil, "volume clone golden@v1 a --name b", 2, "two names")
	n.fails(nil, "volume flatten golden", 4, "not a clone")
	n.fails(nil, "volume flatten vm1 --cancel --no-wait", 2, "cannot be combined")
	n.fails(nil, "volume delete golden --yes --force", 4, "clade volume flatten")
	n.fails(nil, "volume delete golden", 4, "vol9") // before it asks for confirmation
	n.fails(nil, "snapshot delete golden@v1", 8, "vol9")

	n.prints("volume list", "ORIGIN", "golden@v1")
	n.prints("volume list --filter parent=golden --json", `"parent": "golden"`)
	n.prints("status", "golden@v1")
	n.prints("volume show golden", "clones vm1, vol9")
	n.prints("snapshot list golden", "clones vm1, vol9")
	n.prints("volume flatten vm1 --cancel", "a clone of golden@v1")
	n.prints("volume flatten vm1", "independent")
	n.fails(nil, "volume flatten vm1 --cancel", 4, "has completed")
	n.ok(nil, "volume delete vol9 --yes")
	n.ok(nil, "snapshot delete golden@v1 --yes")

	if _, said, _ := n.pipe(nil, "volume clone golden live"); !strings.Contains(said, "pins a snapshot") {
		t.Errorf("no warning about the snapshot that a live clone pins: %q", said)
	}
	n.ok(nil, "volume clone live flat --flatten")
	n.untilPrints("volume show flat", "independent")
	n.ok(nil, "volume delete live --yes")
	n.untilPrints("snapshot list golden", "no snapshots")
}

func TestACloneIsAFullVolume(t *testing.T) {
	t.Parallel()
	const kib, mib = 1 << 10, 1 << 20
	n, golden := newOneNode(t), make([]byte, 6*mib)
	n.ok(nil, "volume create golden --size 4MiB --thin")
	n.change(1, golden, 512, 3*mib, false)
	n.ok(nil, "snapshot create golden v1")
	n.ok(nil, "volume clone golden@v1 vm --slot 2")
	image := bytes.Clone(golden)
	n.change(1, golden, 0, 4*mib, false)
	n.ok(nil, "snapshot create golden v2")
	n.ok(nil, "snapshot rollback golden@v1 --yes")
	n.ok(nil, "volume rename golden base")

	n.change(2, image, 8*kib+512, 40*kib+1024, true)
	n.change(2, image, mib-512, mib+512, false)
	n.ok(nil, "snapshot create vm a")
	first := bytes.Clone(image[:4*mib])
	n.ok(nil, "volume grow vm --size 6MiB")
	n.ok(nil, "volume limit vm --iops 100000")
	n.change(2, image, 2*mib+512, 5*mib, false)
	n.ok(nil, "snapshot create vm b")
	n.has(2, image)
	n.ok(nil, "snapshot export vm@a --slot 3")
	n.ok(nil, "volume clone vm@a child --slot 4")
	n.ok(nil, "volume create copy --from vm@b --slot 5")
	full := n.ok(nil, "snapshot send vm@a")
	n.ok(full, "snapshot receive e7.6")
	n.has(6, first)
	n.ok(n.ok(nil, "snapshot send vm@b --from a"), "snapshot receive e7.6")
	n.ok(nil, "volume clone base@v2 unwritten --slot 7")
	n.fails(full, "snapshot receive e7.7", 4, "has data")
	n.ok(nil, "volume delete unwritten --yes")
	n.ok(nil, "volume scrub vm")

	check := func() {
		t.Helper()
		for slot, want := range map[uint8][]byte{2: image, 3: first, 4: first, 5: image, 6: image} {
			n.has(slot, want)
		}
	}
	check()
	n.ok(nil, "volume flatten vm")
	n.ok(nil, "volume delete base --yes")
	n.nodes["n1"].Stop()
	n.start("n1")
	n.wait("n1", "HEALTHY")
	check()
	n.ok(nil, "snapshot rollback vm@a --yes")
	n.has(2, first)
}

// fillDisk creates a thick volume that leaves only a few MiB of the disk free. It first lets pools
// finish growing: a part that a busy disk creates too late is replaced by a smaller one.
func (n *oneNode) fillDisk(leaveMiB uint64) {
	n.t.Helper()
	var status *report.LocalStatus
	n.until("no pool grows", func() string {
		state, err := n.nodes["n1"].State(n.t.Context())
		if err == nil {
			status, err = n.nodes["n1"].Status(n.t.Context())
		}
		if err != nil {
			n.t.Fatal(err)
		}
		for _, v := range status.Volumes {
			conf := state.Volume(v.ID)
			if conf.Growth != nil || (conf.Pool != nil && (!v.Space.Known || conf.Pool.Low(v.Space.FreeBytes))) {
				return v.Name + " grows"
			}
		}
		return "no pool grows"
	})
	n.ok(nil, fmt.Sprintf("volume create filler --size %dMiB", status.Disks[0].FreeMiB-leaveMiB))
}
