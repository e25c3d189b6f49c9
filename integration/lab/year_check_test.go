package lab

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"clade/aoe/initiator"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/integration/wait"
	"clade/raid"
)

const movedBlocksMetric = "clade_moved_blocks_total"

// figure is one result of a measurement.
type figure struct {
	name  string
	value float64
	noise float64 // by how much it may grow, beyond a quarter; 0: without limit
}

func (f figure) String() string { return fmt.Sprintf("%.0f", f.value) }

// measure verifies the volumes, keeps a recovery point of each, and returns the figures.
func (y *year) measure(stage string) (figures []figure) {
	add := func(name string, value, noise float64) { figures = append(figures, figure{name, value, noise}) }
	y.keepRecoveryPoints()
	var snapshots int64
	for _, v := range y.volumes {
		snapshots += v.hours.Load()
		y.handOff(v, "n2")
	}
	if *yearFor > 0 && y.rounds > 0 {
		y.awaitSweeps()
	}
	// The scans below fill n1's caches by varying amounts, which would hide a slow leak.
	add("heap of n1 without caches, MiB", (y.heapBytes("n1")-y.emptyHeapBytes)/mib, 8)
	if *yearFor > 0 {
		y.saveHeapProfile(stage)
	}
	for _, v := range y.volumes {
		reads := y.readsPerMiB(v)
		// A clone also reads what is left of its origin, which is scattered by its own writes.
		if *yearFor > 0 && stage == "end" && v.name != "clone" && reads > y.readsMax {
			y.t.Errorf("%s takes %.0f disk reads per MiB, want at most %.0f", v.name, reads, y.readsMax)
		}
		add(v.name+": disk reads per MiB", reads, 16)
		add(v.name+": MiB used in its pool", float64(y.idleStatus(v).Space.UsedBytes)/mib, 8)
	}
	add("heap of n1 for volumes, MiB", (y.heapBytes("n1")-y.emptyHeapBytes)/mib, 32)
	add("cluster metadata, KiB", float64(len(y.prod.run("state export -")))/1024, 8)
	add("data directory of n1, MiB", y.bytesBelow(y.prod.l.DataDir("n1"))/mib, 32)
	add("backup repository, MiB", y.bytesBelow(y.dir)/mib, float64(3*y.volumeBytes/mib))
	c := y.capacity()
	add("allocated without the ballast, MiB", float64(c.AllocatedBytes-y.ballastBytes)/mib, 128)
	add("allocated, % of the capacity", 100*float64(c.AllocatedBytes)/float64(c.UsableBytes), 0)
	moved := y.movedBlocks
	for _, node := range y.prod.l.NodeNames() {
		moved += y.metric(node, movedBlocksMetric)
	}
	add("blocks moved", moved, 0)
	add("snapshots taken", float64(snapshots), 0)
	add("faults", float64(y.rounds), 0)
	y.t.Logf("hour %d: measured the %s: %v", y.hours(), stage, figures)
	return figures
}

// awaitSweeps waits until automatic defragmenting and shrinking have ended. They start at most once
// a minute, which is days in this test, so the figures would depend on when they last ran.
func (y *year) awaitSweeps() {
	for _, v := range y.volumes {
		y.handOff(v, "n3") // a new owner does not wait for that minute
	}
	const quiet = 15 * time.Second // an owner measures the fragmentation after 10 s
	busyAt := time.Now()
	y.prod.await("the end of all sweeps", func(s *NodeStatus) bool {
		for _, v := range s.Volumes {
			if f := v.Fragmentation(); f != nil && (f.Running || v.Space.Shrinking != nil) {
				busyAt = time.Now()
			}
		}
		return time.Since(busyAt) > quiet
	})
}

// compare prints the figures, and checks that they have stopped growing.
func (y *year) compare(start, middle, end []figure) {
	table := fmt.Sprintf("\n%-36s %10s %10s %10s", "", "start", "middle", "end")
	for i, f := range end {
		before := middle[i].value
		table += fmt.Sprintf("\n%-36s %10.1f %10.1f %10.1f", f.name, start[i].value, before, f.value)
		if y.settledHours > 0 && f.noise > 0 && f.value > 1.25*before+f.noise {
			y.t.Errorf("%s: still grows, from %.1f to %.1f", f.name, before, f.value)
		}
	}
	y.t.Log(table)
}

// readsPerMiB reads a volume in order, through a new owner, whose cache is empty.
func (y *year) readsPerMiB(v *yearVolume) float64 {
	if v.name == "clone" {
		y.handOff(y.volumes[1], "n3") // the parent's cache must be empty too
	}
	y.handOff(v, "n1")
	before := y.diskReads()
	if *yearFor > 0 {
		wait.Until(y.t, "the end of background reads", func() bool {
			previous := before
			time.Sleep(time.Second)
			before = y.diskReads()
			return before == previous
		})
	}
	y.dropPageCaches()
	if err := v.scan(within(y.t, ample)); err != nil {
		y.t.Fatalf("%s: %v", v.name, err)
	}
	return (y.diskReads() - before) / float64(y.volumeBytes/mib)
}

func (y *year) dropPageCaches() {
	for _, node := range y.prod.l.NodeNames() {
		disk, err := os.Open(y.prod.l.diskPath(node, 0))
		must(y.t, err)
		must(y.t, unix.Fadvise(int(disk.Fd()), 0, 0, unix.FADV_DONTNEED))
		must(y.t, disk.Close())
	}
}

// diskReads returns the kernel's count of reads from the cluster's disks.
func (y *year) diskReads() (sum float64) {
	for _, node := range y.prod.l.NodeNames() {
		device, err := os.Readlink(y.prod.l.diskPath(node, 0))
		must(y.t, err)
		stat, err := os.ReadFile(filepath.Join("/sys/block", filepath.Base(device), "stat"))
		must(y.t, err)
		sum += y.firstNumber(string(stat))
	}
	return sum
}

func (y *year) firstNumber(text string) float64 {
	n, err := strconv.ParseFloat(strings.Fields(text)[0], 64)
	must(y.t, err)
	return n
}

func (y *year) metric(node, name string) float64 {
	var text []byte
	wait.NoError(y.t, func() (err error) {
		text, err = y.prod.l.Metrics(y.t.Context(), node)
		return err
	})
	_, rest, found := strings.Cut(string(text), "\n"+name+" ")
	if !found {
		y.t.Fatalf("%s has no metric %s", node, name)
	}
	return y.firstNumber(rest)
}

// bytesBelow leaves out the event log, which takes longer than a run to reach its limit.
func (y *year) bytesBelow(dir string) (sum float64) {
	wait.NoError(y.t, func() error { // a file may vanish meanwhile
		sum = 0
		return filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil && !strings.HasPrefix(info.Name(), "events.jsonl") {
				sum += float64(info.Size())
			}
			return err
		})
	})
	return sum
}

// idleStatus returns a volume's status once its deleted snapshots have been freed.
func (y *year) idleStatus(v *yearVolume) (status report.VolumeStatus) {
	y.prod.await("the end of deletions in "+v.name, func(s *NodeStatus) bool {
		for _, status = range s.Volumes {
			if status.Name == v.name {
				return status.Space.Known && !status.Space.Deleting
			}
		}
		return false
	})
	return status
}

// keepRecoveryPoints makes the replicas retain the current contents of their volumes.
func (y *year) keepRecoveryPoints() {
	ctx := within(y.t, ample)
	var syncs errgroup.Group
	for _, v := range y.volumes {
		syncs.Go(func() error {
			return throughFaults(ctx, func() error {
				_, err := y.api.Replication().Sync(ctx, v.name)
				return err
			})
		})
	}
	must(y.t, syncs.Wait())
	for _, v := range y.volumes {
		var point string
		wait.NoError(y.t, func() error { // the next point may replace this one
			list := y.snapshotsAt(y.dr, v.name)
			point = list[len(list)-1].Name
			return y.dr.command("snapshot keep %s@%s", v.name, point).Run()
		})
		v.points[point] = slices.Clone(v.pages)
	}
}

func (y *year) snapshotsAt(s *site, volume string) []api.Snapshot {
	list, err := y.clientAt(s, "n1").Snapshots(within(y.t, ample), volume)
	must(y.t, err)
	return list
}

// verifyCopies compares every byte of the retained snapshots, recovery points and backups.
func (y *year) verifyCopies() {
	for _, v := range y.volumes {
		for hour, want := range v.snapshots {
			y.verifySnapshot(y.prod, fmt.Sprint(v.name, "@h", hour), want)
		}
		y.dr.run("volume attach %s --everybody", v.name)
		for point, want := range v.points {
			y.verifySnapshot(y.dr, v.name+"@"+point, want)
		}
		if len(v.backups) != y.backups {
			y.t.Errorf("%s has %d backups, want %d", v.name, len(v.backups), y.backups)
		}
		file := filepath.Join(y.dir, "image")
		for at, want := range v.backups {
			y.prod.run("backup extract %s@%s %s --force", v.name, at, file)
			got, err := os.ReadFile(file)
			must(y.t, err)
			must(y.t, want.verify("the backup "+v.name+"@"+at, got))
		}
		y.t.Logf("%s: verified %d snapshots, %d recovery points and %d backups",
			v.name, len(v.snapshots), len(v.points), len(v.backups))
	}
}

func (y *year) verifySnapshot(s *site, snapshot string, want pages) {
	ctx := within(y.t, ample)
	s.run("snapshot export %s --slot 8", snapshot)
	c, err := s.host.NewClient(initiator.Config{MAC: y.checker, Shelf: s.l.Spec.Shelf, Slot: 8})
	must(y.t, err)
	got := make([]byte, y.volumeBytes)
	must(y.t, c.ReadAt(ctx, got, 0))
	must(y.t, c.EndUse(ctx))
	must(y.t, c.Close())
	s.run("snapshot unexport 8")
	must(y.t, want.verify(snapshot, got))
}

// accountForSpace deletes all snapshots. Only the live data and its map may remain.
func (y *year) accountForSpace() {
	ctx := within(y.t, 2*ample)
	y.prod.run("volume flatten clone")
	for _, v := range y.volumes {
		y.prod.run("replication stop %s --yes", v.name)
		y.prod.run("backup schedule %s --off", v.name)
		for hour := range v.snapshots {
			_, err := y.api.DeleteSnapshot(ctx, v.name, fmt.Sprint("h", hour), api.ActionOptions{})
			must(y.t, err)
		}
	}
	y.prod.run("snapshot delete thin@origin --yes")
	for _, v := range y.volumes {
		y.expectOnlyLiveData(v)
	}
	if *yearFor > 0 { // a pool waits for a minute before it shrinks
		wait.For(y.t, "unused space returns to the disks", y.capacity, func(c *api.Capacity) bool {
			return c.AllocatedBytes-y.ballastBytes <= 3*128*mib // two parts for each volume
		})
	}
	for _, v := range y.volumes {
		must(y.t, v.scan(ctx))
		v.host.Close()
		y.prod.run("volume delete %s --yes --force", v.name)
	}
	y.prod.run("volume delete ballast --yes")
	wait.For(y.t, "empty disks", y.capacity, func(c *api.Capacity) bool { return c.AllocatedBytes == 0 })
}

func (y *year) expectOnlyLiveData(v *yearVolume) {
	tree := (3 + y.volumeBytes/(2*mib)) * raid.BlockBytes // three levels, and a leaf for each 2 MiB
	want := v.pages.dataBytes() + tree
	var optional uint64
	switch v.name {
	case "thick": // it has reserved the space for its data outside of the pool
		want = tree
	case "clone": // the flatten has built a second tree, where blocks were still inherited
		optional = tree
	}
	wait.NoError(y.t, func() error {
		if used := y.idleStatus(v).Space.UsedBytes; used < want || used > want+optional {
			return fmt.Errorf("%s uses %d bytes, want %d; its snapshots: %+v",
				v.name, used, want, y.snapshotsAt(y.prod, v.name))
		}
		return nil
	})
}
