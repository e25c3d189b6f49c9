package front

import (
	"testing"

	"clade/cluster/core/hostio"
	"clade/membership"
	"clade/raid"
)

func (n *node) count(status hostio.Status) (count int) {
	for _, r := range n.results {
		if r.Status == status {
			count++
		}
	}
	return count
}

// Each case submits 12 requests simultaneously, and counts those that end within 95 ms.
func TestWhatCommandsCostUnderALimit(t *testing.T) {
	const full, all = SubmitBytesMax, 12
	iops, bandwidth := membership.Limit{IOPS: 10}, membership.Limit{MBps: 0.1}
	read, find := Request{Op: OpRead, Bytes: full}, Request{Op: OpFind, Bytes: full}
	zeros := Request{Op: OpWrite, Zeros: true, Bytes: full}
	allocated, discard := zeros, find
	allocated.Allocate, discard.Continues = true, true
	for name, c := range map[string]struct {
		limit  membership.Limit
		thick  bool
		r      Request
		second func(r *Request) // changes every second request
		want   int
	}{
		"256 KiB in a row":  {limit: iops, r: read, want: 5},
		"short reads":       {limit: iops, r: Request{Op: OpRead, Bytes: full / 2}, want: 2},
		"of two hosts":      {limit: iops, r: read, second: func(r *Request) { r.Host = db }, want: 2},
		"of two kinds":      {limit: iops, r: read, second: func(r *Request) { r.Op = OpVerify }, want: 2},
		"flushes":           {limit: iops, r: Request{Op: OpFlush}, want: all},
		"searches":          {limit: iops, r: find, want: 2},
		"a discard":         {limit: iops, r: discard, want: all},
		"freeing zeros":     {limit: iops, r: zeros, want: all},
		"stored zeros":      {limit: iops, thick: true, r: zeros, want: 5},
		"allocated zeros":   {limit: bandwidth, r: allocated, want: 1},
		"zeros in a block":  {limit: bandwidth, r: Request{Op: OpWrite, Zeros: true, Bytes: 2048}, want: 7},
		"bytes of writes":   {limit: bandwidth, r: Request{Op: OpWrite, Bytes: raid.BlockBytes}, want: 4},
		"bytes of searches": {limit: bandwidth, r: find, want: all},
	} {
		n := newNode(t, func(create *membership.Create) { create.Thin = !c.thick })
		n.change(func(v *membership.Volume) { v.Limit = c.limit })
		for i := range all {
			r := c.r
			r.Offset = uint64(i * r.Bytes)
			if c.second != nil && i%2 == 1 {
				c.second(&r)
			}
			n.submit(r)
		}
		n.run(95 * ms)
		if got := n.count(hostio.Done); got != c.want {
			t.Errorf("%s: %d have ended, want %d", name, got, c.want)
		}
	}
}

func TestFullFramesInARowCountAsOneRequest(t *testing.T) {
	for sectors, want := range map[uint8]uint64{16: 12, 2: 12, 8: 2} { // 2 fill a frame at MTU 1500
		n := newNode(t)
		n.limit()
		for i := range uint64(12) {
			n.send(n.write(i*uint64(sectors), sectors, 1))
		}
		n.run(95 * ms)
		if got := n.fr.Stats.Writes; got != want {
			t.Errorf("%d frames of %d sectors pass, want %d", got, sectors, want)
		}
	}
}

func TestWaitingRequestsLeaveInGroupsAndInOrder(t *testing.T) {
	n := newNode(t)
	n.change(func(c *membership.Volume) { c.Limit.IOPS = 1000 })
	for n.v.Throttle(n.fr.now).Waiting == 0 {
		n.submit(Request{Op: OpRead, Bytes: 512})
	}
	n.run(limitPauseNs / 2)
	n.send(n.write(0, 1, 1)) // the budget would allow it by now
	n.turn()
	if got := n.v.Throttle(n.fr.now); got.Waiting != 2 || !got.Lately || got.Delayed != 0 {
		t.Errorf("during the pause: %+v", got)
	}
	if n.fr.Open(n.v) {
		t.Error("during the pause, the owner is said to have new requests")
	}
	n.run(limitPauseNs)
	if got := n.v.Throttle(n.fr.now); got.Waiting != 0 || !got.Lately || got.Delayed != 2 {
		t.Errorf("after the pause: %+v", got)
	}
	if got := n.v.Throttle(n.fr.now + second); got.Lately {
		t.Errorf("a second later: %+v", got)
	}
}

func TestTheQueueOfALimitIsBounded(t *testing.T) {
	const eachMax = submittedMax
	for name, c := range map[string]struct {
		r           Request
		hosts, want int
	}{
		"by each host's share": {Request{Op: OpRead, Bytes: 512}, 1, eachMax},
		"by memory":            {Request{Op: OpWrite, Bytes: SubmitBytesMax}, 3, heldBytesMax / SubmitBytesMax},
		"zeros need none":      {Request{Op: OpWrite, Zeros: true, Bytes: SubmitBytesMax}, 3, 3 * eachMax},
	} {
		n := newNode(t)
		n.limit()
		for i := range c.hosts * (eachMax + 5) {
			c.r.Host = hostIsNamed | Host(i%c.hosts)
			n.submit(c.r)
		}
		if got := n.v.Throttle(n.fr.now).Waiting; got != c.want {
			t.Errorf("%s: %d requests wait, want %d", name, got, c.want)
		}
	}
}

func TestWhatDiscardsAWriteThatWaitsForALimit(t *testing.T) {
	type edits = []func(*membership.Volume)
	reserve := func(r membership.Reservation) func(*membership.Volume) {
		return func(c *membership.Volume) {
			c.Access.Reservation = r
			c.Access.Decision.Index++
		}
	}
	for name, c := range map[string]struct {
		edits edits
		want  hostio.Status
	}{
		"an unrelated change": {edits{func(c *membership.Volume) { c.Name = "new" }}, hostio.Done},
		"a rollback":          {edits{func(c *membership.Volume) { c.Data.Rewinds++ }}, hostio.Dropped},
		"a brief NVMe reservation": {edits{reserve(reservedByDB(membership.WriteExclusive)),
			reserve(membership.Reservation{})}, hostio.Dropped},
		"a brief mask": {edits{func(c *membership.Volume) { c.Control.Mask = append(c.Control.Mask, web.mac()) },
			func(c *membership.Volume) { c.Control.Mask = nil }}, hostio.Dropped},
	} {
		n := newNode(t)
		n.limit()
		n.send(n.read(0))
		write := n.submit(Request{Op: OpWrite, Bytes: 512})
		for _, edit := range c.edits {
			n.change(edit)
		}
		n.run(100 * ms)
		if got := n.result(write).Status; got != c.want {
			t.Errorf("%s: status %d", name, got)
		}
	}
}

func TestAWithdrawalReturnsOnlyItsOwnWaitingData(t *testing.T) {
	n := newNode(t)
	n.limit()
	n.send(n.read(0))
	write, handle := n.send(n.write(0, 1, 1)), n.submit(Request{Op: OpWrite, Bytes: 1024})
	_, frameWithdrawn := n.fr.Withdraw(n.v.ID, 0) // frames have no handle
	if data, withdrawn := n.fr.Withdraw(n.v.ID, handle); frameWithdrawn || !withdrawn || len(data) != 1024 {
		t.Errorf("the frame is withdrawn: %v, the command: %v, with %d bytes", frameWithdrawn, withdrawn, len(data))
	}
	n.run(100 * ms)
	n.expect("the frame", write, success)
}

func TestARetransmissionIsMergedPastUnrelatedWaitingRequests(t *testing.T) {
	for name, between := range map[string]Request{
		"a read of the same sector": {Op: OpRead, Bytes: 512, Offset: 4096},
		"a write before it":         {Op: OpWrite, Bytes: 4096},
		"a write behind it":         {Op: OpWrite, Bytes: 512, Offset: 4096 + 512},
	} {
		n := newNode(t)
		n.limit()
		n.send(n.read(0))
		n.send(n.write(8, 1, 1))
		n.submit(between)
		n.run(repeatNs)
		n.send(n.write(8, 1, 1))
		if n.fr.Stats.Repeats != 1 {
			t.Errorf("%s: the retransmission is queued again", name)
		}
	}
}

func TestARetransmittedReadIsMergedPastAWaitingWrite(t *testing.T) {
	n := newNode(t)
	n.limit()
	n.send(n.read(64))
	n.send(n.read(0))
	n.submit(Request{Op: OpWrite, Bytes: 512})
	n.run(repeatNs)
	n.send(n.read(0))
	if n.fr.Stats.Repeats != 1 {
		t.Error("the retransmission is queued again")
	}
}

func TestAnEqualWriteAfterAnAnsweredOneIsExecutedAgain(t *testing.T) {
	n := newNode(t)
	n.limit()
	n.send(n.read(0))
	for range 2 {
		write := n.send(n.write(8, 1, 1))
		n.run(100 * ms)
		n.expect("a write", write, success)
	}
}

func TestRequestsCountAsThrottledUntilTheyHaveLeft(t *testing.T) {
	n := newNode(t)
	n.limit()
	n.send(n.read(0))
	n.send(n.read(8))
	n.change(func(c *membership.Volume) { c.Limit = membership.Limit{} })
	if got := n.v.Throttle(n.fr.now); got.Waiting != 1 {
		t.Errorf("just after the limit's end: %+v", got)
	}
}
