package snapcopy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

const block = raid.BlockBytes

// replicaModel is the owner of a volume with one snapshot.
type replicaModel struct {
	mu       sync.Mutex
	snapshot []byte
	volume   []byte
	written  map[uint64]bool // blocks
	noted    uint64
}

func (m *replicaModel) execute(_ context.Context, r wire.AdminRequest) (wire.AdminReply, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q, out := r.Snapshot.Transfer, &wire.TransferReply{}
	data := q.Data
	for _, s := range q.Spans {
		if q.Step == wire.StepRead {
			out.Data = append(out.Data, m.snapshot[s.Offset:][:s.Bytes]...)
			continue
		}
		if m.written[s.Offset/block] = true; s.Zeros {
			clear(m.volume[s.Offset:][:s.Bytes])
		} else {
			data = data[copy(m.volume[s.Offset:][:s.Bytes], data):]
		}
	}
	switch q.Step {
	case wire.StepNote:
		m.noted = q.Stream.From
	case wire.StepChanges: // a part of the volume at a time, as an owner does
		out.Next = min(q.Stream.From+50*block, q.Stream.Size)
		for at := q.Stream.From; at < out.Next; at += block {
			if !bytes.Equal(m.snapshot[at:][:block], zeroPiece[:block]) {
				out.Spans = append(out.Spans, wire.Span{Offset: at, Bytes: block})
			}
		}
	}
	return wire.AdminReply{Snapshots: &wire.SnapshotReply{Transfer: out}}, nil
}

// scatter overwrites some runs of blocks, with data or with zeros.
func scatter(rng *rand.Rand, image []byte) {
	for range 12 {
		run := image[rng.IntN(len(image)/block)*block:]
		run = run[:min(len(run), rng.IntN(100)*block)]
		copy(run, bytes.Repeat([]byte{byte(rng.IntN(3))}, len(run)))
	}
}

// fullStream omits some blocks of zeros, and sends the others.
func fullStream(t *testing.T, h transfer.Header, image []byte) []byte {
	var stream bytes.Buffer
	w, err := transfer.NewWriter(&stream, h)
	for at := h.From; at < h.Size && err == nil; at += block {
		if image[at] != 0 || at/block%7 == 0 {
			err = w.Data(at, image[at:][:block])
		}
	}
	if err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return stream.Bytes()
}

func testPull() *replication.Pull {
	return &replication.Pull{Stream: transfer.Header{ID: [16]byte{2}, Name: "point", Size: 600 * block},
		Over: replication.ID{1}}
}

func unlimited(_, _ uint64) error { return nil }

func TestAFullStreamReplacesAnOlderPoint(t *testing.T) {
	for seed := range uint64(20) {
		rng, pull := rand.New(rand.NewPCG(seed, 1)), testPull()
		m := &replicaModel{snapshot: make([]byte, pull.Stream.Size), written: map[uint64]bool{}}
		scatter(rng, m.snapshot)
		want := slices.Clone(m.snapshot)
		m.volume = slices.Clone(m.snapshot)
		scatter(rng, want)
		for interruptions := 2; interruptions >= 0; interruptions-- {
			stream := fullStream(t, pull.Stream, want)
			var in io.Reader = bytes.NewReader(stream)
			if interruptions > 0 {
				in = io.LimitReader(in, int64(max(rng.IntN(len(stream)), 140)))
			}
			err := New(m.execute).ReceivePoint(t.Context(), 1, pull, in, unlimited)
			if stopped := (*Stopped)(nil); errors.As(err, &stopped) != (interruptions > 0) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			pull.Stream.From = m.noted
		}
		if !bytes.Equal(m.volume, want) {
			t.Fatalf("seed %d: the volume differs from the point", seed)
		}
		for b := range m.written {
			if want[b*block] == m.snapshot[b*block] {
				t.Fatalf("seed %d: block %d was written although it has not changed", seed, b)
			}
		}
	}
}

func TestOnlyTheRequestedStreamIsReceived(t *testing.T) {
	for name, forge := range map[string]func(*transfer.Header){
		"a later start": func(h *transfer.Header) { h.From = block },
		"a base":        func(h *transfer.Header) { h.Base[0] = 1 },
		"another point": func(h *transfer.Header) { h.ID[0]++ },
		"another size":  func(h *transfer.Header) { h.Size -= block },
		"a date":        func(h *transfer.Header) { h.TimeMs = 1 },
	} {
		pull := testPull()
		image, h := make([]byte, pull.Stream.Size), pull.Stream
		m := &replicaModel{snapshot: image, volume: slices.Clone(image), written: map[uint64]bool{}}
		forge(&h)
		if New(m.execute).ReceivePoint(t.Context(), 1, pull, bytes.NewReader(fullStream(t, h, image)),
			unlimited) == nil {
			t.Errorf("a stream with %s was received", name)
		}
	}
}
