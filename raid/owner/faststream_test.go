package owner_test

import (
	"testing"

	. "clade/raid"
)

func TestOnlyFastStreamsAreReadFarAhead(t *testing.T) {
	const size = 1 << 30
	for name, c := range map[string]struct {
		fromMiB, lengthMiB, cacheMiB int
		pauseNs                      int64
		hardDisks                    bool
		aheadMinMiB, aheadMaxMiB     int
	}{
		"fast":          {lengthMiB: 200, cacheMiB: 64, aheadMinMiB: 6, aheadMaxMiB: 8},
		"short":         {lengthMiB: 40, cacheMiB: 64, aheadMinMiB: 1, aheadMaxMiB: 2},
		"slow":          {lengthMiB: 200, cacheMiB: 64, pauseNs: second / 4, aheadMinMiB: 1, aheadMaxMiB: 2},
		"hard disks":    {lengthMiB: 200, cacheMiB: 64, hardDisks: true, aheadMinMiB: 1, aheadMaxMiB: 2},
		"small cache":   {lengthMiB: 200, cacheMiB: 16, aheadMaxMiB: 1},
		"up to the end": {fromMiB: 824, lengthMiB: 200, cacheMiB: 64},
	} {
		e := newEchoedOn(Layout{K: 2, M: 1, UnitBytes: 65536}, size, c.hardDisks)
		e.o.SetCacheBytes(c.cacheMiB << 20)
		blocks := 0
		e.onRead = func(r *ReqRead) { blocks += int(r.Count) }
		for i := range c.lengthMiB {
			e.keep(1, i+1, func(token uint64) {
				e.o.Read(e.now, &IO{Token: token, Offset: uint64(c.fromMiB+i) << 20, Bytes: 1 << 20})
			})
			e.now += c.pauseNs
		}
		if ahead := blocks/BlocksPerRegion - c.lengthMiB; ahead < c.aheadMinMiB || ahead > c.aheadMaxMiB {
			t.Errorf("%s: %d MiB were read in vain, want %d to %d", name, ahead, c.aheadMinMiB, c.aheadMaxMiB)
		}
	}
}
