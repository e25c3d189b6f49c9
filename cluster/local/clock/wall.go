package clock

import (
	"sync/atomic"
	"time"
)

// wallShiftNs is added to the host's wall clock. It is 0 except in labs.
var wallShiftNs atomic.Int64

// Wall returns the wall clock by which a node dates snapshots and computes the replication lag.
// The result has no monotonic reading, so do not use it for deadlines.
func Wall() time.Time { return time.Unix(0, time.Now().UnixNano()+wallShiftNs.Load()) }

// ShiftWall makes Wall run ahead of the host's clock by d. Labs use it to rehearse a wrong clock
// in one process, without setting the clock of the machine.
func ShiftWall(d time.Duration) { wallShiftNs.Store(int64(d)) }
