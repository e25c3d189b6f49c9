package snapcopy

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
)

func TestForwardWritesExactlyTheBlocksWithData(t *testing.T) {
	const pieces, spanBytes = 100, 2 * raid.BlockBytes
	source, copied := make([]byte, pieces*4*spanBytes), make([]byte, pieces*4*spanBytes)
	runner := New(func(context.Context, wire.AdminRequest) (wire.AdminReply, error) {
		return wire.AdminReply{Snapshots: &wire.SnapshotReply{Transfer: &wire.TransferReply{}}}, nil
	})
	var unwritten, end uint64
	to := &pipeline{runner: runner, take: func(x *piece) error {
		for _, s := range x.Spans {
			if s.Offset < end {
				t.Errorf("byte %d is written after byte %d, so progress would be overstated", s.Offset, end)
			}
			end, unwritten = s.Offset+s.Bytes, unwritten-s.Bytes
			x.Data = x.Data[copy(copied[s.Offset:end], x.Data):]
		}
		return nil
	}}
	rnd := rand.New(rand.NewPCG(1, 1))
	for i := range uint64(pieces) {
		read := &piece{bytes: 2 * spanBytes, reply: &wire.TransferReply{}}
		for _, at := range []uint64{4 * i * spanBytes, (4*i + 2) * spanBytes} {
			for block := at; block < at+spanBytes; block += raid.BlockBytes {
				if rnd.IntN(4) > 0 {
					source[block+rnd.Uint64N(raid.BlockBytes)] = byte(i + 1)
					unwritten += raid.BlockBytes
				}
			}
			read.Spans = append(read.Spans, wire.Span{Offset: at, Bytes: spanBytes})
			read.reply.Data = append(read.reply.Data, source[at:at+spanBytes]...)
		}
		if err := to.forward(t.Context(), read); err != nil {
			t.Fatal(err)
		}
	}
	if err := to.finish(t.Context(), 0); err != nil || unwritten != 0 || !bytes.Equal(copied, source) {
		t.Errorf("the copy differs: %d bytes too few, error %v", int64(unwritten), err)
	}
}
