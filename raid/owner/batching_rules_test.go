package owner

import (
	"testing"

	"clade/raid"
)

// A stripe has two blocks. The stream has written 64 blocks before the queued writes.
func TestWhichWritesOfAStreamWaitForTheirStripe(t *testing.T) {
	var p *parts
	queue := func(blocks ...uint64) {
		for _, block := range blocks {
			p.write(block, block*blockSectors, blockSectors)
			p.form.stream.follow(block*raid.BlockBytes, raid.BlockBytes)
		}
	}
	inFlight := func() { p.queue.batches = []*batch{{bytes: 2 * raid.BlockBytes}} }
	for _, c := range []struct {
		name    string
		k, m    int
		prepare func()
		waiting int
		timed   bool
	}{
		{"an incomplete stripe", 2, 1, func() { queue(64, 65, 66) }, 1, true},
		{"a complete stripe", 2, 1, func() { queue(64, 65) }, 0, false},
		{"behind a batch", 2, 1, func() { inFlight(); queue(64) }, 1, false},
		{"a log on SSDs", 2, 1, func() { queue(64) }, 0, false},
		{"a log on hard disks", 2, 1, func() { p.disks[0].drive.hard = true; queue(64) }, 1, true},
		{"no parity", 2, 0, func() { queue(64, 65, 66) }, 0, false},
		{"another host's write", 2, 1, func() { queue(64, 65); p.write(1, 8*blockSectors, blockSectors) }, 0, false},
		{"after another host's write", 3, 1, func() { p.write(1, 80*blockSectors, blockSectors); queue(64) }, 1, true},
		{"a short stream", 2, 1, func() { queue(8, 9, 10) }, 1, false},
		{"that has not filled a stripe", 2, 1, func() { inFlight(); queue(9, 10) }, 0, false},
		{"a host that has not continued", 2, 1, func() {
			p.form.stream.wait = stripeWait{skipBytes: stripeSkipBytes, pipelined: true}
			p.disks[0].drive.hard = true
			queue(64)
		}, 0, false},
	} {
		p = newParts(raid.Layout{K: c.k, M: c.m, UnitBytes: raid.BlockBytes})
		p.form.stream.follow(0, 64*raid.BlockBytes)
		c.prepare()
		ready := p.form.wholeStripes(p.queue.writes, p.disks)
		expect(t, c.name, len(p.queue.writes)-len(ready), c.waiting)
		expect(t, c.name+", with a timeout", p.form.stream.wait.untilNs != 0, c.timed)
	}
}

func TestEachWriteProlongsTheWaitForAStripeOnHardDisks(t *testing.T) {
	for _, hard := range []bool{false, true} {
		w := stripeWait{hard: hard, untilNs: second}
		w.admitted(raid.BlockBytes)
		expect(t, "the wait ends", w.expired(second), !hard)
	}
}

func TestAGroupCommitDelayIsKeptWhileItGainsWrites(t *testing.T) {
	var c groupCommit
	for nowNs := second; nowNs < second+2*fruitlessWaitsMax*ms; nowNs += ms {
		c.committed(nowNs, ms, 8, 0)
		expect(t, "the first write waits", c.shouldWait(nowNs, 1), true)
		expect(t, "the delay ends early", c.expired(nowNs+1), false)
		expect(t, "the delay ends", c.expired(nowNs+groupDelayMaxNs), true)
		expect(t, "the delay ends again", c.expired(nowNs+groupDelayMaxNs), false)
		c.shouldWait(nowNs+groupDelayMaxNs, 2)
	}
}
