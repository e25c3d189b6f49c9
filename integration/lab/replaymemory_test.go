package lab

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"clade/cluster/poll"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// A node with twelve disks crashes when its journals hold more than its memory. With -lab.long, the
// journals have their largest size, and the node has the 2 GiB that planning.md asks for.
// The kernel enforces the limit as RLIMIT_DATA, which needs no control group.
func TestCrashedNodeReturnsWithinItsMemory(t *testing.T) {
	memoryMiB := rounds(512, 2048)
	l := newLab(t, Spec{Nodes: 1, Disks: 12, Layout: "1+0", DiskBytes: uint64(rounds(2, 32)) * gib, BlockDevices: true})
	c := clientOf(t, openHost(t, l), l, 1)
	want, got := bytes.Repeat([]byte{7}, mib), make([]byte, mib)
	must(t, c.WriteAt(within(t, ample), want, 0))
	must(t, l.Do(FaultPowerLoss, "n1"))
	var journalBytes int64
	for _, path := range l.disksOf(0) {
		journalBytes += fillJournal(t, path)
	}
	if journalBytes <= int64(memoryMiB)*mib {
		t.Fatalf("the journals hold only %d MiB", journalBytes/mib)
	}

	limited := filepath.Join(filepath.Dir(l.Spec.Dir), "limited")
	script := fmt.Sprintf("#!/bin/sh\nulimit -d %d && exec '%s' \"$@\"\n", memoryMiB<<10, l.Spec.Binary)
	must(t, os.WriteFile(limited, []byte(script), 0o755))
	must(t, l.Install("n1", limited))
	online := func() int {
		log, err := os.ReadFile(l.LogPath("n1"))
		must(t, err)
		if _, why, crashed := bytes.Cut(log, []byte("fatal error: ")); crashed {
			t.Fatalf("the node has crashed: %.100s", why)
		}
		return bytes.Count(log, []byte("disk online"))
	}
	before := online()
	must(t, l.Do(FaultRestart, "n1"))
	for ctx := within(t, ample); online() < before+l.Spec.Disks; {
		if !poll.Sleep(ctx, 100*time.Millisecond) {
			t.Fatalf("only %d disks have returned", online()-before)
		}
	}
	must(t, c.ReadAt(within(t, ample), got, 0))
	if !bytes.Equal(got, want) {
		t.Error("the volume has other data than was written")
	}
	processes, err := l.processesOf("n1")
	must(t, err)
	for _, p := range processes {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid))
		t.Logf("%d MiB replayed: %s", journalBytes/mib, regexp.MustCompile(`Vm(HWM|Data).*`).FindAll(status, -1))
	}
}

// fillJournal writes committed records until just before a checkpoint would begin, and leaves the
// disk as a crash does. Load from hosts could not stop all disks at that point.
func fillJournal(t *testing.T, path string) (journalBytes int64) {
	dev, err := device.OpenFile(path)
	must(t, err)
	defer dev.Close()
	d, err := store.Open(dev, store.Config{})
	must(t, err)
	ask := func(r raid.DiskRequest) {
		*r.Env() = raid.Envelope{Vol: 1000, Disk: d.Identity().Disk, From: 1, Epoch: 1, Stream: 1}
		replies := slices.Clone(d.Step(0, []raid.DiskRequest{r}))
		for d.SyncWanted() {
			job := d.BeginSync()
			replies = append(replies, d.EndSync(job, job.Run())...)
		}
		must(t, d.Failed())
		for _, reply := range replies {
			if reply.Kind == raid.RepNack {
				t.Fatalf("%T: %+v", r, reply)
			}
		}
	}
	ask(&raid.ReqShards{Shards: []raid.ShardRef{{Gen: 1, Regions: 2}}})
	ask(&raid.ReqFence{})
	ask(&raid.ReqStart{})
	rec := raid.Record{Epoch: 1, Parts: raid.DiskSet{d.Identity().Disk}}
	for i := range uint32(raid.BlocksPerRegion) { // with gaps, or they would bypass the journal
		rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: 2 * i, Data: make([]byte, raid.BlockBytes)})
	}
	for d.Status().JournalBytes < d.Status().JournalSize/4-2*mib {
		rec.Prev = rec.Seq
		rec.Seq++
		ask(&raid.ReqPrepare{Rec: &rec, Commit: rec.Prev})
	}
	return d.Status().JournalBytes
}
