package lab

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"clade/aoe/initiator/load"
)

const (
	tib          = 1 << 40
	largestDrive = 15e12
	markBytes    = 64 << 10
)

// largeLab is a cluster with sparse 15 TB disks and links of 1 Gbit/s, and a volume in slot 1.
type largeLab struct {
	mover
	marks []int64 // offsets all over the volume, outside the range of the load
	load  *verifyingLoad
	lost  int // leases that are accounted for
}

func newLargeLab(t *testing.T, disks int) *largeLab {
	l := newLab(t, Spec{Slots: -1, Disks: disks, DiskBytes: largestDrive, Hardware: Hardware{LinkRate: 1e9}})
	return &largeLab{mover: mover{t: t, l: l, h: openHost(t, l)}}
}

// run runs a command on the first node.
func (c *largeLab) run(format string, args ...any) string {
	c.t.Helper()
	return c.clade("n1", strings.Fields(fmt.Sprintf(format, args...))...)
}

func markAt(offset int64) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%016x", offset), markBytes/16)
}

func (c *largeLab) writeMarks(offsets ...int64) {
	client := clientOf(c.t, c.h, c.l, 1)
	for _, offset := range offsets {
		must(c.t, client.WriteAt(within(c.t, ample), markAt(offset), offset))
	}
	c.marks = append(c.marks, offsets...)
}

func (c *largeLab) checkMarks(slot uint8) {
	c.t.Helper()
	client, got := clientOf(c.t, c.h, c.l, slot), make([]byte, markBytes)
	for _, offset := range c.marks {
		must(c.t, client.ReadAt(within(c.t, ample), got, offset))
		if !bytes.Equal(got, markAt(offset)) {
			c.t.Fatalf("slot %d has wrong data at byte %d", slot, offset)
		}
	}
	must(c.t, client.Close())
}

// leasesLost counts how often nodes have logged that their lease ran out.
func (c *largeLab) leasesLost() (n int) {
	for _, node := range c.l.NodeNames() {
		text, err := os.ReadFile(c.l.LogPath(node))
		must(c.t, err)
		n += bytes.Count(text, []byte("the lease is not valid"))
	}
	return n
}

// step does something, waits until the cluster is healthy, and checks the data.
func (c *largeLab) step(name string, do func()) {
	c.t.Helper()
	began := time.Now()
	do()
	c.ended()
	c.load.progress(50)
	c.checkMarks(1)
	c.t.Logf("step %s: %s", name, time.Since(began).Round(100*time.Millisecond))
}

// calmStep is a step without a fault.
func (c *largeLab) calmStep(name string, do func()) {
	c.t.Helper()
	c.step(name, do)
	c.keptLeases(name)
}

// keptLeases checks that no further lease was lost. Only a long run has the machine to itself, so
// only there a lost lease is Clade's fault.
func (c *largeLab) keptLeases(name string) {
	c.t.Helper()
	lost := c.leasesLost() - c.lost
	c.lost += lost
	if lost > 0 && *long {
		c.t.Errorf("%s: %d leases were lost without a fault", name, lost)
	}
}

// replaceDisk replaces disk 1, which n1 has, with a new one.
func (c *largeLab) replaceDisk() {
	path := c.l.diskPath("n1", c.l.Spec.Disks)
	must(c.t, os.WriteFile(path, nil, 0o600))
	must(c.t, os.Truncate(path, largestDrive))
	must(c.t, makeBlockDevice(path, largestDrive))
	c.run("disk replace 1 %s", path)
	c.await("the old disk is empty", func(s *NodeStatus) bool { return usedMiB(s, 1) == 0 })
}

// With -lab.long, each node has twelve disks, and the volume has 100 TiB.
func TestTheLifeOfALargeVolume(t *testing.T) {
	if testing.Short() {
		t.Skip("it formats several large disks")
	}
	t.Parallel()
	c, size := newLargeLab(t, rounds(2, 12)), int64(rounds(tib/8, 100*tib))
	c.lost = c.leasesLost()
	c.run("volume create large --slot 1 --layout 2+1 --size %d --extent 32GiB", size) // the default at 100 TiB
	c.l.Spec.Slots = 1
	for i := range int64(rounds(8, 40)) {
		c.writeMarks(size - markBytes - i*(size/41&^4095))
	}
	c.load = startLoad(t, c.h, c.l, 1, func(cfg *load.RunConfig) { cfg.Clients, cfg.Depth = 2, 1 })
	c.keptLeases("creation")

	c.calmStep("snapshot", func() { c.run("snapshot create large@first") })
	c.calmStep("send", func() {
		args := append([]string{"snapshot", "send", "large@first"}, c.l.via("n1")...)
		stream, err := c.l.Run(within(t, ample), 0, args)
		must(t, err)
		for _, offset := range c.marks {
			if !strings.Contains(stream, string(markAt(offset)[:4096])) {
				t.Errorf("the stream lacks the data at byte %d", offset)
			}
		}
	})
	c.calmStep("clone and flatten", func() {
		c.run("volume clone large@first copy --slot 2")
		c.checkMarks(2)
		c.run("volume flatten copy")
		c.checkMarks(2)
		c.run("volume delete copy --yes --force")
	})
	c.calmStep("grow", func() {
		size += size / 32
		c.run("volume grow large --yes --size %d", size)
		c.writeMarks(size - markBytes)
	})
	c.step("failover and return", func() {
		node := owner(t, c.l, 1)
		must(t, c.l.Do(FaultKill, node))
		c.load.progress(50)
		c.checkMarks(1)
		c.writeMarks(gib, 2*gib)
		must(t, c.l.Do(FaultRestart, node))
	})
	c.lost = c.leasesLost()
	c.calmStep("disk replacement", c.replaceDisk)
	c.calmStep("scrub", func() {
		found, err := c.l.Scrub(within(t, ample), 1)
		if err != nil || found.Bad+found.Odd+found.Lost > 0 {
			t.Errorf("the scrub found %+v: %v", found, err)
		}
	})
	c.calmStep("migration", func() {
		c.run("volume migrate large --layout 1+2")
		c.await("the new layout", func(s *NodeStatus) bool { return s.Volumes[0].Layout == "1+2" })
	})
	c.load.stop()
	c.run("volume delete large --yes --force")
	c.l.Spec.Slots = 0
	for _, d := range c.ended().Disks {
		if d.UsedMiB != 0 {
			t.Errorf("disk %d still has %d MiB allocated", d.ID, d.UsedMiB)
		}
	}
	c.keptLeases("deletion")
	for _, node := range c.l.NodeNames() {
		text, err := c.l.Metrics(within(t, ample), node)
		must(t, err)
		t.Logf("turns of %s: %s", node, slowTurns.FindAll(text, -1))
	}
}

var slowTurns = regexp.MustCompile(`core_turn_seconds_bucket\{le="(0\.02|0\.1|\+Inf)"\} \S+`)
