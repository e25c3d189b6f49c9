package owner

// groupCommit is an adaptive group-commit delay. After a commit, initiators usually send their next
// writes within moments. If the first write became a batch of its own, the others would wait behind
// it, and batches would stay small. So while no batch is in flight, the first writes wait until
// about as many have arrived as the last time, but never long.
type groupCommit struct {
	expected   int   // number of writes in the last batch and behind it when it committed
	untilNs    int64 // when the wait ends
	waiting    bool  // writes are waiting now
	startCount int   // number of writes when the wait began; 0: the last wait has been evaluated
	fruitless  int   // consecutive waits during which no write arrived
	skip       int   // number of further batches that do not wait at all
}

const (
	groupDelayMaxNs    = 300_000   // initiators that take longer are busy with other work
	groupDelayMinNs    = 40_000    // shorter waits, with disks as fast as memory, are useless
	groupBytesMax      = 128 << 10 // the cost of larger batches depends on their bytes, not on their number
	fruitlessWaitsMax  = 4
	batchesWithoutWait = 256
)

// committed notes the commit of a batch, how long it took since it was formed, and the number of
// writes in it and behind it. The wait is at most half as long as the batch took.
func (c *groupCommit) committed(nowNs, tookNs int64, writes, bytes int) {
	c.expected, c.untilNs = writes, nowNs
	if d := min(tookNs/2, groupDelayMaxNs); d >= groupDelayMinNs && bytes <= groupBytesMax {
		c.untilNs += d
	}
}

// shouldWait reports whether the writes that are ready should wait for more. Seven eighths of the
// expected number suffice, as the last ones may never come.
func (c *groupCommit) shouldWait(nowNs int64, writes int) bool {
	if c.skip == 0 && nowNs < c.untilNs && writes < c.expected-c.expected/8 {
		c.waiting = true
		if c.startCount == 0 {
			c.startCount = writes
		}
		return true
	}
	c.waiting = false
	c.skip = max(c.skip-1, 0)
	if c.startCount != 0 {
		c.learn(writes > c.startCount)
	}
	return false
}

// learn evaluates a wait. If initiators never send their next write promptly, most batches skip the
// delay.
func (c *groupCommit) learn(arrived bool) {
	c.startCount = 0
	if arrived {
		c.fruitless = 0
		return
	}
	c.fruitless++
	if c.fruitless >= fruitlessWaitsMax {
		// After these, a single wait shows whether that has changed.
		c.fruitless, c.skip = fruitlessWaitsMax-1, batchesWithoutWait
	}
}

// expired reports once that the wait has ended.
func (c *groupCommit) expired(nowNs int64) bool {
	if !c.waiting || nowNs < c.untilNs {
		return false
	}
	c.waiting = false
	return true
}
