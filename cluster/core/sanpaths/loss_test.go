package sanpaths

import "testing"

func TestLoss(t *testing.T) {
	for name, c := range map[string]struct {
		arrives func(seq uint64) bool
		want    uint8
	}{
		"all arrive":       {func(uint64) bool { return true }, 0},
		"a fifth is lost":  {func(seq uint64) bool { return seq%5 != 0 }, 20},
		"silence, no loss": {func(seq uint64) bool { return seq < 100 || seq > 600 }, 0},
		"two short pauses": {func(seq uint64) bool { return seq%150 >= 20 }, 0},
		"a node restarts":  {func(seq uint64) bool { return seq%400 > 50 }, 0},
	} {
		var l loss
		for seq := range uint64(2000) {
			if c.arrives(seq) {
				l.beacon(seq)
				l.beacon(seq) // from another address
			}
		}
		if l.percent != c.want {
			t.Errorf("%s: %d %%, want %d", name, l.percent, c.want)
		}
	}
}

func TestMissedBeacons(t *testing.T) {
	for name, c := range map[string]struct {
		arrives func(seq uint64) bool
		want    uint8
	}{
		"a fifth is lost":  {func(seq uint64) bool { return seq%5 != 2 }, 10},
		"one interruption": {func(seq uint64) bool { return seq < 160 || seq > 180 }, 1},
		"two of them":      {func(seq uint64) bool { return seq < 160 || seq%20 > 8 }, 2},
		"two short ones":   {func(seq uint64) bool { return seq < 160 || seq%20 > 1 }, 2},
		"bursts":           {func(seq uint64) bool { return seq%14 > 3 }, 9},
		"most are lost":    {func(seq uint64) bool { return seq%4 == 3 }, 37},
		"long ago":         {func(seq uint64) bool { return seq%2 == 0 || seq > 140 }, 0},
	} {
		var l loss
		for seq := range uint64(200) {
			if c.arrives(seq) {
				l.beacon(seq)
			}
		}
		if l.missed() != c.want {
			t.Errorf("%s: %d, want %d", name, l.missed(), c.want)
		}
	}
}

func TestASilenceOrARestartBeginsANewCount(t *testing.T) {
	for name, next := range map[string]uint64{"a silence": 40 + lossGap + 1, "a restart": 1} {
		var l loss
		for seq := range uint64(21) {
			l.beacon(2 * seq)
		}
		l.beacon(next)
		if l.missed() != 0 {
			t.Errorf("after %s, %d beacons count as missed", name, l.missed())
		}
	}
}
