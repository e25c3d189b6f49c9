package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/cluster/wire"
)

const (
	agedBytes   = 2048 * mib
	agedChunk   = 64 << 10
	agedBlock   = 4096
	agedChanges = 40_000 // random writes between a snapshot and its deletion
)

// agedVolume is a full, thin volume whose neighboring blocks lie far apart in its pool, as they do
// after a long time of random writes.
type agedVolume struct {
	l *Lab
	c *initiator.Client
}

func newAgedVolume(b *testing.B) *agedVolume {
	v := &agedVolume{l: newLab(b, Spec{Nodes: 3, Slots: -1, DiskBytes: 2 * agedBytes})}
	v.clade(b, "volume", "create", "--slot", "1", "--size", "2GiB", "--thin")
	v.c = clientOf(b, openHost(b, v.l), v.l, 1)
	v.write(b, rand.Perm(agedBytes/agedChunk), agedChunk)
	return v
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

// load writes random blocks, one at a time, and counts them until stop is called.
func (v *agedVolume) load(b *testing.B, writes *atomic.Int64) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var group errgroup.Group
	group.Go(func() error {
		for data := bytes.Repeat([]byte{2}, agedBlock); ctx.Err() == nil; writes.Add(1) {
			if err := v.c.WriteAt(b.Context(), data, rand.Int64N(agedBytes/agedBlock)*agedBlock); err != nil {
				return err
			}
		}
		return nil
	})
	return func() {
		cancel()
		must(b, group.Wait())
	}
}

// deleteSnapshot returns how long it takes to free the snapshot's blocks. The time includes the
// command, and up to 0.3 s until status reports the end.
func (v *agedVolume) deleteSnapshot(b *testing.B) time.Duration {
	began := time.Now()
	v.clade(b, "snapshot", "delete", "1@old", "--yes")
	for ; ; time.Sleep(20 * time.Millisecond) {
		s, err := v.l.AskNode(b.Context(), "n1")
		must(b, err)
		if r := s.Volumes[0].Room; r.Known && r.Snapshots == 0 && !r.Deleting {
			return time.Since(began)
		}
	}
}

// freedBlocks returns how many blocks deleting the snapshot would free.
func (v *agedVolume) freedBlocks(b *testing.B) uint64 {
	for {
		var list []wire.Snapshot
		must(b, json.Unmarshal([]byte(v.clade(b, "snapshot", "list", "1", "--json")), &list))
		if frees := list[0].FreesBytes; frees != nil {
			return *frees / agedBlock
		}
	}
}

// BenchmarkDeleteScatteredSnapshot reports how many scattered blocks a snapshot's deletion frees
// per second; the goal is 10,000. Under load it also reports the hosts' latency during the deletion
// as a multiple of that just before it; the goal is at most 2.
func BenchmarkDeleteScatteredSnapshot(b *testing.B) {
	v := newAgedVolume(b)
	for _, name := range []string{"idle", "loaded"} {
		b.Run(name, func(b *testing.B) {
			var blocks uint64
			var took, calm time.Duration
			var before, during int64
			for b.Loop() {
				v.clade(b, "snapshot", "create", "1", "old")
				v.write(b, rand.Perm(agedBytes / agedBlock)[:agedChanges], agedBlock)
				blocks += v.freedBlocks(b)
				if name == "idle" {
					took += v.deleteSnapshot(b)
					continue
				}
				var writes atomic.Int64
				stop := v.load(b, &writes)
				time.Sleep(time.Second)
				calm, before = calm+time.Second, before+writes.Swap(0)
				took += v.deleteSnapshot(b)
				during += writes.Load()
				stop()
			}
			b.ReportMetric(float64(blocks)/took.Seconds(), "blocks/s")
			if during > 0 {
				b.ReportMetric(float64(before)/calm.Seconds()/(float64(during)/took.Seconds()), "times-the-latency")
			}
		})
	}
}
