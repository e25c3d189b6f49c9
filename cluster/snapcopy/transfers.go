// Package snapcopy sends snapshots as streams, receives such streams, and copies snapshots into new
// volumes. Replication uses it for recovery points. It runs outside the core, on any node: it
// divides the work into small requests to the volume's owner (wire.TransferRequest), keeps a few of
// them in flight, and repeats them after a failover. So it needs no SAN access, and its memory use
// does not depend on the volume's size.
//
// Start with transfers.go, then send.go, receive.go and copy.go.
// supervisor.go runs full copies, and resumes them after the copying node has failed.
// handoff.go makes the node that receives a large stream the volume's owner for that time.
package snapcopy

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/raid"
	"clade/raid/backoff"
)

const (
	// ahead is the most pieces that are in flight for one volume: enough to fill the owner's
	// batches. nodeAhead bounds those of all volumes, which share the node's table of requests
	// with operators. It is larger, so that a volume that hangs does not stop the others.
	ahead     = 16
	nodeAhead = 24

	// patience is how long a step may go without success: longer than any takeover, and than a node needs to start again.
	patience = time.Minute
	pause    = 20 * time.Millisecond
)

// Runner runs the transfers of one node.
type Runner struct {
	command func(context.Context, wire.AdminRequest) (wire.AdminReply, error)
	steps   *semaphore.Weighted
	windows windows
	node    Node // zero unless a Supervisor has the Runner
}

// New returns a Runner that puts its requests to the cluster by command, which is like daemon.Runtime.Command.
func New(command func(context.Context, wire.AdminRequest) (wire.AdminReply, error)) *Runner {
	return &Runner{command: command, steps: semaphore.NewWeighted(nodeAhead),
		windows: windows{byVolume: map[raid.VolumeID]*window{}}}
}

// errBusy is why a step fails that the owner has put off for too long.
var errBusy = errors.New("the volume is not accepting requests now: see clade status")

// Ask repeats a request until it has an answer that counts. It continues to repeat a step of a
// transfer as long as other steps of the volume succeed.
func (r *Runner) Ask(ctx context.Context, q wire.AdminRequest) (reply *wire.SnapshotReply, err error) {
	w, done := r.windows.open(q.Vol)
	defer done()
	isStep := q.Snapshot != nil && q.Snapshot.Op == wire.SnapshotTransfer
	once := func() (err error) {
		reply, err = r.askOnce(ctx, q)
		return err
	}
	progressed, successes := time.Now(), w.successes.Load()
	for wait := pause; ; wait = backoff.New(pause, time.Second).Next(wait) {
		if isStep {
			err = w.run(ctx, once)
		} else {
			err = once()
		}
		if n := w.successes.Load(); isStep && n != successes && !errors.Is(err, errBusy) {
			progressed, successes = time.Now(), n
		}
		if refusal.CodeOf(err) != refusal.NoAnswer || time.Since(progressed) > patience {
			return reply, err
		}
		if err := poll.Pause(ctx, wait); err != nil {
			return nil, err
		}
	}
}

func (r *Runner) askOnce(ctx context.Context, q wire.AdminRequest) (*wire.SnapshotReply, error) {
	if err := r.steps.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	reply, err := r.command(ctx, q)
	r.steps.Release(1)
	if err == nil {
		err = refused(reply.Failure())
	}
	if s := reply.Snapshots; err == nil && s != nil && s.Transfer != nil && s.Transfer.Again {
		err = refusal.WithCode(refusal.NoAnswer, errBusy)
	}
	return reply.Snapshots, err
}

// refused marks the error of a reply as a refusal, unless the outcome is unknown.
func refused(err error) error {
	if code := refusal.CodeOf(err); err != nil && code != refusal.NoAnswer {
		return refusal.WithCode(code, refusal.New("", "%v", err))
	}
	return err
}

// Lost is the error of a step that needs lost blocks. Repeating the step does not help.
type Lost struct {
	Spans []wire.Span // of the step; none if a part of the block map is lost
	cause error
}

func (e *Lost) Error() string { return e.cause.Error() }

func (e *Lost) Unwrap() error { return e.cause }

// IsLost reports whether an error is due to lost blocks.
func IsLost(err error) bool { return errors.As(err, new(*Lost)) }

// step has the owner of a volume do a step.
func (r *Runner) step(ctx context.Context, vol raid.VolumeID, q *wire.TransferRequest) (*wire.TransferReply, error) {
	reply, err := r.Ask(ctx, wire.AdminRequest{Kind: "snapshot", Vol: vol,
		Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: q}})
	if refusal.CodeOf(err) == refusal.Damaged {
		return nil, &Lost{Spans: q.Spans, cause: refusal.New("", "%v", err)}
	}
	if err != nil {
		return nil, err
	}
	if reply == nil || reply.Transfer == nil {
		return nil, errors.New("the volume's owner sent an unexpected reply")
	}
	return reply.Transfer, nil
}

// list returns the snapshots of a volume.
func (r *Runner) list(ctx context.Context, vol raid.VolumeID) (*wire.SnapshotReply, error) {
	reply, err := r.Ask(ctx, wire.AdminRequest{Kind: "snapshot", Vol: vol,
		Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotList}})
	if err == nil && reply == nil {
		reply = &wire.SnapshotReply{}
	}
	return reply, err
}

func parseID(text string) (id [16]byte, err error) {
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("%q is not a snapshot id", text)
	}
	return [16]byte(raw), nil
}

// piece is a step with data, under way.
type piece struct {
	wire.TransferRequest
	bytes uint64 // of its spans

	ended chan struct{}
	reply *wire.TransferReply
	err   error
}

// pipeline gathers spans into pieces, keeps some of these under way, and hands them on in their order.
type pipeline struct {
	runner *Runner
	vol    raid.VolumeID
	kind   wire.TransferRequest // what all pieces have in common
	take   func(*piece) error   // gets those that have succeeded
	// takesLost says that take also gets the pieces that have lost blocks, without a reply.
	takesLost bool
	// sharesData says that added data never changes, so a whole piece needs no copy.
	sharesData bool

	open    *piece // being gathered
	running []*piece
}

// add adds a span, with its data if it is to be written and no zeros.
func (p *pipeline) add(ctx context.Context, s wire.Span, data []byte) error {
	for s.Bytes > 0 {
		if p.open == nil {
			p.open = &piece{TransferRequest: p.kind, ended: make(chan struct{})}
		}
		x := p.open
		n := min(s.Bytes, wire.PieceBytesMax-x.bytes)
		x.Spans, x.bytes = append(x.Spans, wire.Span{Offset: s.Offset, Bytes: n, Zeros: s.Zeros}), x.bytes+n
		if data != nil && n == wire.PieceBytesMax {
			x.Data, data = data[:n:n], data[n:]
			if !p.sharesData {
				x.Data = slices.Clone(x.Data) // unlike Grow, it does not clear the memory first
			}
		} else if data != nil {
			x.Data = slices.Grow(x.Data, int(wire.PieceBytesMax-x.bytes+n)) // once for the whole piece
			x.Data, data = append(x.Data, data[:n]...), data[n:]
		}
		s.Offset, s.Bytes = s.Offset+n, s.Bytes-n
		if x.bytes < wire.PieceBytesMax && len(x.Spans) < wire.PieceSpansMax {
			continue
		}
		if err := p.flush(ctx, ahead); err != nil {
			return err
		}
	}
	return nil
}

// flush starts the piece that is being gathered, and waits until at most so many are under way.
func (p *pipeline) flush(ctx context.Context, left int) error {
	if x := p.open; x != nil {
		p.open, p.running = nil, append(p.running, x)
		started := make(chan struct{})
		go func() {
			defer close(x.ended)
			close(started)
			x.reply, x.err = p.runner.step(ctx, p.vol, &x.TransferRequest)
		}()
		<-started // Go runs the newest goroutine first, but pieces in order are written as one stream
	}
	for len(p.running) > left {
		x := p.running[0]
		if <-x.ended; x.err != nil && !(p.takesLost && IsLost(x.err)) {
			return x.err
		}
		p.running[0], p.running = nil, p.running[1:]
		if err := p.take(x); err != nil {
			return err
		}
	}
	return nil
}

// finish implements sink.
func (p *pipeline) finish(ctx context.Context, _ uint64) error { return p.flush(ctx, 0) }
