package mapped

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	coded "clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/blockmap/transfer"
)

// transferIOBytes is the most that one read or write of a step has. A write has to fit into one
// batch.
const transferIOBytes = 64 << 10

// spaceWaitNs is how long a transfer waits for space when the disks are full: deleting scheduled
// snapshots may free some.
const spaceWaitNs = 3 * second

var zeroPiece [wire.PieceBytesMax]byte

var errStep = errors.New("invalid transfer request")

// transfer does one step of sending or receiving a snapshot.
func (c *snapshotCall) transfer() {
	switch t := c.q.Transfer; {
	case c.m == nil:
		c.end(nil, errors.New("it is not thin, and may have data; "+
			"receive into a new volume, or into one made with --thin"))
	case t.Stream.Check() != nil && (t.Step == wire.StepBegin || t.Step == wire.StepEnd), t.Stream.ID == [16]byte{}:
		c.end(nil, errStep)
	case t.Step == wire.StepChanges:
		c.list(func(r blockmap.Result) { c.changes(&t.Stream, r.Snapshots) })
	case t.Step == wire.StepRead, t.Step == wire.StepWrite:
		c.piece(t)
	case t.Step == wire.StepBegin:
		c.begin(t)
	case t.Step == wire.StepNote:
		c.step(&wire.TransferReply{},
			func(k *blockmap.Keeper, token uint64) { k.NoteCopy(token, t.Stream.ID, t.Gen, t.Stream.From) })
	case t.Step == wire.StepEnd && t.Clone:
		c.step(&wire.TransferReply{}, func(k *blockmap.Keeper, token uint64) { k.EndClone(token, t.Stream.ID, t.Gen) })
	case t.Step == wire.StepEnd:
		s := blockmap.Snapshot{ID: t.Stream.ID, Name: t.Stream.Name, TimeMs: t.Stream.TimeMs, Size: t.Stream.Size}
		c.step(&wire.TransferReply{}, func(k *blockmap.Keeper, token uint64) { k.EndCopy(token, t.Gen, s) })
	default:
		c.end(nil, errStep)
	}
}

// step ends a call with a reply when a job has succeeded.
func (c *snapshotCall) step(reply *wire.TransferReply, start func(k *blockmap.Keeper, token uint64)) {
	c.ask(start, func(blockmap.Result) { c.end(&wire.SnapshotReply{Transfer: reply}, nil) })
}

var errDeleted = fmt.Errorf("a snapshot was deleted while it was being sent: %w", membership.ErrNotFound)

// errSalvagedBase has the code of a deleted base, so that every sender falls back to a full stream.
var errSalvagedBase = coded.WithCode(coded.NotFound,
	errors.New("the base snapshot is older than the volume's salvage; send a full stream"))

// changes answers where the snapshots of a stream may differ.
func (c *snapshotCall) changes(h *transfer.Header, have []blockmap.Snapshot) {
	number := func(id [16]byte) uint32 {
		if i := slices.IndexFunc(have, func(s blockmap.Snapshot) bool { return s.ID == id }); i >= 0 {
			return have[i].Gen
		}
		return 0
	}
	older, newer := number(h.Base), number(h.ID)
	if newer == 0 || (older == 0 && h.Base != [16]byte{}) {
		c.end(nil, errDeleted)
		return
	}
	if withID(have, h.Base).Salvaged() {
		c.end(nil, errSalvagedBase)
		return
	}
	c.m.upkeep.noteSending(c.node.now, h.ID, h.Base)
	c.ask(func(k *blockmap.Keeper, token uint64) { k.Changes(token, older, newer, h.From/raid.BlockBytes) },
		func(r blockmap.Result) {
			out := &wire.TransferReply{Next: r.Next * raid.BlockBytes, Exact: older == 0 && c.v.Conf.Thin() &&
				c.v.Conf.Origin == nil}
			for _, x := range r.Ranges {
				if from, to := max(x.From*raid.BlockBytes, h.From), min(x.To*raid.BlockBytes, h.Size); from < to {
					out.Spans = append(out.Spans, wire.Span{Offset: from, Bytes: to - from})
				}
			}
			c.end(&wire.SnapshotReply{Transfer: out}, nil)
		})
}

// begin lets the volume receive a stream, if that fits. Its size is looked at last, so that no
// volume grows for a stream that it refuses.
func (c *snapshotCall) begin(t *wire.TransferRequest) {
	h, out := &t.Stream, &wire.TransferReply{}
	begins := func(has *blockmap.Result) (yes bool, err error) {
		open := c.v.openHosts()
		if t.NeedBytes > 0 && has.Copying.ID == h.ID {
			open = nil // the sender has just closed the volume, and hosts have had only errors since
		}
		if (has.Empty || has.Copying.Unfinished()) && !c.v.openOverAoE() {
			open = nil // NVMe hosts count as open from the attach on, but have had nothing to mount
		}
		target := transfer.Target{Has: *has, Open: len(open) > 0}
		if has.Empty && h.Base == [16]byte{} { // schedules may have reached the new volume already
			target.Has.Snapshots = slices.DeleteFunc(slices.Clone(has.Snapshots), func(s blockmap.Snapshot) bool {
				return c.m.Member.ofBackup(s) || (s.Flags&blockmap.Scheduled != 0 && s.Same)
			})
		}
		out.Has, err = target.Fits(h)
		out.Same = slices.ContainsFunc(has.Snapshots, func(s blockmap.Snapshot) bool { return s.ID == h.ID && s.Same })
		switch {
		case t.Clone && has.Copying.Cloned(h.ID):
			out.Has, err = true, nil
		case t.Clone && out.Has:
			err = transfer.ErrNotEmpty
		case errors.Is(err, transfer.ErrOpen) && c.v.Conf.Access.UsesNVMe():
			err = fmt.Errorf("it is %w by %v; unmount it on these hosts, and detach those that use NVMe/TCP: %s",
				membership.ErrInUse, open, coded.Command("volume", "detach", c.v.Conf.Name, "HOST"))
		case errors.Is(err, transfer.ErrOpen):
			err = fmt.Errorf("it is %w by %v; close it on these hosts first "+
				"(if they are gone: clade snapshot rollback --force)", membership.ErrInUse, open)
		case err == nil && !out.Has:
			err = c.m.fits(t.NeedBytes)
		}
		out.Gen, out.Small = has.Gen, !out.Has && h.Size > c.v.Conf.SizeBytes()
		return !out.Has && !out.Small, err
	}
	c.step(out, func(k *blockmap.Keeper, token uint64) { k.BeginCopy(token, h.ID, h.Base, begins) })
}

// fits refuses a copy that would run out of space, before it takes any.
func (m *Map) fits(dataBytes uint64) error {
	need := dataBytes + dataBytes/500 // with its block map
	available := m.Blocks.Space().Free*raid.BlockBytes + m.upkeep.spareBytes
	if need <= available || m.Blocks.Snapshots.Deleting() { // deletions will free an unknown amount
		return nil
	}
	return fmt.Errorf("%w: the copy needs %d MiB, and only %d MiB is available for it",
		membership.ErrNoSpace, (need+1<<20-1)>>20, available>>20)
}

// pieceFits reports whether the spans of a step are whole sectors of a volume, within the bounds,
// and have their data. sum is their length.
func pieceFits(t *wire.TransferRequest, size uint64) (sum uint64, ok bool) {
	data := uint64(0)
	for _, s := range t.Spans {
		if s.Bytes == 0 || s.Offset > size || s.Bytes > min(size-s.Offset, wire.PieceBytesMax) ||
			(s.Offset|s.Bytes)%raid.SectorBytes != 0 {
			return 0, false
		}
		sum += s.Bytes
		if t.Step == wire.StepWrite && !s.Zeros {
			data += s.Bytes
		}
	}
	return sum, sum > 0 && sum <= wire.PieceBytesMax && len(t.Spans) <= wire.PieceSpansMax &&
		data == uint64(len(t.Data))
}

// piece reads or writes the spans of a step. Hosts come first: it is deferred while the owner's
// queue is crowded, and while the throttle rests.
func (c *snapshotCall) piece(t *wire.TransferRequest) {
	v, reads := c.v, t.Step == wire.StepRead
	size, ok := pieceFits(t, v.Conf.SizeBytes())
	switch {
	case !ok:
		c.end(nil, errStep)
		return
	case v.front.HandingOff() || !v.Admitting(reads, reads) || v.Owner.Crowded(): // it reads only snapshots
		c.end(nil, blockmap.ErrBusy)
		return
	}
	endStep, ok := c.node.Scheduler.BeginTransfer(c.node.now, int((size+raid.BlockBytes-1)/raid.BlockBytes))
	if !ok {
		c.end(nil, blockmap.ErrBusy)
		return
	}
	p := &pieceCall{snapshotCall: c, reads: reads, size: size, left: 1, endStep: endStep}
	if reads {
		c.m.upkeep.noteRead(c.node.now, t.Stream.ID)
	}
	v.Pump() // so that the map knows whether the owner admits writes
	at, data := uint64(0), t.Data
	for _, s := range t.Spans {
		for end := s.Offset + s.Bytes; s.Offset < end; {
			n := min(end-s.Offset, transferIOBytes-s.Offset%transferIOBytes)
			io := raid.IO{Token: p.token(at, s.Offset), Offset: s.Offset, Bytes: int(n), Data: zeroPiece[:n],
				Req: raid.ReqHeader{Path: raid.NoPath}}
			io.Background = true
			switch {
			case reads:
				io.Data = nil
				c.m.Blocks.ReadOf(&io, t.Stream.ID)
			case !s.Zeros:
				io.Data, data = data[:n], data[n:]
				fallthrough
			default:
				c.m.Blocks.Receive(c.node.now, &io, t.Stream.ID, t.Gen)
			}
			s.Offset, at = s.Offset+n, at+n
		}
	}
	v.Pump()
	p.ended()
}

// pieceCall is a step whose reads or writes are under way.
type pieceCall struct {
	*snapshotCall
	reads  bool
	size   uint64
	read   []byte // nil: only zeros have come
	left   int
	again  bool   // one was dropped
	failed uint64 // 1 + the offset of one that has failed

	endStep func(nowNs int64) // tells the throttle
}

// token returns that of a read or write at an offset of the volume. What it reads goes to a place
// in the reply.
func (p *pieceCall) token(at, offset uint64) uint64 {
	p.left++
	return p.m.tokenFor(func(c raid.Completion) {
		switch c.Kind {
		case raid.DoneRead:
			for _, b := range c.Data {
				if p.read == nil && !bytes.HasPrefix(zeroPiece[:], b) {
					p.read = make([]byte, p.size)
				}
				if p.read != nil {
					copy(p.read[at:], b)
				}
				at += uint64(len(b))
			}
		case raid.DoneWrite:
		case raid.DoneUnreadable, blockmap.DoneIncomplete:
			p.failed = offset + 1
		default:
			p.again = true
		}
		p.ended()
	})
}

func (p *pieceCall) ended() {
	p.left--
	if p.left > 0 {
		return
	}
	p.endStep(p.node.now)
	if err := p.failure(); err != nil {
		p.end(nil, err)
		return
	}
	out := &wire.TransferReply{Data: p.read}
	if p.again {
		out = &wire.TransferReply{Again: true}
	}
	p.end(&wire.SnapshotReply{Transfer: out}, nil)
}

// failure returns why it is useless to repeat the step, or nil.
func (p *pieceCall) failure() error {
	id, u := p.q.Transfer.Stream.ID, &p.m.upkeep
	switch {
	case p.reads && p.m.Member.salvagedBackup(id):
		return errDeleted
	case p.failed == 0 && !p.again:
		return nil
	case !p.reads && p.m.full() && u.cannotGrow && !u.deleting && u.fullNs != 0 && p.node.now-u.fullNs > spaceWaitNs:
		return fmt.Errorf("%w on the disks; delete snapshots or volumes, or add disks", membership.ErrNoSpace)
	case p.failed == 0:
		return nil
	case p.reads && !p.m.has(id):
		return errDeleted
	}
	if has, known := p.m.Blocks.Snapshots.Have(); !p.reads && known &&
		(has.Copying.ID != id || has.Gen != p.q.Transfer.Gen) {
		return blockmap.ErrGivenUp
	}
	return coded.WithCode(coded.Damaged,
		fmt.Errorf("its blocks near byte %d are lost, unless a missing disk has them; "+
			"scrub the volume, then see clade status", p.failed-1))
}

// receiving returns what a list says of the snapshot that is being received, or else of the one
// that the volume was copied from.
func receiving(c blockmap.Copy, gen uint32) (part *wire.Receiving, clonedFrom string) {
	switch {
	case c.ID != [16]byte{}:
		return &wire.Receiving{ID: hex.EncodeToString(c.ID[:]), AtBytes: c.Done, Discarded: c.Discarded,
			Pending: c.Pending(gen)}, ""
	case c.Base != [16]byte{}:
		return nil, hex.EncodeToString(c.Base[:])
	}
	return nil, ""
}
