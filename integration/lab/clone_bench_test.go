package lab

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
)

// goldenBytes is how much data the parent holds. Its size is far larger.
const goldenBytes = 256 * mib

// cloneBench is a lab with a thin parent in slot 1, and a snapshot of it.
type cloneBench struct {
	l *Lab
	h *Host
}

func (c cloneBench) clade(b *testing.B, format string, args ...any) string {
	out, err := c.l.Run(within(b, ample), 0, append(strings.Fields(fmt.Sprintf(format, args...)), c.l.via("n1")...))
	must(b, err)
	return out
}

func (c cloneBench) volumes(b *testing.B, pattern string) (list []report.VolumeStatus) {
	must(b, json.Unmarshal([]byte(c.clade(b, "volume list %s --json", pattern)), &list))
	return list
}

// accessPattern is a number of requests of one size, 16 at a time, each for another place.
type accessPattern struct {
	name          string
	bytes, count  int
	write, random bool
}

// run returns how long the requests take.
func (p accessPattern) run(b *testing.B, c *initiator.Client) time.Duration {
	places := rand.Perm(goldenBytes / p.bytes)
	if !p.random {
		slices.Sort(places)
	}
	const depth = 16
	began := time.Now()
	group, ctx := errgroup.WithContext(b.Context())
	for worker := range depth {
		group.Go(func() (err error) {
			data, request := bytes.Repeat([]byte{7}, p.bytes), c.ReadAt
			if p.write {
				request = c.WriteAt
			}
			for i := worker; i < p.count && err == nil; i += depth {
				err = request(ctx, data, int64(places[i]*p.bytes))
			}
			return err
		})
	}
	must(b, group.Wait())
	return time.Since(began)
}

// BenchmarkClones measures the time to clone and to flatten, the space that clones use, and their
// rates as a share of a thin volume's, by turns. Run it with -benchtime 3x, and -lab.long to add a
// SAN with MTU 1500.
func BenchmarkClones(b *testing.B) {
	for _, mtu := range []int{9000, 1500}[:rounds(1, 2)] {
		b.Run(fmt.Sprint("mtu", mtu), func(b *testing.B) {
			l := newLab(b, Spec{Nodes: 3, Slots: -1, MTU: mtu, DiskBytes: 16 * gib})
			c := cloneBench{l, openHost(b, l)}
			c.clade(b, "volume create golden --size 1TiB --thin")
			accessPattern{bytes: 64 << 10, count: goldenBytes >> 16, write: true}.run(b, clientOf(b, c.h, l, 1))
			c.clade(b, "snapshot create golden v1")
			for _, p := range []accessPattern{
				{name: "read-4KiB", bytes: 4 << 10, count: 30_000, random: true},
				{name: "read-64KiB", bytes: 64 << 10, count: goldenBytes >> 16},
				{name: "first-write-4KiB", bytes: 4 << 10, count: 8000, random: true, write: true},
				{name: "first-write-64KiB", bytes: 64 << 10, count: 768, write: true},
			} {
				b.Run(p.name, func(b *testing.B) { c.compare(b, p) })
			}
			b.Run("flatten", c.flatten)
			b.Run("copy", c.copy)
			b.Run("create", c.create)
		})
	}
}

// compare reads the parent and a new clone, or writes to a new thin volume and a new clone. The
// clone's owner is never the parent's, so inherited blocks cross the network.
func (c cloneBench) compare(b *testing.B, p accessPattern) {
	var took [2]time.Duration
	for b.Loop() {
		c.clade(b, "volume clone golden@v1 clone --slot 2")
		c.clade(b, "volume create thin --slot 3 --size 1TiB --thin")
		if parent := owner(b, c.l, 1); owner(b, c.l, 2) == parent {
			must(b, c.l.Place(b.Context(), 2, map[bool]string{true: "n2", false: "n1"}[parent == "n1"]))
		}
		slots := []uint8{1, 2}
		if p.write {
			slots[0] = 3
		}
		for i, slot := range slots {
			client := clientOf(b, c.h, c.l, slot)
			must(b, client.ReadAt(b.Context(), make([]byte, 512), 0)) // discovery is not measured
			took[i] += p.run(b, client)
			must(b, client.EndUse(b.Context()))
			must(b, client.Close())
		}
		c.clade(b, "volume delete clone --yes --force")
		c.clade(b, "volume delete thin --yes --force")
	}
	b.ReportMetric(float64(b.N*p.count)/took[0].Seconds(), "thin-IOPS")
	b.ReportMetric(float64(b.N*p.count)/took[1].Seconds(), "clone-IOPS")
	b.ReportMetric(took[0].Seconds()/took[1].Seconds(), "clone/thin")
}

func (c cloneBench) flatten(b *testing.B) {
	var took time.Duration
	for b.Loop() {
		c.clade(b, "volume clone golden@v1 clone")
		began := time.Now()
		c.clade(b, "volume flatten clone")
		took += time.Since(began)
		c.clade(b, "volume delete clone --yes")
	}
	b.ReportMetric(float64(b.N)*goldenBytes/1e6/took.Seconds(), "flattened-MB/s")
}

// copy compares `volume create --from` with creating a volume and filling it from a host, by turns.
func (c cloneBench) copy(b *testing.B) {
	var copying, writing time.Duration
	for b.Loop() {
		began := time.Now()
		c.clade(b, "volume create copy --from golden@v1 --slot 2 --thin")
		copying += time.Since(began)
		began = time.Now()
		c.clade(b, "volume create thin --slot 3 --size 1TiB --thin")
		writing += time.Since(began)
		client := clientOf(b, c.h, c.l, 3)
		must(b, client.ReadAt(b.Context(), make([]byte, 512), 0)) // discovery is not measured
		writing += accessPattern{bytes: 1 << 20, count: goldenBytes >> 20, write: true}.run(b, client)
		must(b, client.Close())
		c.clade(b, "volume delete copy --yes --force")
		c.clade(b, "volume delete thin --yes --force")
	}
	b.ReportMetric(float64(b.N)*goldenBytes/1e6/copying.Seconds(), "copied-MB/s")
	b.ReportMetric(writing.Seconds()/copying.Seconds(), "copy/host")
}

// create runs 50 commands one after the other. Each returns when its clone is served.
func (c cloneBench) create(b *testing.B) {
	const count = 50
	var took, slowest time.Duration
	var allocated, written uint64
	for b.Loop() {
		for i := range count {
			began := time.Now()
			c.clade(b, "volume clone golden@v1 vm%d", i)
			took, slowest = took+time.Since(began), max(slowest, time.Since(began))
		}
		for _, v := range c.volumes(b, "vm*") {
			allocated, written = allocated+v.AllocatedBytes, written+v.WrittenBytes
			c.clade(b, "volume delete %s --yes", v.Name)
		}
	}
	b.ReportMetric(took.Seconds()/float64(b.N), "s/50-clones")
	b.ReportMetric(slowest.Seconds(), "s/slowest-clone")
	b.ReportMetric(float64(allocated)/mib/float64(b.N*count), "allocated-MiB/clone")
	b.ReportMetric(float64(written)/1024/float64(b.N*count), "written-KiB/clone")
}
