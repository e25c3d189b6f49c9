package owner_test

import (
	"testing"

	. "clade/raid"
)

func TestOnlyFastStreamsAreReadFarAhead(t *testing.T) {
	const size = 1 << 30
	for name, c := range map[string]struct {
		fromMiB, lengthMiB, cacheMiB int
		slowMiB                      int
		hardDisks                    bool
		aheadMinMiB, aheadMaxMiB     int
	}{
		"fast":          {lengthMiB: 200, cacheMiB: 64, aheadMinMiB: 6, aheadMaxMiB: 8},
		"short":         {lengthMiB: 40, cacheMiB: 64, aheadMinMiB: 1, aheadMaxMiB: 2},
		"slow":          {lengthMiB: 200, cacheMiB: 64, slowMiB: 200, aheadMinMiB: 1, aheadMaxMiB: 2},
		"slow at first": {lengthMiB: 200, cacheMiB: 64, slowMiB: 180, aheadMinMiB: 6, aheadMaxMiB: 8},
		"hard disks":    {lengthMiB: 200, cacheMiB: 64, hardDisks: true, aheadMinMiB: 1, aheadMaxMiB: 2},
		"small cache":   {lengthMiB: 200, cacheMiB: 16, aheadMaxMiB: 1},
		"up to the end": {fromMiB: 824, lengthMiB: 200, cacheMiB: 64},
	} {
		e := newEchoedOn(Layout{K: 2, M: 1, UnitBytes: 65536}, size, c.hardDisks)
		e.o.SetCacheBytes(c.cacheMiB << 20)
		blocks := 0
		e.onRead = func(r *ReqRead) {
			blocks += int(r.Count)
			if r.Count == BlocksPerRegion && blocks > 32*BlocksPerRegion && !c.hardDisks {
				t.Fatalf("%s: a Read of the stream looks like one of a resync", name)
			}
		}
		for i := range c.lengthMiB {
			before := blocks
			e.keep(1, i+1, func(token uint64) {
				e.o.Read(e.now, &IO{Token: token, Offset: uint64(c.fromMiB+i) << 20, Bytes: 1 << 20})
			})
			if mib := (blocks - before) / BlocksPerRegion; mib > 4 {
				t.Errorf("%s: read %d causes disk reads of %d MiB", name, i, mib)
			}
			if i < c.slowMiB {
				e.now += second / 4
			}
		}
		if ahead := blocks/BlocksPerRegion - c.lengthMiB; ahead < c.aheadMinMiB || ahead > c.aheadMaxMiB {
			t.Errorf("%s: %d MiB were read in vain, want %d to %d", name, ahead, c.aheadMinMiB, c.aheadMaxMiB)
		}
	}
}
