// Package blocks reads chosen blocks of snapshots, and fills new volumes, through the admin API.
// Backups and restores use it, so they need no SAN access. Requests yield to hosts, and survive the
// failover of a volume. Everything is in blocks.go.
package blocks

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/raid/blockmap/transfer"
)

// batchTimeout is longer than a node repeats a step.
const batchTimeout = 3 * time.Minute

// Span is a part of a volume, in bytes. It consists of whole sectors.
type Span = wire.Span

// IsLost reports whether a read has failed because the cluster has lost blocks.
func IsLost(err error) bool { return api.HasCode(err, string(refusal.Damaged)) }

// Snapshot is a snapshot of a volume. Its methods are safe for concurrent use.
type Snapshot struct {
	Client *client.Client
	Volume uint64
	ID     [16]byte
	Size   uint64
}

// Changes visits, in rising order, the spans in which the snapshot may differ from base. If base is
// zero, it visits those that may hold data.
func (s Snapshot) Changes(ctx context.Context, base [16]byte, visit func(Span)) error {
	for offset := uint64(0); offset < s.Size; {
		spans, next, err := s.ChangesFrom(ctx, base, offset)
		if err != nil {
			return err
		}
		for _, span := range spans {
			visit(span)
		}
		offset = next
	}
	return nil
}

// ChangesFrom is one step of Changes. It returns the spans between offset and next.
func (s Snapshot) ChangesFrom(ctx context.Context, base [16]byte, offset uint64) (_ []Span, next uint64, _ error) {
	h := transfer.Header{ID: s.ID, Base: base, Size: s.Size, From: offset}
	reply, err := s.step(ctx, wire.TransferRequest{Step: wire.StepChanges, Stream: h}, nil, nil)
	if err != nil {
		return nil, 0, err
	}
	return reply.Spans, reply.Next, nil
}

// Read fills a buffer with the data of the spans, in their order.
func (s Snapshot) Read(ctx context.Context, spans []Span, into []byte) error {
	return inBatches(spans, into, func(spans []Span, into []byte) error {
		q := wire.TransferRequest{Step: wire.StepRead, Stream: transfer.Header{ID: s.ID}, Spans: spans}
		_, err := s.step(ctx, q, nil, into)
		return err
	})
}

// lentBody is a request body that net/http sends from the caller's memory, in one piece.
type lentBody struct {
	mu    sync.Mutex
	parts net.Buffers
}

func (b *lentBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.parts.Read(p)
}

func (b *lentBody) WriteTo(w io.Writer) (int64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.parts.WriteTo(w)
}

// revoke ends the use of the memory, which net/http may continue after an early error response.
func (b *lentBody) revoke() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.parts = nil
}

// step sends a request with its data, and reads the reply with its data. It may be repeated.
func (s Snapshot) step(ctx context.Context, q wire.TransferRequest, data, into []byte) (*wire.TransferReply, error) {
	line, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	line = append(line, '\n')
	path := fmt.Sprint(lowlevel.PathBlocks, "?volume=", s.Volume)
	reply := &wire.TransferReply{}
	err = s.Client.Failover(ctx, func(node *client.Client) error {
		var body io.Reader = bytes.NewReader(line) // which net/http can send again
		if len(data) > 0 {
			lent := &lentBody{parts: net.Buffers{line, data}}
			defer lent.revoke()
			body = lent
		}
		ctx, cancel := context.WithTimeout(ctx, batchTimeout)
		defer cancel()
		resp, err := node.Open(ctx, http.MethodPost, path, body)
		if err != nil {
			return err
		}
		defer resp.Body.Close() //nolint:errcheck // it was only read
		in := bufio.NewReader(resp.Body)
		line, err := in.ReadBytes('\n')
		if err == nil {
			_, err = io.ReadFull(in, into)
		}
		if err != nil {
			return &client.UnreachableError{Address: node.Address(), Err: err}
		}
		_, _ = in.Peek(1) // reaching the end lets the connection be reused
		return json.Unmarshal(line, reply)
	})
	return reply, err
}

// inBatches divides spans and their data into requests that a node accepts.
func inBatches(spans []Span, data []byte, send func([]Span, []byte) error) error {
	var batch []Span
	var size uint64
	for _, s := range spans {
		for s.Bytes > 0 {
			n := min(s.Bytes, snapcopy.BatchBytesMax-size)
			batch = append(batch, Span{Offset: s.Offset, Bytes: n})
			size += n
			s = Span{Offset: s.Offset + n, Bytes: s.Bytes - n}
			if size < snapcopy.BatchBytesMax && len(batch) < snapcopy.BatchSpansMax {
				continue
			}
			if err := send(batch, data[:size]); err != nil {
				return err
			}
			data = data[size:]
			batch, size = nil, 0
		}
	}
	if size == 0 {
		return nil
	}
	return send(batch, data[:size])
}

// Writer fills a thin volume, which stays closed to hosts until Finish. Write is safe for
// concurrent use.
type Writer struct {
	target  Snapshot
	request wire.TransferRequest
}

// Transfer describes what a Writer fills a volume with.
type Transfer struct {
	Volume    uint64
	ID        [16]byte // stands for the contents
	SizeBytes uint64
	DataBytes uint64 // the disks must have space for these
	ResumeAt  uint64 // a checkpoint that the volume must still have; 0: none
}

// Begin starts to fill a new volume, or one that an interrupted Writer with the same id has left.
// done reports that the volume has received all its contents before.
func Begin(ctx context.Context, c *client.Client, t Transfer) (_ *Writer, done bool, _ error) {
	w := &Writer{target: Snapshot{Client: c, Volume: t.Volume}, request: wire.TransferRequest{
		Step: wire.StepBegin, Clone: true, Stream: transfer.Header{ID: t.ID, Name: "restore", Size: t.SizeBytes}}}
	begin := w.request
	begin.Stream.From = t.ResumeAt
	begin.NeedBytes = max(t.DataBytes, 1) // with 0, a host that probes the closed volume would block the request
	reply, err := w.target.step(ctx, begin, nil, nil)
	if err != nil {
		return nil, false, err
	}
	w.request.Gen = reply.Gen
	return w, reply.Has, nil
}

// Write writes data into the spans, in their order.
func (w *Writer) Write(ctx context.Context, spans []Span, data []byte) error {
	return inBatches(spans, data, func(spans []Span, data []byte) error {
		q := w.request
		q.Step = wire.StepWrite
		q.Spans = spans
		_, err := w.target.step(ctx, q, data, nil)
		return err
	})
}

// Checkpoint stores a position in the volume, durably. The list of its snapshots reports the
// highest.
func (w *Writer) Checkpoint(ctx context.Context, doneBytes uint64) error {
	q := w.request
	q.Step = wire.StepNote
	q.Stream.From = doneBytes
	_, err := w.target.step(ctx, q, nil, nil)
	return err
}

// Finish opens the volume to hosts. It leaves no snapshot.
func (w *Writer) Finish(ctx context.Context) error {
	q := w.request
	q.Step = wire.StepEnd
	_, err := w.target.step(ctx, q, nil, nil)
	return err
}
