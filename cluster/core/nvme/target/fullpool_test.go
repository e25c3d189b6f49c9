package target_test

import (
	"testing"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
)

// One write probes for space, and another waits, when a third command gets its result.
func TestWhoWaitsForSpace(t *testing.T) {
	full := hostio.Result{Status: hostio.Dropped, PoolFull: true}
	write := func(p *path) uint16 { return p.sendWrite(2) }
	discard := func(p *path) uint16 { return p.io.send(nvme.NewDiscard(firstSector)) }
	retry := func(p *path) uint16 {
		p.io.w.run(200 * ms)
		return write(p)
	}
	for name, c := range map[string]struct {
		send            func(*path) uint16
		result          hostio.Result
		waits, endsWait bool
	}{
		"another write":              {write, full, true, false},
		"the probe's retry":          {retry, full, false, false},
		"a read":                     {(*path).sendRead, full, false, false},
		"a discard":                  {discard, full, false, false},
		"dropped for another reason": {write, hostio.Result{Status: hostio.Dropped}, false, false},
		"an overwrite in place":      {write, hostio.Result{Status: hostio.Done, PoolFull: true}, false, false},
		"the lack of space is final": {write, hostio.Result{Status: hostio.NoSpace, PoolFull: true}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			var waiting uint16
			for range 2 {
				waiting = write(p)
				w.answerLast(full)
			}
			id := c.send(p)
			w.answerLast(c.result)
			w.run(200 * ms)
			_, answered := p.io.poll(id)
			same(t, answered, !c.waits)
			_, answered = p.io.poll(waiting)
			same(t, answered, c.endsWait)
		})
	}
}
