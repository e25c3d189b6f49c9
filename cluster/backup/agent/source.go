package agent

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/blocks"
)

// source implements backup.Source.
type source struct{ snapshot blocks.Snapshot }

func (s source) Changes(ctx context.Context, base string, add func(backup.Span)) error {
	var id [16]byte
	if raw, err := hex.DecodeString(base); err != nil || (base != "" && copy(id[:], raw) != len(id)) {
		return backup.ErrNoBase
	}
	err := s.snapshot.Changes(ctx, id, func(x blocks.Span) { add(backup.Span{Offset: x.Offset, Bytes: x.Bytes}) })
	if base != "" && (api.HasCode(err, api.CodeNotFound) || blocks.IsLost(err)) {
		return fmt.Errorf("%w: %w", backup.ErrNoBase, err)
	}
	return err
}

func (s source) Read(ctx context.Context, spans []backup.Span, into []byte) error {
	converted := make([]blocks.Span, len(spans))
	for i, x := range spans {
		converted[i] = blocks.Span{Offset: x.Offset, Bytes: x.Bytes}
	}
	return s.snapshot.Read(ctx, converted, into)
}

// readChanges reads what a run would upload, and discards it. A run that meets a lost block drops
// its set, so without this check each attempt would add another useless upload (B22).
func readChanges(ctx context.Context, s backup.Source, base string, progress func(backup.Progress)) error {
	buffer := make([]byte, 4<<20)
	var failure error
	err := s.Changes(ctx, base, func(x backup.Span) {
		for end := x.Offset + x.Bytes; x.Offset < end && failure == nil; x.Offset += x.Bytes {
			x.Bytes = min(end-x.Offset, uint64(len(buffer)))
			failure = s.Read(ctx, []backup.Span{x}, buffer[:x.Bytes])
			progress(backup.Progress{})
		}
	})
	if errors.Is(err, backup.ErrNoBase) {
		return readChanges(ctx, s, "", progress)
	}
	return cmp.Or(failure, err)
}
