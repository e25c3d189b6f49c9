package owner

import (
	"testing"

	"clade/raid"
)

func TestWhenALateReadKeepsItsPlaceInAQueue(t *testing.T) {
	var c verdictCase
	var out *readOut
	setup := func() { out = &readOut{id: 5, x: c.x, sentNs: c.now - 2*second} }
	answered := func(sentAgoNs, agoNs int64) { c.x.drive.queue.answered(c.now-sentAgoNs, c.now-agoNs) }
	reply := func(from raid.Seq) {
		c.x.drive.noteRead(&readOut{sentNs: c.now - ms}, &raid.DiskReply{Seq: from}, c.now)
	}
	overtaken := func(agoNs int64) { answered(3*second, 0); out.overtakenNs = c.now - agoNs }
	checkVerdicts(t, &c, setup, func() bool { return c.advances(out) }, verdictRows[bool]{
		"a silent disk":                       {want: false},
		"an earlier request was answered":     {func() { answered(3*second, 100*ms) }, true},
		"some time ago":                       {func() { answered(3*second, 400*ms) }, false},
		"a later one":                         {func() { answered(second, 100*ms) }, false},
		"the device answers other volumes":    {func() { reply(raid.ReadFromDevice) }, true},
		"for too long":                        {func() { reply(raid.ReadFromDevice); out.sentNs = 1 }, false},
		"only its memory does":                {func() { reply(0) }, false},
		"a later Read has just overtaken":     {func() { overtaken(500 * ms) }, true},
		"it has overtaken a second ago":       {func() { overtaken(second) }, false},
		"an abandoned Read was answered":      {func() { c.abandon(3*second, "") }, true},
		"with an error":                       {func() { c.abandon(3*second, "bad") }, false},
		"one that was abandoned much earlier": {func() { c.abandon(60*second, "") }, false},
	})
}

// abandon lets x answer a Read after its timeout.
func (c *verdictCase) abandon(sentAgoNs int64, err string) {
	c.x.drive.abandonedNs = c.now - sentAgoNs
	c.x.drive.noteRead(nil, &raid.DiskReply{Err: err}, c.now)
}

func TestWhenALateWriteKeepsItsPlaceInAQueue(t *testing.T) {
	var c verdictCase
	owes := func(ns int64) { c.x.chain.sent = []sentRecord{{sentNs: c.now - ns}} }
	answered := func(agoNs int64) { c.x.drive.queue.answered(second, c.now-agoNs) }
	setup := func() { owes(4 * second) }
	checkVerdicts(t, &c, setup, func() bool { return c.x.advances(&c.clock, second) }, verdictRows[bool]{
		"the queue moves":          {func() { answered(500 * ms) }, true},
		"it has stopped":           {func() { answered(2 * second) }, false},
		"it has never moved":       {func() { owes(500 * ms) }, false},
		"the write waits too long": {func() { answered(500 * ms); owes(slackMaxNs) }, false},
	})
}

func TestWhenOtherDisksTakeOverTheReadsOfABusyDisk(t *testing.T) {
	var c verdictCase
	queued := func(x *disk, tookNs, agoNs int64) { x.drive.queue.answered(c.now-agoNs-tookNs, c.now-agoNs) }
	setup := func() { queued(c.x, second, 0) }
	checkVerdicts(t, &c, setup, func() bool { return c.othersHaveCapacity(c.x) }, verdictRows[bool]{
		"they are idle":      {want: true},
		"they answer fast":   {func() { queued(c.disks[0], ms, 0) }, true},
		"one has a queue":    {func() { queued(c.disks[0], second, 0) }, false},
		"it has drained":     {func() { queued(c.disks[0], second, 2*second) }, true},
		"one is unreachable": {func() { c.disks[0].link.up = false }, false},
		"there is no parity": {func() { c.v.Layout.M = 0 }, false},
	})
}

func TestWhenAReadLeavesAQueueThatMoves(t *testing.T) {
	var c verdictCase
	var out *readOut
	setup := func() { out = &readOut{x: c.x, run: &run{}, sentNs: c.now - 3500*ms} }
	another := func(tookNs, agoNs int64) { c.disks[0].drive.queue.answered(c.now-agoNs-tookNs, c.now-agoNs) }
	checkVerdicts(t, &c, setup, func() bool { return c.delaysRead(out) }, verdictRows[bool]{
		"only this disk is slow":   {want: true},
		"it has not waited long":   {func() { out.sentNs = c.now - second }, false},
		"another is as slow":       {func() { another(second, 0) }, false},
		"another was as slow":      {func() { another(second, 4*second) }, true},
		"another is less slow":     {func() { another(500*ms, 0) }, true},
		"its own other requests":   {func() { c.x.drive.queue.answered(c.now-2*second, c.now) }, true},
		"too few other disks work": {func() { c.disks[0].link.up, c.disks[1].link.up = false, false }, false},
	})
}

func TestHowPatientReadsAreWithADisk(t *testing.T) {
	var c verdictCase
	traits := func(kind raid.ReplyKind) {
		c.x.drive.hear(&raid.DiskReply{Kind: kind, Disk: 3, First: raid.TraitHardDisk}, &c.cfg.Scheduler.Classes)
	}
	answer := func(sentAgoNs int64) { c.x.drive.readAnswered(&readOut{sentNs: c.now - sentAgoNs}, c.now-300*ms) }
	timedOut := func() { c.x.drive.readAnswered(nil, c.now-300*ms) }
	congested := func() { traits(raid.RepAck); timedOut() }
	checkVerdicts(t, &c, func() {}, func() int64 { return c.x.drive.readPatience() }, verdictRows[int64]{
		"an SSD that was late":        {timedOut, 1},
		"a hard disk's report":        {func() { traits(raid.RepReport) }, hardDiskPatience},
		"its Started":                 {func() { traits(raid.RepStarted) }, hardDiskPatience},
		"a Read of block 1":           {func() { traits(raid.RepRead) }, 1},
		"a slow reply":                {func() { traits(raid.RepAck); answer(second) }, hardDiskPatience},
		"a reply after its timeout":   {congested, congestedPatience},
		"and further slow replies":    {func() { congested(); answer(second) }, congestedPatience},
		"until its queue has drained": {func() { congested(); answer(ms) }, hardDiskPatience},
	})
}

// The next owner of the node needs this before any disk has answered it.
func TestANodeRemembersItsHardDisks(t *testing.T) {
	var classes ClassActivity
	for d, traits := range map[raid.DiskID]uint32{1: 0, 2: raid.TraitHardDisk} {
		new(drive).hear(&raid.DiskReply{Kind: raid.RepAck, Disk: d, First: traits}, &classes)
	}
	expect(t, "hard disks", classes.hardDisks.Text(), "disk 2")
}

func TestWhenADiskOwesCredit(t *testing.T) {
	var c verdictCase
	setup := func() {
		c.x.drive.paced, c.x.chain.commitSent = true, 9
		c.x.credit = credit{quota: 100, used: 60, owed: []owed{{9, 60}}}
	}
	checkVerdicts(t, &c, setup, func() bool { return !c.x.idle() }, verdictRows[bool]{
		"it withholds committed records": {want: true},
		"it does not know of the commit": {func() { c.x.chain.commitSent = 8 }, false},
		"an SSD that is not paced":       {func() { c.x.drive.paced = false }, false},
		"it takes no part":               {func() { c.x.inW = false }, false},
	})
}

func TestACopyOfRangesCostsAHardDiskItsSeeks(t *testing.T) {
	for hard, want := range map[bool]int{false: 2 + rangeCost, true: 2 + seekCost} {
		c := regionJob(jobResync, &disk{drive: drive{hard: hard}}, raid.RegionKey{})
		expect(t, "a region", c.cost(), raid.BlocksPerRegion)
		c.narrow([]blockRange{{0, 2}})
		expect(t, "two blocks", c.cost(), want)
	}
}

func TestADiskThatHeldUpWritesBacksOffForLonger(t *testing.T) {
	var c verdictCase
	repeatedly := func(fail func()) func() {
		return func() {
			for range 12 {
				fail()
			}
		}
	}
	dropped := func(why dropReason) func() { return func() { c.x.away.drop = why; c.leave(c.x, "") } }
	brokenResync := func(owedNs int64) func() {
		return func() {
			c.joins, c.x.inW = joins{newJoin(c.x, 5)}, false
			c.x.chain.sent = []sentRecord{{sentNs: c.now - owedNs}}
			c.copiesLost(c.x)
		}
	}
	checkVerdicts(t, &c, func() {}, func() int64 { return (c.x.away.unwantedNs - c.now) / second }, verdictRows[int64]{
		"it was disconnected":        {repeatedly(dropped(dropDisconnected)), 5},
		"it was slow":                {repeatedly(dropped(dropSlow)), 300},
		"its resync broke off":       {repeatedly(brokenResync(ms)), 5},
		"while a record was overdue": {repeatedly(brokenResync(second)), 300},
	})
}
