package owner

import (
	"testing"

	"clade/raid"
)

// verdictCase is an owner of a 2+1 volume after an hour. x is its disk 3.
type verdictCase struct {
	*Owner
	x *disk
}

type verdictRows[T any] map[string]struct {
	prepare func()
	want    T
}

// checkVerdicts compares a decision after the common setup and each row's own.
func checkVerdicts[T comparable](t *testing.T, c *verdictCase, setup func(), decide func() T, rows verdictRows[T]) {
	t.Helper()
	for name, row := range rows {
		c.Owner = allInSync()
		c.x = c.disks[2]
		c.now = 3600 * second
		setup()
		if row.prepare != nil {
			row.prepare()
		}
		if got := decide(); got != row.want {
			t.Errorf("%s: %v, want %v", name, got, row.want)
		}
	}
}

// verdict returns a current verdict on a disk, for the test to change.
func (c *verdictCase) verdict(d raid.DiskID) *raid.DiskHealth {
	q := c.disks.find(d).drive.queue
	q.health.Disk = d
	q.healthUntilNs = c.now + verdictLifeNs
	return &q.health
}

func TestWhatASaturatedLinkExcuses(t *testing.T) {
	var c verdictCase
	var sentNs int64
	setup := func() {
		sentNs = c.now - 2*second
		c.x.link.owesNs = sentNs
		c.verdict(3).Verdict = raid.DiskWorking
		c.cfg.Scheduler.cluster.linkDelay.Add(5*second, c.now/linkMemory)
	}
	record := func() { c.x.chain.sent = []sentRecord{{sentNs: sentNs}} }
	start := func() { c.x.link.started, c.x.link.askedNs = false, c.now }
	checkVerdicts(t, &c, setup, func() bool { return c.withinGrace(c.x) }, verdictRows[bool]{
		"a record":                  {record, true},
		"a record for a slow disk":  {func() { record(); c.verdict(3).Verdict = raid.DiskSlow }, false},
		"a record of an old stream": {func() { record(); start() }, false},
		"an in-sync list":           {func() { c.x.list = listDelivery{sentNo: 2, sentNs: sentNs} }, true},
		"withheld credit":           {func() { c.x.drive.creditDueNs = sentNs }, false},
		"a Start":                   {start, true},
		"a Start across a break":    {func() { start(); c.x.link.downNs = c.now - second }, false},
	})
}

func TestWhoseGraceProlongsATakeover(t *testing.T) {
	var c verdictCase
	setup := func() {
		c.fence.slackNs = 5 * second
		c.verdict(3).GraceNs = 9 * second
	}
	checkVerdicts(t, &c, setup, func() int64 { return c.fenceWaitNs() / second }, verdictRows[int64]{
		"a silent disk":       {want: 9},
		"a stale disk":        {func() { c.x.inSync = false }, 5},
		"an unreachable disk": {func() { c.x.link.up = false }, 5},
		"it has reported":     {func() { c.fence.reports = []diskReport{{disk: 3}} }, 5},
	})
}

func TestTheFastestReportLimitsATakeoversWait(t *testing.T) {
	var c verdictCase
	report := func() {
		c.disks[0].noteReport(&c.fence, &c.clock)
		c.fence.reports = []diskReport{{disk: 1}}
	}
	setup := func() { c.fence.startNs = c.now - 2*second }
	checkVerdicts(t, &c, setup, func() int64 { return c.disks.fenceSlackNs(&c.fence) / second }, verdictRows[int64]{
		"no report yet":             {want: 30},
		"an unreachable disk":       {func() { c.x.link.up = false }, 0},
		"an unreachable stale disk": {func() { c.x.link.up, c.x.inSync = false, false }, 30},
		"a report":                  {func() { report(); c.x.link.up = false }, 8},
		"a disk without the volume": {want: 0, prepare: func() {
			report()
			c.fence.reports[0].gone = true
		}},
	})
}

func TestWhoseLatencyExcusesADisk(t *testing.T) {
	var c verdictCase
	setup := func() {
		c.disks[0].drive.writes = writeLatency{2 * second, c.now}
		c.disks[1].drive.writes = writeLatency{second, c.now}
		c.x.drive.writes = writeLatency{ms, c.now}
	}
	checkVerdicts(t, &c, setup, func() int64 { return c.disks.slackNs(c.x, &c.clock) / second }, verdictRows[int64]{
		"the fastest other disk": {want: 4},
		"it was dropped":         {func() { c.disks[1].inW = false }, 8},
		"it is unreachable":      {func() { c.disks[1].link.up = false }, 8},
	})
}

func TestWhenASlowDiskIsDropped(t *testing.T) {
	var c verdictCase
	old := func() []*request { return []*request{{atNs: c.now - 2*second}} }
	queued := func() { c.queue.writes = old() }
	setup := func() { c.verdict(3).Verdict = raid.DiskSlow }
	checkVerdicts(t, &c, setup, func() bool { return c.delaysWrites(c.x) }, verdictRows[bool]{
		"no write waits":         {want: false},
		"a queued write":         {queued, true},
		"a write in a batch":     {func() { c.queue.batches = []*batch{{reqs: old()}} }, true},
		"a batch without writes": {func() { c.queue.batches = []*batch{{}} }, false},
		"another disk hangs":     {func() { queued(); c.verdict(1).Verdict = raid.DiskHung }, false},
		"another disk is busy":   {func() { queued(); c.disks[0].drive.writes = writeLatency{second, c.now} }, false},
		"dropped recently":       {func() { c.x.away.tooSlow = true }, true},
		"dropped long ago":       {func() { c.x.away = absence{tooSlow: true, inSyncNs: second} }, false},
	})
}

func TestWhichDiskOnProbationMayRejoin(t *testing.T) {
	var c verdictCase
	setup := func() {
		c.x.inSync, c.x.inW = false, false
		c.verdict(3).Probation = true
		c.verdict(3).Persistent = true
	}
	hangs := func() { c.verdict(3).Verdict = raid.DiskHung }
	checkVerdicts(t, &c, setup, func() bool { return !c.barred(c.x) }, verdictRows[bool]{
		"persistently slow":       {want: true},
		"it may recover":          {func() { c.verdict(3).Persistent = false }, false},
		"it hangs":                {hangs, false},
		"the volume is suspended": {func() { hangs(); c.suspendedNs = 1 }, true},
		"its resync was too slow": {func() { c.dropSlowDisk(c.x, "slow") }, false},
		"no other disk works":     {func() { c.disks[0].link.up, c.disks[1].link.up = false, false }, true},
	})
}

func TestABackOffIsShortWhileAVolumeHasNoRedundancy(t *testing.T) {
	var c verdictCase
	setup := func() {
		c.x.inSync, c.x.inW = false, false
		for range 20 {
			c.x.away.backOff(c.now, 200*ms, backoffSlowMaxNs)
		}
		c.now += backoffExposedNs
	}
	spare := func() { c.v.Layout.K, c.v.Layout.M = 1, 2 }
	mayRejoin := func() bool { return c.now >= c.x.away.rejoinNs && !c.barred(c.x) }
	checkVerdicts(t, &c, setup, mayRejoin, verdictRows[bool]{
		"no redundancy":           {want: true},
		"too early":               {func() { c.now-- }, false},
		"on probation":            {func() { c.verdict(3).Probation = true }, false},
		"it was slow for long":    {func() { c.verdict(3).Persistent, c.x.away.tooSlow = true, true }, true},
		"spare redundancy":        {spare, false},
		"the back-off is over":    {func() { spare(); c.now += backoffSlowMaxNs }, true},
		"another disk has failed": {func() { spare(); c.disks[0].link.up = false }, true},
	})
}
