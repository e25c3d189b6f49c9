package front

import (
	"testing"

	"clade/raid"
)

// cacheBlocks is the size of a node's cache.
const cacheBlocks = 2 << 20 / raid.BlockBytes

// fillCache reads more scattered blocks of a volume than the node's cache holds.
func (n *node) fillCache(v *Volume) {
	n.v = v
	for i := range uint64(cacheBlocks + 64) {
		n.submit(Request{Op: OpRead, Offset: i * 2 * raid.BlockBytes, Bytes: raid.BlockBytes})
		if i%64 == 0 {
			n.run(3 * ms)
		}
	}
	n.run(100 * ms)
	n.results = nil
}

func TestVolumesInUseGetMostOfTheCache(t *testing.T) {
	n := newNode(t)
	first, other := n.v, n.serve(2)
	n.moveTo(n.create(3), 2)
	for _, step := range []struct {
		name         string
		act          func()
		first, other int // sixteenths of the cache
	}{
		{"one is in use", func() { n.fillCache(first) }, 14, 0},
		{"both are in use", func() { n.fillCache(other) }, 8, 8},
		{"the first has become idle", func() {
			n.skip(cacheUseNs)
			n.fillCache(other)
		}, 2, 14},
		{"the cache shrinks under load", func() {
			n.fr.SetCacheBytes(1 << 20)
			n.send(n.read(0))
		}, 2, 7},
		{"the share of one volume is bounded", func() {
			n.fr.cfg.CacheVolumeBytes = 1 << 19
			n.fr.SetCacheBytes(2 << 20)
		}, 2, 4},
	} {
		n.run(2 * second)
		step.act()
		n.run(100 * ms)
		got := [2]int{first.Owner.Status().CacheRows, other.Owner.Status().CacheRows}
		if want := [2]int{step.first * cacheBlocks / 16, step.other * cacheBlocks / 16}; got != want {
			t.Errorf("%s: the volumes have %v blocks, want %v", step.name, got, want)
		}
	}
}

func TestReadsOfAnExportUseItsVolumesShareOfTheCache(t *testing.T) {
	n := newNode(t, thin)
	volume := n.v
	const count = cacheBlocks * raid.BlockBytes / SubmitBytesMax
	for i := range uint64(count) {
		n.submit(Request{Op: OpWrite, Offset: i * SubmitBytesMax, Bytes: SubmitBytesMax})
		n.run(2 * ms)
	}
	export := n.export(2)
	other := n.serve(3)
	n.skip(cacheUseNs)
	n.fillCache(other)
	n.run(reshareNs)
	n.fillCache(export)
	n.fillCache(export)
	// The block map takes a part of the share.
	if got := volume.Owner.Status().CacheRows; got < cacheBlocks*3/8 || got >= cacheBlocks/2 {
		t.Errorf("the volume has %d of %d blocks", got, cacheBlocks)
	}
}

// A division visits all volumes of the node, which may be thousands.
func TestTheCacheIsDividedRarely(t *testing.T) {
	n := newNode(t)
	other := n.serve(2)
	for _, step := range []struct {
		name    string
		afterNs int64
		v       *Volume
		divides bool
	}{
		{"a volume's first read", 2 * second, n.v, true},
		{"its reads continue", cacheUseNs, n.v, false},
		{"another volume's first read", 0, other, true},
		{"both stay in use", second, other, false},
		{"the first may have become idle", cacheUseNs, other, true},
		{"it is used right after that division", 0, n.v, false},
	} {
		n.run(step.afterNs)
		before := n.fr.cache.sharedNs
		n.send(n.read(0).at(step.v))
		n.fr.Begin(true)
		if divides := n.fr.cache.sharedNs != before; divides != step.divides || n.fr.Schedule.Len() > 1 {
			t.Errorf("%s: divides: %v, and wakes %d volumes", step.name, divides, n.fr.Schedule.Len())
		}
		n.run(100 * ms)
	}
}
