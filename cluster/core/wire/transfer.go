package wire

import (
	"fmt"

	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// A snapshot is sent or received in steps, each a request of its own to the volume's owner. The
// owner remembers nothing between them but what the volume's head says, so any owner can do the
// next one, and each may be repeated.

// Bounds of one step, so that it delays neither hosts nor the node's other messages for long.
const (
	PieceBytesMax = 256 << 10
	PieceSpansMax = PieceBytesMax / raid.BlockBytes
)

// TransferStep says what a TransferRequest asks for.
type TransferStep uint8

// The steps. Part of the format.
const (
	StepChanges TransferStep = iota + 1 // where Stream.ID may differ from Stream.Base, from Stream.From on
	StepRead                            // Spans of the snapshot Stream.ID
	StepBegin                           // the volume begins to receive Stream, or resumes it
	StepWrite                           // Data into Spans, for Stream.ID
	StepNote                            // all of Stream.ID before Stream.From is written
	StepEnd                             // all of Stream is written
)

// Span is a part of a volume, in bytes.
type Span struct {
	Offset uint64 `json:"offset"`
	Bytes  uint64 `json:"bytes"`
	Zeros  bool   `json:"zeros,omitempty"` // StepWrite: Data has nothing for it
}

// TransferRequest is one step.
type TransferRequest struct {
	Step   TransferStep    `json:"step"`
	Stream transfer.Header `json:"stream"`
	Spans  []Span          `json:"spans,omitempty"`
	Data   []byte          `json:"data,omitempty"`  // of the spans, in their order; immutable
	Clone  bool            `json:"clone,omitempty"` // StepBegin, StepEnd: the volume gets the data, and no snapshot
	Gen    uint32          `json:"gen,omitempty"`   // StepWrite, StepNote, StepEnd: what StepBegin has answered

	NeedBytes uint64 `json:"need_bytes,omitempty"` // StepBegin: data that will be written; 0: unknown
}

// TransferReply ends a step.
type TransferReply struct {
	Spans []Span `json:"spans,omitempty"` // StepChanges
	Next  uint64 `json:"next,omitempty"`  // StepChanges: where to continue
	Data  []byte `json:"data,omitempty"`  // StepRead; none: all are zeros
	Gen   uint32 `json:"gen,omitempty"`   // StepBegin: tells this transfer from one that a rollback has discarded
	Has   bool   `json:"has,omitempty"`   // StepBegin: the volume has all of it already
	Small bool   `json:"small,omitempty"` // StepBegin: nothing was begun, because the volume has to grow first
	Again bool   `json:"again,omitempty"` // the volume is busy, or waits for space: ask again a little later
	Exact bool   `json:"exact,omitempty"` // StepChanges without a base: Spans hold data, and no unwritten blocks

	Same bool `json:"same,omitempty"` // with Has: the volume has not changed since that snapshot
}

// Receiving says that a volume is receiving a snapshot. Hosts can neither read nor write it
// meanwhile.
type Receiving struct {
	ID      string `json:"id"`       // of the snapshot
	AtBytes uint64 `json:"at_bytes"` // where an interrupted transfer can resume

	// Discarded says that the received data was dropped, and that there was no base to return to.
	// It is also set while a volume that was created for a copy waits for the copy to begin.
	Discarded bool `json:"discarded,omitempty"`
	Pending   bool `json:"pending,omitempty"` // with Discarded: it is waiting
}

// TransferBytes returns how many bytes of a snapshot a message carries. Such a message must not get
// ahead of heartbeats.
func (m *PeerMessage) TransferBytes() int {
	if m.Fetched != nil {
		return len(m.Fetched.Data) + 16*len(m.Fetched.Allocated)
	}
	if data := m.transferData(); data != nil {
		return len(*data)
	}
	return 0
}

// transferData returns the Data field of a transfer's request or reply, or nil.
func (m *PeerMessage) transferData() *[]byte {
	switch {
	case m.Admin != nil && m.Admin.Snapshot != nil && m.Admin.Snapshot.Transfer != nil:
		return &m.Admin.Snapshot.Transfer.Data
	case m.AdminReply != nil && m.AdminReply.Snapshots != nil && m.AdminReply.Snapshots.Transfer != nil:
		return &m.AdminReply.Snapshots.Transfer.Data
	}
	return nil
}

// withoutTransferData returns a copy of a transfer's request or reply without its data, and the
// data. CBOR would copy it three times.
func (m *PeerMessage) withoutTransferData() (body any, data []byte) {
	data = *m.transferData()
	if m.Admin != nil {
		q, snapshot, step := *m.Admin, *m.Admin.Snapshot, *m.Admin.Snapshot.Transfer
		q.Snapshot, snapshot.Transfer, step.Data = &snapshot, &step, nil
		return &q, data
	}
	r, snapshots, step := *m.AdminReply, *m.AdminReply.Snapshots, *m.AdminReply.Snapshots.Transfer
	r.Snapshots, snapshots.Transfer, step.Data = &snapshots, &step, nil
	return &r, data
}

// unmarshalCBOR decodes into a field of the message. Only a transfer's data may follow the CBOR.
func (m *PeerMessage) unmarshalCBOR(body []byte, into any) error {
	rest, err := anyText.UnmarshalFirst(body, into)
	if err != nil || len(rest) == 0 {
		return err
	}
	data := m.transferData()
	if data == nil || len(*data) > 0 {
		return fmt.Errorf("%d extra bytes", len(rest))
	}
	*data = rest
	return nil
}
