package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/cluster/core/wire"
)

const (
	agedBytes   = 2048 * mib
	wideBytes   = 64 << 30
	agedChunk   = 64 << 10
	agedBlock   = 4096
	agedChanges = 40_000 // random writes between a snapshot and its deletion
)

// agedVolume is a volume whose neighboring blocks are stored far apart, as they are after a long
// time of random writes.
type agedVolume struct {
	l      *Lab
	c      *initiator.Client
	blocks []int // the blocks that the benchmarks overwrite
}

// newFullVolume returns a thin volume of 2 GiB that was filled in random order.
func newFullVolume(b *testing.B) *agedVolume {
	v := &agedVolume{l: newLab(b, Spec{Nodes: 3, Slots: -1, DiskBytes: 2 * agedBytes})}
	v.clade(b, "volume", "create", "--slot", "1", "--size", "2GiB", "--thin")
	v.c = clientOf(b, openHost(b, v.l), v.l, 1)
	v.write(b, rand.Perm(agedBytes/agedChunk), agedChunk)
	v.blocks = rand.Perm(agedBytes / agedBlock)
	return v
}

// newWideVolume returns the worst case: a thick volume of 64 GiB, whose 512 bitmap pages are eight
// times as many as one step of a deletion may change. The first deletion frees blocks in all pages.
// Later writes reuse them in the order of arrival, so that neighbors rarely share a page.
func newWideVolume(b *testing.B) *agedVolume {
	v := &agedVolume{l: newLab(b, Spec{Nodes: 3, Slots: -1, DiskBytes: wideBytes})}
	v.clade(b, "volume", "create", "--slot", "1", "--size", "64GiB")
	v.c = clientOf(b, openHost(b, v.l), v.l, 1)
	for range agedChanges {
		v.blocks = append(v.blocks, rand.IntN(wideBytes/agedBlock))
	}
	for range 2 {
		v.snapshotAndOverwrite(b)
		v.deleteSnapshot(b, "old")
	}
	return v
}

func (v *agedVolume) snapshotAndOverwrite(b *testing.B) {
	v.clade(b, "snapshot", "create", "1", "old")
	rand.Shuffle(len(v.blocks), reflect.Swapper(v.blocks))
	v.write(b, v.blocks[:agedChanges], agedBlock)
}

func (v *agedVolume) clade(b *testing.B, args ...string) string {
	out, err := v.l.Run(within(b, ample), 0, append(args, v.l.via("n1")...))
	must(b, err)
	return out
}

// write writes the pieces of the given size that have these numbers, 16 at a time.
func (v *agedVolume) write(b *testing.B, pieces []int, size int) {
	group, ctx := errgroup.WithContext(b.Context())
	group.SetLimit(16)
	data := bytes.Repeat([]byte{1}, size)
	for _, i := range pieces {
		group.Go(func() error { return v.c.WriteAt(ctx, data, int64(i)*int64(size)) })
	}
	must(b, group.Wait())
}

// load keeps depth random writes in flight, and counts them until stop is called.
func (v *agedVolume) load(b *testing.B, depth int, writes *atomic.Int64) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var group errgroup.Group
	for range depth {
		group.Go(func() error {
			for data := bytes.Repeat([]byte{2}, agedBlock); ctx.Err() == nil; writes.Add(1) {
				at := int64(v.blocks[rand.IntN(len(v.blocks))]) * agedBlock
				if err := v.c.WriteAt(b.Context(), data, at); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return func() {
		cancel()
		must(b, group.Wait())
	}
}

// deleteSnapshot returns how long it takes to free the snapshot's blocks. The time includes the
// command, and up to 0.3 s until status reports the end.
func (v *agedVolume) deleteSnapshot(b *testing.B, name string) time.Duration {
	others := len(v.snapshots(b)) - 1
	began := time.Now()
	v.clade(b, "snapshot", "delete", "1@"+name, "--yes")
	for ; ; time.Sleep(20 * time.Millisecond) {
		s, err := v.l.AskNode(b.Context(), "n1")
		must(b, err)
		if r := s.Volumes[0].Space; r.Known && r.Snapshots == others && !r.Deleting {
			return time.Since(began)
		}
	}
}

func (v *agedVolume) snapshots(b *testing.B) (list []wire.Snapshot) {
	must(b, json.Unmarshal([]byte(v.clade(b, "snapshot", "list", "1", "--json")), &list))
	return list
}

// freedBlocks returns how many blocks deleting the snapshot would free.
func (v *agedVolume) freedBlocks(b *testing.B) uint64 {
	for {
		if frees := v.snapshots(b)[0].FreesBytes; frees != nil {
			return *frees / agedBlock
		}
	}
}

// BenchmarkDeleteScatteredSnapshot measures how fast snapshots of aged volumes are deleted.
func BenchmarkDeleteScatteredSnapshot(b *testing.B) {
	for _, c := range []struct {
		name string
		make func(*testing.B) *agedVolume
	}{{"2GiB-full", newFullVolume}, {"64GiB-wide", newWideVolume}} {
		b.Run(c.name, func(b *testing.B) {
			v := c.make(b)
			b.Run("idle", func(b *testing.B) { v.measureRate(b, 0) })
			b.Run("loaded", func(b *testing.B) { v.measureRate(b, 1) })
			b.Run("every-10s", v.measureBacklog)
		})
	}
}

// measureRate reports how many blocks a deletion frees per second; the goal is 10,000. Under load
// it also reports the hosts' latency during the deletion as a multiple of that just before it; the
// goal is at most 2.
func (v *agedVolume) measureRate(b *testing.B, depth int) {
	var blocks uint64
	var took, calm time.Duration
	var before, during int64
	for b.Loop() {
		v.snapshotAndOverwrite(b)
		blocks += v.freedBlocks(b)
		var writes atomic.Int64
		stop := v.load(b, depth, &writes)
		time.Sleep(time.Second)
		calm, before = calm+time.Second, before+writes.Swap(0)
		took += v.deleteSnapshot(b, "old")
		during += writes.Load()
		stop()
	}
	b.ReportMetric(float64(blocks)/took.Seconds(), "blocks/s")
	if during > 0 {
		b.ReportMetric(float64(before)/calm.Seconds()/(float64(during)/took.Seconds()), "times-the-latency")
	}
}

// measureBacklog takes a snapshot every 10 s under random writes at depth 16, and deletes the
// previous one. No backlog builds up if the longest deletion ends within that interval.
func (v *agedVolume) measureBacklog(b *testing.B) {
	const interval = 10 * time.Second
	var writes atomic.Int64
	defer v.load(b, 16, &writes)()
	var longest time.Duration
	v.clade(b, "snapshot", "create", "1", "s0")
	next, n := time.Tick(interval), 0
	for ; b.Loop(); n++ {
		<-next
		v.clade(b, "snapshot", "create", "1", "s"+strconv.Itoa(n+1))
		longest = max(longest, v.deleteSnapshot(b, "s"+strconv.Itoa(n)))
	}
	b.ReportMetric(longest.Seconds(), "longest-deletion-s")
	b.ReportMetric(float64(writes.Load())/b.Elapsed().Seconds(), "writes/s")
}
