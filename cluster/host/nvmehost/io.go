package nvmehost

import (
	"context"
	"errors"
	"slices"
	"time"

	"clade/cluster/core/nvme"
)

// ErrUnaligned reports a request that does not consist of whole blocks.
var ErrUnaligned = errors.New("nvmehost: offset and length must be multiples of 512")

// Read fills b from the volume.
func (h *Host) Read(ctx context.Context, offset uint64, b []byte) error {
	return h.split(ctx, offset, uint64(len(b)), nvme.DataBytesMax, func(r nvme.Range, done uint64) *call {
		return &call{cmd: nvme.NewIO(nvme.OpRead, r), into: b[done:][:r.Count*nvme.BlockBytes]}
	})
}

// Write returns when b is durable. After an error, the write may still take effect.
func (h *Host) Write(ctx context.Context, offset uint64, b []byte) error {
	return h.WriteObserved(ctx, offset, b, nil)
}

// WriteObserved is Write, and calls sending before each command, including retries.
func (h *Host) WriteObserved(ctx context.Context, offset uint64, b []byte, sending func(nvme.Range)) error {
	return h.split(ctx, offset, uint64(len(b)), nvme.DataBytesMax, func(r nvme.Range, done uint64) *call {
		return &call{cmd: nvme.NewIO(nvme.OpWrite, r), data: b[done:][:r.Count*nvme.BlockBytes], sending: sending}
	})
}

// Discard zeroes a range of a thin volume, and frees its space.
func (h *Host) Discard(ctx context.Context, offset, length uint64) error {
	return h.split(ctx, offset, length, nvme.DiscardBlocksMax*nvme.BlockBytes, func(r nvme.Range, _ uint64) *call {
		cmd, data := nvme.NewDiscard(r)
		return &call{cmd: cmd, data: data}
	})
}

// split executes a request as concurrent commands.
func (h *Host) split(ctx context.Context, offset, length, partBytes uint64,
	part func(r nvme.Range, done uint64) *call) error {
	if (offset|length)%nvme.BlockBytes != 0 {
		return ErrUnaligned
	}
	var calls []*call
	for done := uint64(0); done < length; done += partBytes {
		count := min(partBytes, length-done) / nvme.BlockBytes
		calls = append(calls, part(nvme.Range{First: (offset + done) / nvme.BlockBytes, Count: uint32(count)}, done))
	}
	return h.execute(ctx, calls)
}

// execute retries commands without a pause, until all succeed or one fails permanently.
func (h *Host) execute(ctx context.Context, calls []*call) error {
	for len(calls) > 0 {
		p, c, err := h.awaitPath(ctx)
		if err != nil {
			return err
		}
		for _, x := range calls {
			if x.sending != nil {
				x.sending(x.cmd.Range())
			}
		}
		c.io.run(ctx, time.After(h.opt.IOTimeout), calls...)
		calls = slices.DeleteFunc(calls, func(x *call) bool { return x.err == nil })
		for _, x := range calls {
			if final(x.err) {
				return x.err
			}
			h.retries.Add(1)
		}
		if slices.ContainsFunc(calls, func(x *call) bool { return !errors.Is(x.err, nvme.InternalPathError) }) {
			h.update(func() { p.state = nvme.Inaccessible })
			signal(p.anaDue)
		}
	}
	return nil
}
