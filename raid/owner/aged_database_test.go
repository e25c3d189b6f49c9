package owner_test

import (
	"flag"
	"testing"

	"clade/raid"
	"clade/raid/blockmap"
)

var agedWeeks = flag.Int("aged.weeks", 0, "TestADatabaseStopsAgeing runs all its cases, for this many weeks")

const (
	dayHours  = 24
	weekHours = 7 * dayHours

	// For the first week the snapshots free almost nothing, so writes find no space beside their
	// neighbours. By this week, that has worn off.
	settledWeek = 4
)

// databaseHour writes what TestAYearInAnHour in integration/lab writes between two snapshots: a
// circular log, and pages of tables, of which a fifth gets most of the writes.
func (v *agedVolume) databaseHour(hour int) {
	const logBlocks, pages = agedBlocks / 16, agedBlocks * 15 / 16 / 2
	for i := range 4 {
		v.write((4*hour+i)*16%logBlocks, 16, 16)
	}
	for i := range 128 {
		among := pages / 5
		if i%4 == 0 {
			among = pages
		}
		v.write(logBlocks+2*v.rnd.IntN(among), 2, 16)
	}
	if v.cfg.Thin() && hour%2 == 0 {
		zeros, l := make([]byte, 32*raid.BlockBytes), logBlocks+2*v.rnd.Uint64N(pages-16)
		v.m.Write(0, &raid.IO{Offset: l * raid.BlockBytes, Bytes: len(zeros), Data: zeros})
		v.sent(1)
	}
	v.drain()
}

// rotateSnapshots retains 24 hourly and 7 daily snapshots. v.snapshots keeps them all, by hour.
func (v *agedVolume) rotateSnapshots(hour int) {
	v.snapshot()
	expired := hour - dayHours
	if hour%dayHours == 0 {
		expired = hour - weekHours
	}
	if expired >= 0 {
		v.m.Snapshots.Delete(1, v.snapshots[expired])
		v.sent(1)
		v.snapshots = v.snapshots[:hour+1]
		v.keep(hour + 1)
	}
}

// keepSpare grows the pool if less than a percentage of it is free, or too little for an hour.
func (v *agedVolume) keepSpare(percent uint64) {
	const segment = 2 * mibBlocks
	if end := v.cfg.Parts[len(v.cfg.Parts)-1]; v.m.Space().Free < max(end*percent/100, segment) {
		v.cfg.Parts = append(v.cfg.Parts, end+(1+percent/4)*segment)
		v.m = blockmap.New(v.cfg)
	}
}

// defragment does what is due automatically.
func (v *agedVolume) defragment() {
	sweep := &v.m.Snapshots.Sweep
	sweep.AllowRecords(true)
	if sweep.Defragmentation().Stale {
		sweep.Measure(1)
		v.sent(1)
	}
	for sweep.Defragmentation().Due || sweep.Defragmentation().Running {
		sweep.Defragment(1, false)
		v.sent(1)
	}
}

func TestADatabaseStopsAgeing(t *testing.T) {
	cases := []struct {
		name            string
		thin, hardDisks bool
		sparePercent    uint64
		readsMax        int
	}{
		{"thin on SSDs", true, false, 12, 64},
		{"thin on hard disks", true, true, 12, 16},
		{"thick on SSDs", false, false, 12, 64},
		{"nearly full on SSDs", true, false, 1, 112},
		{"nearly full on hard disks", false, true, 1, 32},
	}
	if *agedWeeks == 0 {
		cases = cases[:2]
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			v := newAgedVolume(t, c.thin, 125)
			for hour := range max(*agedWeeks, settledWeek) * weekHours {
				v.m.Snapshots.Sweep.SetAutomatic(c.hardDisks)
				v.databaseHour(hour)
				v.rotateSnapshots(hour)
				v.defragment()
				v.keepSpare(c.sparePercent)
				if week := (hour + 1) / weekHours; week >= settledWeek && (hour+1)%weekHours == 0 {
					if reads := v.readsPerMiB(c.hardDisks, 0, 16, inOrder); reads > c.readsMax {
						t.Errorf("week %d: %d reads per MiB, want at most %d", week, reads, c.readsMax)
					}
				}
			}
		})
	}
}
