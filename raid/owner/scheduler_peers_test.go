package owner

import (
	"fmt"
	"testing"

	"clade/raid"
)

// nodeWithHosts returns the scheduler of a node whose hosts have requests in flight on SSDs.
func nodeWithHosts(nowNs int64) *Scheduler {
	p := &Scheduler{Classes: ClassActivity{Of: func(raid.DiskID) string { return "ssd" }}}
	p.Classes.note(nowNs, raid.DiskSet{1})
	p.budgets.hosts.set(&claim{}, raid.BlockBytes, nowNs)
	return p
}

func TestWhatANodeTellsOthersAboutItsLoad(t *testing.T) {
	var p *Scheduler
	var disks []raid.DiskHealth
	for _, c := range []struct {
		name, want string
		prepare    func()
	}{
		{"busy hosts", "[ssd] busy", func() {}},
		{"hosts without requests in flight", "[ssd]", func() { p.budgets = budgets{} }},
		{"background requests", "[]", func() { p.Classes = ClassActivity{} }},
		{"hosts that have left", "nothing", func() { p = nodeWithHosts(8 * second) }},
		{"a queue", "[] queueing", func() {
			p = &Scheduler{}
			p.queues.of(1).answered(9*second, 10*second)
			for d := range raid.DiskID(20) {
				p.queues.of(d)
			}
		}},
		{"a queue that has drained", "nothing", func() { p = &Scheduler{}; p.queues.of(1).answered(0, 8*second) }},
		{"verdicts", "[] verdicts 3", func() {
			p = &Scheduler{}
			disks = []raid.DiskHealth{{Disk: 1}, {Disk: 2, GraceNs: 2 * second},
				{Disk: 3, DiskSpeed: raid.DiskSpeed{WriteNs: second}}}
		}},
	} {
		p, disks = nodeWithHosts(10*second), nil
		c.prepare()
		var a *raid.Activity
		for range busyReports {
			a = p.Activity(10*second, disks)
		}
		expect(t, c.name, activityText(a), c.want)
		peer := &Scheduler{}
		peer.PeerActivity(10*second, a)
		queueing := a != nil && a.Queueing
		expect(t, c.name+", both nodes know of a queue", p.Queueing(11*second) && peer.Queueing(11*second), queueing)
	}
}

func activityText(a *raid.Activity) string {
	if a == nil {
		return "nothing"
	}
	text := fmt.Sprint(a.Classes)
	if a.Busy {
		text += " busy"
	}
	if a.Queueing {
		text += " queueing"
	}
	if len(a.Disks) > 0 {
		text += fmt.Sprint(" verdicts ", len(a.Disks))
	}
	return text
}

// stepsBegun returns how many steps of a transfer may begin simultaneously, up to 50.
func (p *Scheduler) stepsBegun(nowNs int64) (n int) {
	for ; n < 50; n++ {
		if _, ok := p.BeginTransfer(nowNs, raid.BlocksPerRegion); !ok {
			break
		}
	}
	return n
}

func TestOnlyTheHostsOfAnotherNodeThrottleBackgroundWork(t *testing.T) {
	for name, c := range map[string]struct {
		report raid.Activity
		steps  int
	}{"hosts": {raid.Activity{Classes: []string{""}}, 2}, "background requests": {raid.Activity{Bytes: 1}, 50}} {
		var p Scheduler
		p.PeerActivity(second, &c.report)
		expect(t, name, p.stepsBegun(second), c.steps)
	}
}

func TestAHostIsPresentWhileItsRequestsWait(t *testing.T) {
	host, background := []*request{{host: true}}, []*request{{}}
	for name, c := range map[string]struct {
		q        queue
		requests int
		steps    int
	}{
		"a write in flight":     {queue{batches: []*batch{{reqs: host}}}, hostStreak, 2},
		"a queued write":        {queue{writes: host}, hostStreak, 2},
		"a read":                {queue{reads: host}, hostStreak, 2},
		"a background request":  {queue{reads: background}, hostStreak, 50},
		"a host's single check": {queue{reads: host}, 1, 50},
	} {
		c.q.scheduler = &Scheduler{}
		for range c.requests {
			c.q.hosts.admitted(second, c.q.scheduler)
		}
		c.q.noteWaitingHosts(3 * second)
		expect(t, name, c.q.scheduler.stepsBegun(3*second), c.steps)
	}
}

func TestABusyHostStaysActiveOnItsClass(t *testing.T) {
	p := nodeWithHosts(0)
	host := hostActivity{disks: raid.DiskSet{1}}
	for nowNs := second; nowNs <= 4*second; nowNs += 50 * ms {
		host.admitted(nowNs, p)
	}
	expect(t, "idle", p.Classes.idle(4*second, host.disks), false)
}

func TestAScrubYieldsToHosts(t *testing.T) {
	var p Scheduler
	p.admitted(second)
	end, _ := p.beginScrub(second, 0)
	end(second + 30*ms)
	_, ok := p.beginScrub(second+30*ms, 0)
	expect(t, "it continues during the rest", ok, false)
}

func TestAWaitingOwnerIsWokenWhenACopyEnds(t *testing.T) {
	for name, c := range map[string]struct {
		waits func(*Owner)
		woken bool
	}{
		"a resync":    {func(o *Owner) { o.joins = joins{newJoin(o.disks[2], 5)} }, true},
		"a migration": {func(o *Owner) { o.migration = &migrator{} }, true},
		"no work":     {func(*Owner) {}, false},
	} {
		o, _ := rejoining()
		o.tellCommit()
		c.waits(o)
		p := o.cfg.Scheduler
		var last ticket
		for p.may(o.now, urgencyRebuild, jobResync, 1, nil) {
			last = p.begin(urgencyRebuild, raid.BlocksPerRegion)
		}
		expect(t, name+", before", o.NextTickNs() == o.now, false)
		p.end(o.now, last, true)
		expect(t, name, o.NextTickNs() == o.now, c.woken)
	}
}

// The throttle sees what its own hosts lose, and has to guess for those of other nodes.
func TestBurstsGrowBesideBusyPeersOnlyIfLocalHostsAreMeasured(t *testing.T) {
	for _, local := range []bool{false, true} {
		p := nodeWithHosts(second)
		for i := 0; local && i < busyReports; i++ {
			p.Activity(second, nil)
		}
		for nowNs := second; nowNs < second+100*ms; nowNs += ms {
			p.PeerActivity(nowNs, &raid.Activity{Classes: []string{"ssd"}, Busy: true})
			p.mayStep(nowNs, TransferJob)
		}
		expect(t, fmt.Sprint("local hosts: ", local), p.throttle.duty > goalsOf("").lossBudget, local)
	}
}
