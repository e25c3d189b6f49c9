package nvmetcp

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/raid"
)

func init() { raid.SpoilMemory() }

// borrowedAnswers returns the outputs for n long reads, their memory, and what the host expects.
func (h *rigHost) borrowedAnswers(n int) (outputs []target.Output, memory, want []byte) {
	memory = make([]byte, n*nvme.DataBytesMax)
	rand.NewChaCha8([32]byte{}).Read(memory)
	for data := range slices.Chunk(memory, nvme.DataBytesMax) {
		header := nvme.DataHeader(1, len(data))
		want = append(want, h.sealed(header, data)...)
		blocks := slices.Collect(slices.Chunk(data, raid.BlockBytes))
		outputs = append(outputs, target.Output{Conn: h.c.id, Action: target.Send, Bytes: header},
			target.Output{Conn: h.c.id, Action: target.Send, Borrowed: blocks})
	}
	return outputs, memory, want
}

func (h *rigHost) mustReceive(want []byte) {
	got := make([]byte, len(want))
	if _, err := io.ReadFull(h, got); err != nil || !bytes.Equal(got, want) {
		h.t.Fatalf("the host has received other bytes: %v", err)
	}
}

func TestBorrowedDataIsNotUsedAfterItsTurn(t *testing.T) {
	const many = 120 // more than a socket holds
	for name, c := range map[string]struct {
		answers   int
		digests   nvme.Digests
		offloaded bool
	}{
		"inline":      {answers: 1},
		"full socket": {answers: many},
		"digests":     {answers: many, digests: nvme.BothDigests},
		"goroutines":  {answers: many, offloaded: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLoopRig(t)
			r.digests = c.digests
			h := r.inlineHost()
			h.Offload(c.offloaded)
			outputs, memory, want := h.borrowedAnswers(c.answers)
			h.Send(outputs)
			raid.Spoil(memory)
			h.mustReceive(want)
		})
	}
}

// The host gets as much as the socket takes, and none of it is spoilt.
func TestBorrowedDataIsCopiedBeforeAClose(t *testing.T) {
	r := newLoopRig(t)
	r.digests = 0
	h := r.inlineHost()
	outputs, memory, want := h.borrowedAnswers(4)
	h.Send(append(outputs, target.Output{Conn: h.c.id, Action: target.Close}))
	raid.Spoil(memory)
	if got, _ := io.ReadAll(h); len(got) == 0 || !bytes.HasPrefix(want, got) {
		t.Fatalf("the host has received %d other bytes", len(got))
	}
}

func TestATurnWritesABoundedAmountInline(t *testing.T) {
	r := newLoopRig(t)
	r.digests = 0
	first, second := r.inlineHost(), r.inlineHost()
	outputs, firstMemory, firstWant := first.borrowedAnswers(inlineWriteBytes/nvme.DataBytesMax - 1)
	more, secondMemory, secondWant := second.borrowedAnswers(1)
	r.Send(append(outputs, more...))
	raid.Spoil(firstMemory)
	raid.Spoil(secondMemory)
	if second.c.inline != nil {
		t.Error("the loop has written beyond its budget")
	}
	first.mustReceive(firstWant)
	second.mustReceive(secondWant)
}

func TestLongReadsKeepAQueueInline(t *testing.T) {
	h := inlineHost(t)
	h.send(nvme.NewIO(nvme.OpRead, nvme.Range{Count: nvme.DataBytesMax / nvme.BlockBytes}).PDU(1, nil))
	if h.Deliver(h); h.c.inline == nil {
		t.Error("a long read has returned the connection to goroutines")
	}
}
