package nvmehost

import (
	"context"
	"errors"

	"clade/cluster/core/nvme"
)

// ErrUnaligned reports a request that does not consist of whole blocks.
var ErrUnaligned = errors.New("nvmehost: offset and length must be multiples of 512")

// Read fills b from the volume.
func (h *Host) Read(ctx context.Context, offset uint64, b []byte) error {
	return split(offset, uint64(len(b)), nvme.DataBytesMax, func(r nvme.Range, done uint64) error {
		data, err := h.execute(ctx, nvme.NewIO(nvme.OpRead, r), nil)
		copy(b[done:], data)
		return err
	})
}

// Write returns when b is durable. After an error, the write may still take effect.
func (h *Host) Write(ctx context.Context, offset uint64, b []byte) error {
	return split(offset, uint64(len(b)), nvme.DataBytesMax, func(r nvme.Range, done uint64) error {
		_, err := h.execute(ctx, nvme.NewIO(nvme.OpWrite, r), b[done:][:r.Count*nvme.BlockBytes])
		return err
	})
}

// Discard zeroes a range of a thin volume, and frees its space.
func (h *Host) Discard(ctx context.Context, offset, length uint64) error {
	return split(offset, length, nvme.DiscardBlocksMax*nvme.BlockBytes, func(r nvme.Range, _ uint64) error {
		cmd, data := nvme.NewDiscard(r)
		_, err := h.execute(ctx, cmd, data)
		return err
	})
}

func split(offset, length, partBytes uint64, do func(r nvme.Range, done uint64) error) error {
	if (offset|length)%nvme.BlockBytes != 0 {
		return ErrUnaligned
	}
	for done := uint64(0); done < length; done += partBytes {
		count := min(partBytes, length-done) / nvme.BlockBytes
		if err := do(nvme.Range{First: (offset + done) / nvme.BlockBytes, Count: uint32(count)}, done); err != nil {
			return err
		}
	}
	return nil
}

// execute retries a command without a pause, until it succeeds or fails permanently.
func (h *Host) execute(ctx context.Context, cmd nvme.Command, data []byte) ([]byte, error) {
	for {
		p, c, err := h.awaitPath(ctx)
		if err != nil {
			return nil, err
		}
		read, err := c.io.within(ctx, h.opt.Timeout, cmd, data)
		if err == nil || final(err) {
			return read, err
		}
		if !errors.Is(err, nvme.InternalPathError) {
			h.update(func() { p.state = nvme.Inaccessible })
			signal(p.anaDue)
		}
	}
}
