package snapcopy

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// A receiver records its progress in the volume after noteBytes or noteEvery. If its node dies, the
// data since then is sent again.
const (
	noteBytes = 32 << 20
	noteEvery = 5 * time.Second
)

// scanMax is how long a host has a volume open that it has just discovered: Linux looks for partitions and file systems.
const scanMax = 2 * time.Second

// Received says what a volume has got.
type Received struct {
	Name  string `json:"name"` // of the snapshot
	ID    string `json:"id"`
	Bytes uint64 `json:"bytes"` // of data that were written
	Had   bool   `json:"had"`   // the volume had all of it before; the stream was not read further than its header

	// Same says, with Had, that the volume is known to be unchanged since the snapshot.
	Same bool `json:"same,omitempty"`

	// StrictSkipped says that the source is strict, but that the cluster's feature level did not
	// allow applying that setting.
	StrictSkipped bool `json:"strict_skipped,omitempty"`
}

// Stopped is the error of a transfer that had begun. Unless the copy was discarded, the volume
// keeps what has arrived, and stays closed to hosts until it has the rest.
type Stopped struct {
	AtBytes uint64 // where it can go on
	Cause   error
}

func (e *Stopped) Error() string {
	return fmt.Sprintf("the transfer has stopped at byte %d: %v", e.AtBytes, e.Cause)
}

func (e *Stopped) Unwrap() error { return e.Cause }

// Receive writes a stream into a volume, which gets the snapshot if the whole stream fits. A volume that is too small grows first. What has come of
// a stream that breaks is written and noted, so ctx should outlive the stream.
func (r *Runner) Receive(ctx context.Context, vol raid.VolumeID, stream io.Reader) (Received, error) {
	in, err := transfer.NewReader(stream)
	if err != nil {
		return Received{}, refusal.New("", "%v", err)
	}
	x := &receiver{runner: r, vol: vol, header: in.Header}
	if had, err := x.begin(ctx); had || err != nil {
		return x.result(had), err
	}
	if x.header.Base == [16]byte{} { // an increment is usually small
		r.ownHere(ctx, vol, x.header.Size-x.header.From)
		defer r.handBack(ctx, vol)
	}
	err = x.fill(ctx, func(ctx context.Context, to *pipeline) error {
		if err := x.stream(in)(ctx, to); err != nil {
			return err
		}
		return x.adopt(ctx, in.Properties)
	})
	return x.result(false), err
}

// adopt applies the properties of a full stream, before hosts can use the volume. During an upgrade
// they cannot be changed, which must not prevent a restore.
func (x *receiver) adopt(ctx context.Context, p transfer.Properties) error {
	if !p.Strict || x.header.Base != [16]byte{} {
		return nil
	}
	err := x.runner.propose(ctx, &membership.SetStrict{Vol: x.vol, On: true})
	if refusal.CodeOf(err) == refusal.NeedsUpgrade {
		x.strictSkipped = true
		return nil
	}
	return err
}

// receiver is one transfer into a volume.
type receiver struct {
	runner *Runner
	vol    raid.VolumeID
	header transfer.Header
	clone  bool
	need   uint64 // bytes of data that will come; 0: unknown
	gen    uint32 // see wire.TransferReply
	same   bool   // see Received

	strictSkipped bool // see Received

	over     [16]byte                                   // see replication.Pull
	progress func(doneBytes, writtenBytes uint64) error // may be nil

	written uint64 // bytes of data
	done    uint64 // all before it is written
	noted   uint64 // the volume knows that all before it is written
	unnoted uint64 // bytes since then
	notedAt time.Time
}

func (x *receiver) result(had bool) Received {
	return Received{Name: x.header.Name, ID: hex.EncodeToString(x.header.ID[:]), Bytes: x.written, Had: had,
		Same: x.same, StrictSkipped: x.strictSkipped}
}

// begin makes the volume ready for the stream, unless it had all of it before.
func (x *receiver) begin(ctx context.Context) (had bool, err error) {
	var growing time.Time
	for began := time.Now(); ; {
		q := &wire.TransferRequest{Step: wire.StepBegin, Stream: x.header, Clone: x.clone, NeedBytes: x.need}
		reply, err := x.runner.step(ctx, x.vol, q)
		switch {
		case refusal.CodeOf(err) == refusal.InUse && time.Since(began) < scanMax:
			err = poll.Pause(ctx, 5*pause)
		case err != nil:
			return false, err
		case !reply.Small:
			x.gen, x.done, x.noted, x.notedAt = reply.Gen, x.header.From, x.header.From, time.Now()
			x.same = reply.Same
			return reply.Has, nil
		case growing.IsZero():
			growing, err = time.Now(), x.grow(ctx)
		case time.Since(growing) > patience:
			err = refusal.New("see clade status, and try again when it has", "the volume has not grown to the snapshot's size yet")
		default:
			err = poll.Pause(ctx, 5*pause)
		}
		if err != nil {
			return false, err
		}
	}
}

func (r *Runner) propose(ctx context.Context, c membership.Body) error {
	body, err := json.Marshal(c)
	if err == nil {
		_, err = r.Ask(ctx, wire.AdminRequest{Kind: "propose", Type: c.CommandType(), Body: body})
	}
	return err
}

func (x *receiver) grow(ctx context.Context) error {
	if err := x.runner.propose(ctx, &membership.Grow{Vol: x.vol, SizeBytes: x.header.Size}); err != nil {
		return fmt.Errorf("the volume has to grow to the snapshot's %d bytes: %w", x.header.Size, err)
	}
	return nil
}

// feed passes all data of a transfer to a pipeline, and returns nil when it has been written.
type feed func(ctx context.Context, to *pipeline) error

// stream returns a feed of a stream's records.
func (x *receiver) stream(in *transfer.Reader) feed {
	return func(ctx context.Context, to *pipeline) error {
		if x.over != [16]byte{} {
			return x.records(ctx, in, newOverlay(ctx, x, to))
		}
		return x.records(ctx, in, to)
	}
}

// fill writes all data, and ends the transfer.
func (x *receiver) fill(ctx context.Context, in feed) error {
	if err := x.write(ctx, in); err != nil {
		return err
	}
	end := &wire.TransferRequest{Step: wire.StepEnd, Gen: x.gen, Stream: x.header, Clone: x.clone}
	_, err := x.runner.step(ctx, x.vol, end)
	return x.stopped(ctx, err)
}

// sink takes the records of a stream.
type sink interface {
	add(ctx context.Context, s wire.Span, data []byte) error
	// finish returns when the volume is complete up to end, after which no record has been added.
	finish(ctx context.Context, end uint64) error
}

// write writes all data, and records how far it has come.
func (x *receiver) write(ctx context.Context, in feed) error {
	pieces, cancel := context.WithCancel(ctx) // ends those that are under way after an error
	defer cancel()
	p := &pipeline{runner: x.runner, vol: x.vol,
		kind: wire.TransferRequest{Step: wire.StepWrite, Gen: x.gen, Stream: transfer.Header{ID: x.header.ID}}}
	p.take = func(c *piece) error {
		last := c.Spans[len(c.Spans)-1]
		x.written += uint64(len(c.Data))
		return x.advance(ctx, last.Offset+last.Bytes, c.bytes)
	}
	err := in(pieces, p)
	cancel()
	return x.stopped(ctx, err)
}

// advance notes that the volume is complete up to an offset, after some more bytes of work.
func (x *receiver) advance(ctx context.Context, done, bytes uint64) error {
	x.done, x.unnoted = done, x.unnoted+bytes
	if x.progress != nil {
		if err := x.progress(x.done, x.written); err != nil {
			return err
		}
	}
	if x.unnoted < noteBytes && time.Since(x.notedAt) < noteEvery {
		return nil
	}
	return x.note(ctx)
}

// stopped records how far a transfer has come that ends with an error.
func (x *receiver) stopped(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if x.done > x.noted && refusal.CodeOf(err) != refusal.NoAnswer {
		_ = x.note(ctx) // without it, more is sent again
	}
	return &Stopped{x.noted, err}
}

// records passes on all good records. It returns nil if the stream has ended as it should.
func (x *receiver) records(ctx context.Context, in *transfer.Reader, to sink) error {
	for {
		rec, broken := in.Next()
		if cut := (*transfer.Interrupted)(nil); errors.As(broken, &cut) {
			if err := to.finish(ctx, cut.Next); err != nil {
				return err
			}
			x.done = max(x.done, cut.Next)
			return cut.Cause
		}
		if broken != nil {
			return to.finish(ctx, x.header.Size)
		}
		if rec.Data == nil && x.header.Base == [16]byte{} { // the same as an omitted range
			continue
		}
		if err := to.add(ctx, wire.Span{Offset: rec.Offset, Bytes: rec.Bytes, Zeros: rec.Data == nil},
			rec.Data); err != nil {
			return err
		}
	}
}

func (x *receiver) note(ctx context.Context) error {
	_, err := x.runner.step(ctx, x.vol, &wire.TransferRequest{Step: wire.StepNote, Gen: x.gen, Stream: transfer.Header{ID: x.header.ID, From: x.done}})
	if err == nil {
		x.noted, x.unnoted, x.notedAt = x.done, 0, time.Now()
	}
	return err
}
