package snapcopy

import (
	"context"
	"io"
	"slices"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// Source says what is sent.
type Source struct {
	Vol  raid.VolumeID
	Name string
	From string // the name of an older snapshot that the receiver has; empty: all is sent
	At   uint64 // what lies before is left out
}

// Describe returns the header of the stream of a source, or why there is none.
func (r *Runner) Describe(ctx context.Context, s Source) (h transfer.Header, err error) {
	has, err := r.list(ctx, s.Vol)
	if err != nil {
		return h, err
	}
	named := func(name string) (*wire.Snapshot, [16]byte, error) {
		i := slices.IndexFunc(has.Snapshots, func(x wire.Snapshot) bool { return x.Name == name })
		if i < 0 {
			return nil, [16]byte{}, refusal.WithCode(refusal.NotFound, refusal.New("see clade snapshot list", "the volume has no snapshot %q", name))
		}
		id, err := parseID(has.Snapshots[i].ID)
		return &has.Snapshots[i], id, err
	}
	x, id, err := named(s.Name)
	if err != nil {
		return h, err
	}
	h = transfer.Header{ID: id, Name: x.Name, TimeMs: x.CreatedMs, Size: x.SizeBytes, From: s.At}
	switch {
	case s.At%raid.SectorBytes != 0 || s.At > h.Size:
		return h, refusal.New("use the number that clade snapshot receive --where prints",
			"a stream cannot begin at byte %d: the offset must be a multiple of 512, up to the snapshot's %d bytes",
			s.At, h.Size)
	case s.From == s.Name:
		return h, refusal.New("name an older one that the receiver has", "snapshot %q cannot be its own base", s.From)
	case s.From != "":
		var base *wire.Snapshot
		if base, h.Base, err = named(s.From); err == nil && base.SizeBytes > h.Size { // the copy would keep what that has behind the end
			return h, refusal.New("name one from before the volume grew, or send a full stream, without --from",
				"the changes since %q cannot be sent: it is larger than %q", s.From, s.Name)
		}
		if err == nil && base.SalvagedID != "" {
			return h, refusal.New("take a new snapshot, and send a full stream to a new volume, without --from",
				"%q cannot be the base of an increment: the volume's salvage may have changed it", s.From)
		}
	}
	return h, err
}

// Send writes the stream that a header describes. After an error the stream lacks its end, so no receiver takes it for whole.
func (r *Runner) Send(ctx context.Context, vol raid.VolumeID, h transfer.Header, w io.Writer) error {
	out, err := transfer.NewWriter(w, h)
	if err != nil {
		return err
	}
	return r.send(ctx, vol, h, out)
}

// SendWith is Send for an operator's stream. It also carries the volume's properties, and gives a
// salvaged snapshot another id than its earlier copies have.
func (r *Runner) SendWith(ctx context.Context, vol raid.VolumeID, h transfer.Header, p transfer.Properties,
	w io.Writer) error {
	has, err := r.list(ctx, vol)
	if err != nil {
		return err
	}
	sent := h
	salvaged := func(s wire.Snapshot) bool { return s.RawID() == h.ID && s.SalvagedID != "" }
	if i := slices.IndexFunc(has.Snapshots, salvaged); i >= 0 {
		if sent.ID, err = parseID(has.Snapshots[i].SalvagedID); err != nil {
			return err
		}
	}
	out, err := transfer.NewWriter(w, sent)
	if err != nil {
		return err
	}
	out.Properties = p
	return r.send(ctx, vol, h, out)
}

func (r *Runner) send(ctx context.Context, vol raid.VolumeID, h transfer.Header, out *transfer.Writer) error {
	if err := r.read(ctx, vol, h, func(x *piece) error { return writePiece(out, x) }); err != nil {
		return err
	}
	return out.Close()
}

// read passes on the pieces that a header describes, in order. A piece without data is all zeros.
func (r *Runner) read(ctx context.Context, vol raid.VolumeID, h transfer.Header, take func(*piece) error) error {
	ctx, cancel := context.WithCancel(ctx) // ends the pieces that are under way after an error
	defer cancel()
	p := &pipeline{runner: r, vol: vol,
		kind: wire.TransferRequest{Step: wire.StepRead, Stream: transfer.Header{ID: h.ID}}}
	p.take = func(x *piece) error {
		if n := uint64(len(x.reply.Data)); n != 0 && n != x.bytes {
			return io.ErrUnexpectedEOF
		}
		return take(x)
	}
	for at := h; at.From < h.Size; {
		changes, err := r.step(ctx, vol, &wire.TransferRequest{Step: wire.StepChanges, Stream: at})
		if err != nil {
			return err
		}
		for _, s := range changes.Spans {
			if err := p.add(ctx, s, nil); err != nil {
				return err
			}
		}
		at.From = changes.Next
	}
	return p.flush(ctx, 0)
}

// writePiece adds what was read to a stream.
func writePiece(out *transfer.Writer, x *piece) (err error) {
	data := x.reply.Data
	for i := 0; i < len(x.Spans) && err == nil; i++ {
		if s := x.Spans[i]; len(data) == 0 {
			err = out.Zeros(s.Offset, s.Bytes)
		} else {
			err, data = out.Data(s.Offset, data[:s.Bytes]), data[s.Bytes:]
		}
	}
	return err
}
