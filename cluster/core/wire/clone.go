package wire

import (
	"clade/membership"
	"clade/raid"
)

// CloneRequest describes a new clone. Only the volume's slot and name are required: see
// membership.Create.WithDefaults.
type CloneRequest struct {
	Volume  membership.Create `json:"volume"`
	Flatten bool              `json:"flatten,omitempty"` // start to flatten it immediately
}

// CloneReport is what a clone's owner knows about its parent and its flatten.
type CloneReport struct {
	CopiedBytes uint64 `json:",omitempty"` // how far the flatten has come
	Complete    bool   `json:",omitempty"` // the block map inherits nothing any more

	Silent     bool `json:",omitempty"` // the parent has not answered for some seconds
	Missing    bool `json:",omitempty"` // the parent or its snapshot does not exist
	Unreadable bool `json:",omitempty"` // the parent has recently failed to read a block
	NoSpace    bool `json:",omitempty"` // the flatten waits for space
}

// Fetch asks a parent's owner for a part of a clone's origin. A parent that is busy does not
// answer, and the clone's owner repeats the fetch.
type Fetch struct {
	Clone    raid.VolumeID
	Parent   raid.VolumeID
	Epoch    raid.Epoch // of the parent: an owner of an earlier epoch may not know the snapshot
	Snapshot [16]byte
	From, To uint64 // blocks; an empty range only asks whether the snapshot exists
	Ranges   bool   // asks where the snapshot has data, from block From on

	Background bool // no host waits for it; feature level 11
}

// FetchOutcome says how a Fetch has ended. The values are part of the format.
type FetchOutcome uint8

// The outcomes.
const (
	FetchOK         FetchOutcome = iota
	FetchUnreadable              // a block of the parent is lost
	FetchMissing                 // the snapshot does not exist
)

// Fetched answers a Fetch.
type Fetched struct {
	Fetch
	Outcome   FetchOutcome
	Data      []byte // immutable; empty: all blocks are zeros
	Allocated []Span // for Ranges, in bytes
	Next      uint64 // for Ranges: the block at which to continue
	Done      func() // gives Data back to its pool, see raid.Loan; nil: it is not pooled
}

func (w *writer) fetch(f *Fetch) {
	w.u64(uint64(f.Clone))
	w.u64(uint64(f.Parent))
	w.u64(uint64(f.Epoch))
	w.b = append(w.b, f.Snapshot[:]...)
	w.u64(f.From)
	w.u64(f.To)
	w.flags(f.Ranges, f.Background)
}

func (r *reader) fetch() (f Fetch) {
	f.Clone, f.Parent, f.Epoch = raid.VolumeID(r.u64()), raid.VolumeID(r.u64()), raid.Epoch(r.u64())
	copy(f.Snapshot[:], r.take(len(f.Snapshot)))
	f.From, f.To = r.u64(), r.u64()
	f.Ranges, f.Background = r.flags()
	return f
}

func (w *writer) fetched(f *Fetched) {
	w.fetch(&f.Fetch)
	w.u8(byte(f.Outcome))
	w.u64(f.Next)
	w.u32(uint32(len(f.Allocated)))
	for _, s := range f.Allocated {
		w.u64(s.Offset)
		w.u64(s.Bytes)
	}
	w.u32(uint32(len(f.Data)))
	if len(f.Data) > 0 {
		w.payload = append(w.payload, f.Data)
	}
}

func (r *reader) fetched() *Fetched {
	f := &Fetched{Fetch: r.fetch(), Outcome: FetchOutcome(r.u8()), Next: r.u64()}
	for range r.count(16) {
		f.Allocated = append(f.Allocated, Span{Offset: r.u64(), Bytes: r.u64()})
	}
	if n := r.u32(); n > 0 {
		f.Data = r.take(int(n))
	}
	r.failed = r.failed || f.Outcome > FetchMissing
	return f
}
