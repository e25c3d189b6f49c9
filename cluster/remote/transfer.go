package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"golang.org/x/time/rate"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/remote/transport"
	"clade/cluster/snapcopy"
	"clade/membership"
	"clade/raid/blockmap/transfer"
)

const (
	// checkEvery is how often a running transfer checks that it is still permitted.
	checkEvery = 100 * time.Millisecond
	// backoffMax is the longest wait between attempts at a transfer that makes no progress.
	backoffMax = 10 * time.Second
	// rateWindow is the period over which the status averages a transfer's rate.
	rateWindow = 2 * time.Second
)

// errStreamed ends a request whose reply has been sent.
var errStreamed = errors.New("the reply was a stream")

// job is a transfer in either direction.
type job struct {
	pull   replication.Pull
	cancel context.CancelFunc

	doneBytes atomic.Uint64 // the offset in the volume
	usedBytes atomic.Uint64 // an upper estimate of the space that the volume uses
	wireBytes atomic.Uint64

	// For rate, guarded by session.mu.
	sampledAt      time.Time
	sampledBytes   uint64
	bytesPerSecond float64
}

func (j *job) stop() {
	if j != nil {
		j.cancel()
	}
}

// is reports whether two pulls belong to the same transfer, wherever they resume it.
func (j *job) is(pull *replication.Pull) bool { return j != nil && samePull(&j.pull, pull) }

func samePull(a, b *replication.Pull) bool {
	return b != nil && a.Stream.ID == b.Stream.ID && a.Gen == b.Gen
}

// rate returns the recent rate on the wire.
func (j *job) rate() float64 {
	passed := time.Since(j.sampledAt)
	bytes := j.wireBytes.Load()
	if passed >= rateWindow || j.sampledBytes == 0 {
		j.bytesPerSecond = float64(bytes-j.sampledBytes) / max(passed, time.Millisecond).Seconds()
	}
	if passed >= rateWindow {
		j.sampledAt, j.sampledBytes = time.Now(), bytes
	}
	return j.bytesPerSecond
}

// throttle waits until a limiter, which all transfers in one direction share, lets some bytes pass.
// A burst of a tenth of a second makes up for delays elsewhere.
func throttle(ctx context.Context, limiter *rate.Limiter, bytes int, bytesPerSecond uint64) (err error) {
	const piece = 64 << 10 // the limiter refuses more than a burst
	if bytesPerSecond == 0 {
		return nil
	}
	limiter.SetLimit(rate.Limit(bytesPerSecond))
	limiter.SetBurst(max(int(bytesPerSecond/10), piece))
	for ; bytes > 0 && err == nil; bytes -= piece {
		err = limiter.WaitN(ctx, min(bytes, piece))
	}
	return err
}

// gate throttles a transfer, and ends it as soon as the peer is removed or the link is stopped.
// farLimit is the other side's bandwidth limit.
func (p *session) gate(ctx context.Context, id membership.UUID, j *job, limiter *rate.Limiter,
	farLimit uint64) transport.Gate {
	var checked time.Time
	var limit uint64
	if farLimit != 0 {
		farLimit = min(max(farLimit, slowestMBps*1e6), fastestMBps*1e6)
	}
	return func(bytes int) error {
		if err := throttle(ctx, limiter, bytes, limit); err != nil {
			return err
		}
		if j.wireBytes.Add(uint64(bytes)); time.Since(checked) < checkEvery {
			return nil
		}
		st, peer, err := p.state()
		if err != nil {
			return err
		}
		if !p.running(st, st.Replication.LinkWithID(id)) {
			return errNoSuchLink
		}
		checked, limit = time.Now(), min(cmp.Or(peer.BytesPerSecond, farLimit), cmp.Or(farLimit, peer.BytesPerSecond))
		return nil
	}
}

var errNoSuchLink = errors.New("the link does not exist, or has been stopped")

// send answers a pull with the stream of the point that the link offers. A link has one such
// stream at a time: the previous one's receiver may have died without a word.
func (p *session) send(ctx context.Context, c *transport.Conn, q *pullRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	st, _, err := p.state()
	if err != nil {
		return err
	}
	row := st.Replication.LinkWithID(membership.UUID(q.Link))
	if !p.running(st, row) {
		return errNoSuchLink
	}
	mine, err := p.s.local.owner(ctx, row.Vol)(replication.Request{Op: replication.OpView})
	if err != nil {
		return err
	}
	header, err := mine.View.Stream(q.Link, q.Point, q.Base, q.FromBytes)
	if err != nil {
		return err
	}
	j := &job{cancel: cancel, sampledAt: time.Now()}
	p.with(row.ID, func(l *linkState) {
		l.sending.stop()
		l.sending = j
	})
	defer p.with(row.ID, func(l *linkState) {
		if l.sending == j {
			l.sending = nil
		}
	})
	defer context.AfterFunc(ctx, c.Close)()
	if c.Send(reply{}) == nil { // the receiver reports errors, and asks again
		_ = c.SendStream(p.gate(ctx, row.ID, j, &p.out, q.BytesPerSecond),
			func(w io.Writer) error { return p.stream(ctx, row, header, w) })
	}
	return errStreamed
}

// stream writes a point, and tells the volume's owner if it has lost blocks (R23). It first tries
// the blocks that the previous point had lost, so that no long transfer is repeated in vain.
func (p *session) stream(ctx context.Context, row *membership.Link, h transfer.Header, w io.Writer) (err error) {
	var suspect []wire.Span
	p.with(row.ID, func(l *linkState) { suspect, l.lost = l.lost, nil })
	if len(suspect) > 0 {
		err = p.s.data.Probe(ctx, row.Vol, h.ID, suspect)
	}
	if err == nil {
		err = p.s.data.Send(ctx, row.Vol, h, w)
	}
	if lost, ok := errors.AsType[*snapcopy.Lost](err); ok {
		p.with(row.ID, func(l *linkState) { l.lost = lost.Spans })
		q := replication.Request{Op: replication.OpUnreadable, Link: replication.ID(row.ID), Point: h.ID}
		if len(lost.Spans) == 0 && h.Base != (replication.ID{}) && p.s.data.ProbeMap(ctx, row.Vol, h) == nil {
			q.Point = h.Base // the lost part of the block map is the base's alone
		}
		_, _ = p.s.local.owner(ctx, row.Vol)(q) // otherwise the next attempt tells it
	}
	return err
}

// steer makes the transfer into a link's volume the one that its owner asks for, which may be none.
func (p *session) steer(row *membership.Link, pull *replication.Pull) {
	p.with(row.ID, func(l *linkState) {
		if l.pulling.is(pull) || samePull(&l.finished, pull) {
			return
		}
		l.brokeOff(l.pulling)
		if l.pulling.stop(); pull == nil {
			l.pulling, l.pullErr, l.backoff = nil, nil, 0
			return
		}
		l.pulling = nil
		if time.Now().Before(l.retryAt) {
			return
		}
		ctx, cancel := context.WithCancel(p.ctx)
		j := &job{pull: *pull, cancel: cancel, sampledAt: time.Now()}
		j.doneBytes.Store(pull.Stream.From)
		l.pulling = j
		p.work.Go(func() {
			defer cancel()
			p.pulled(row, j, p.pull(ctx, row, j))
		})
	})
}

// errCapacity ends a transfer. The next poll records the reason in the volume.
var errCapacity = errors.New("the peer's replicas have reached their capacity")

// errNewLimit ends a transfer, which then resumes. The sender learns the limit only at the start.
var errNewLimit = errors.New("the bandwidth limit has changed")

// pull receives a point, or the rest of it, and makes it the current one.
func (p *session) pull(ctx context.Context, row *membership.Link, j *job) error {
	h, queues := j.pull.Stream, []*semaphore.Weighted{p.fullSlots, p.slots}
	if h.Base != (replication.ID{}) {
		queues = queues[1:]
	}
	for _, slots := range queues {
		if err := slots.Acquire(ctx, 1); err != nil {
			return err
		}
		defer slots.Release(1)
	}
	st, peer, err := p.state()
	if err != nil {
		return err
	}
	if p.overCapacity(st, row) {
		return errCapacity
	}
	conn, err := p.dialer.Dial(ctx, target(peer))
	if err != nil {
		return err
	}
	defer conn.Close()
	q := &pullRequest{Link: replication.ID(row.ID), Point: h.ID, Base: h.Base, FromBytes: h.From,
		BytesPerSecond: peer.BytesPerSecond}
	if _, err := exchange(conn, &request{Pull: q}); err != nil {
		return err
	}
	limit := h.Size + h.Size/16 + 1<<20 // every sector could be a record of its own
	throttled := p.gate(ctx, row.ID, j, &p.in, 0)
	gate := func(bytes int) error {
		if now := p.recent.Load().Replication.Peer(p.id); now.BytesPerSecond != q.BytesPerSecond {
			return errNewLimit
		}
		return throttled(bytes)
	}
	err = conn.ReceiveStream(gate, limit, func(stream io.Reader) error {
		// Cancelling closes the connection, and what has arrived is then still noted for a resume.
		return p.s.data.ReceivePoint(p.ctx, row.Vol, &j.pull, stream, p.progress(row, j))
	})
	if err != nil {
		return err
	}
	_, err = p.s.local.owner(ctx, row.Vol)(replication.Request{Op: replication.OpEnd, Link: q.Link, Pull: &j.pull})
	return err
}

// progress returns the function that follows a transfer's writes. It enforces the peer's capacity
// by these, because a few bytes on the wire can stand for any amount of data.
func (p *session) progress(row *membership.Link, j *job) func(doneBytes, writtenBytes uint64) error {
	var before, checked uint64
	var checkedAt time.Time
	p.with(row.ID, func(l *linkState) { before = l.usedBytes })
	return func(doneBytes, writtenBytes uint64) error {
		j.doneBytes.Store(doneBytes)
		j.usedBytes.Store(before + writtenBytes)
		if writtenBytes-checked < 1<<20 && time.Since(checkedAt) < checkEvery {
			return nil
		}
		checked, checkedAt = writtenBytes, time.Now()
		p.with(row.ID, func(l *linkState) { l.pullErr, l.backoff = nil, 0 })
		if p.overCapacity(p.recent.Load(), row) {
			return errCapacity
		}
		return nil
	}
}

// brokeOff counts the writes of a failed or cancelled transfer, which may be nil, until the status
// has them. Otherwise each attempt would get the peer's capacity again.
func (l *linkState) brokeOff(j *job) {
	if j != nil && j.usedBytes.Load() > l.usedBytes {
		l.usedBytes, l.brokeOffAt = j.usedBytes.Load(), time.Now()
	}
}

// pulled records how a transfer has ended.
func (p *session) pulled(row *membership.Link, j *job, err error) {
	p.with(row.ID, func(l *linkState) {
		if l.pulling != j || p.ctx.Err() != nil { // it was cancelled
			return
		}
		l.pulling = nil
		if err == nil {
			l.finished, l.pullErr, l.backoff = j.pull, nil, 0
			p.pollAgain() // the primary may release its previous point
			return
		}
		l.brokeOff(j)
		if errors.Is(err, errNewLimit) {
			p.pollAgain()
			return
		}
		if errors.Is(err, errCapacity) {
			l.noteMisfit(j)
		}
		if l.backoff == 0 {
			p.s.opt.Log.Warn("the transfer of a recovery point has failed, and will be resumed",
				"volume", row.Vol, "err", err)
		}
		l.pullErr, l.retryAt = fmt.Errorf("the last transfer failed: %w", err), time.Now().Add(l.backoff)
		l.backoff = min(2*l.backoff+pollEvery/2, backoffMax)
	})
}
