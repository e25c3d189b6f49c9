package membership

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"clade/aoe"
	"clade/raid"
)

// commandVersion is the version of the envelope.
const commandVersion = 1

// Header is the part that all commands have in common.
type Header struct {
	ID uint64      // chosen by the proposer: it finds its Result by (By, ID)
	By raid.NodeID // proposer; 0 before ClusterInit
	// ClockMs is the proposer's own clock (CLOCK_BOOTTIME in ms). Log time is made of it: see State.advanceClock.
	ClockMs int64
	// WallMs is the time of the command's events, in Unix milliseconds, or 0. Apply only copies it
	// into the History.
	WallMs int64
}

// Body is the payload of a command: one of the structs of this package with a CommandType.
type Body interface {
	// CommandType returns the "type" tag.
	CommandType() string
	// apply checks the guard, then changes s. If it returns a Result with Err it must not have changed anything.
	apply(s *State, h Header) Result
}

// Result is the outcome of a command. The proposer acts on it and on nothing else (B: C7).
type Result struct {
	Index uint64
	Type  string
	By    raid.NodeID
	ID    uint64

	Err  error // why the command has no effect; written for an operator
	Stop error // this binary cannot apply the command: the node must stop (B: L8)

	Node    raid.NodeID     // NodeJoin, ClusterInit: the new node; NodeBoot, NodeDead, NodeRevoke: the node
	Term    raid.Term       // NodeBoot, NodeDead, NodeRevoke: the term after the command
	Disk    raid.DiskID     // DiskAdd, DiskAttach
	Volume  raid.VolumeID   // commands on one volume
	Grows   uint64          // Grow: by how many bytes it makes the volume larger; 0: that was asked for before
	Control *ControlOutcome // Control: what to answer; nil with Err
	Note    *Note           // Note: itself
}

// OK reports whether the command took effect.
func (r Result) OK() bool { return r.Err == nil && r.Stop == nil }

type envelope struct {
	V       int             `json:"v"`
	Type    string          `json:"type"`
	ID      uint64          `json:"id"`
	By      raid.NodeID     `json:"by"`
	ClockMs int64           `json:"ms"`
	Body    json.RawMessage `json:"body"`
	WallMs  int64           `json:"wall_ms,omitempty"`
}

// WallMs returns Header.WallMs of an encoded command.
func WallMs(data []byte) int64 {
	var e envelope
	if json.Unmarshal(data, &e) != nil {
		return 0
	}
	return e.WallMs
}

// Encode returns a command as it goes into the Raft log.
func Encode(h Header, b Body) ([]byte, error) {
	body, err := json.Marshal(b)
	if err != nil {
		return nil, fmt.Errorf("membership: encode %s: %w", b.CommandType(), err)
	}
	data, err := json.Marshal(envelope{commandVersion, b.CommandType(), h.ID, h.By, h.ClockMs, body, h.WallMs})
	if err != nil {
		return nil, fmt.Errorf("membership: encode %s: %w", b.CommandType(), err)
	}
	if len(data) > MaxCommandBytes {
		return nil, fmt.Errorf("membership: %s of %d bytes is longer than %d: %w", b.CommandType(), len(data), MaxCommandBytes, ErrInvalid)
	}
	return data, nil
}

// errUnknown marks data from a newer binary: the node must stop.
var errUnknown = errors.New("unknown to this binary")

// Decode parses a command. An error that wraps errUnknown means that a newer binary wrote it. Any other error means that no binary could have written
// it.
func Decode(data []byte) (Header, Body, error) {
	var e envelope
	if len(data) > MaxCommandBytes {
		return Header{}, nil, fmt.Errorf("command of %d bytes: %w", len(data), ErrInvalid)
	}
	if err := json.Unmarshal(data, &e); err != nil {
		return Header{}, nil, fmt.Errorf("command is not JSON of the expected structure: %w", ErrInvalid)
	}
	h := Header{ID: e.ID, By: e.By, ClockMs: e.ClockMs, WallMs: e.WallMs}
	if e.V != commandVersion {
		return h, nil, fmt.Errorf("command version %d: %w", e.V, errUnknown)
	}
	c, err := commandNamed(e.Type)
	if err != nil {
		return h, nil, err
	}
	b := c.empty()
	d := json.NewDecoder(bytes.NewReader(e.Body))
	d.DisallowUnknownFields()
	if d.Decode(b) != nil {
		if json.Unmarshal(e.Body, c.empty()) != nil {
			return h, nil, fmt.Errorf("%s: body is not JSON of the expected structure: %w", e.Type, ErrInvalid)
		}
		return h, nil, fmt.Errorf("%s: a field: %w", e.Type, errUnknown) // it parses otherwise
	}
	switch b := b.(type) { // kinds within a type can be unknown too
	case *VolumeCommand:
		if b.Kind > raid.CmdSalvaged {
			return h, nil, fmt.Errorf("%s: %v: %w", e.Type, b.Kind, errUnknown)
		}
	case *Control:
		if b.Req.Kind > aoe.ControlReserveForce {
			return h, nil, fmt.Errorf("%s: kind %d: %w", e.Type, b.Req.Kind, errUnknown)
		}
	}
	return h, b, nil
}

// Apply executes one entry of the Raft log. It is total and deterministic: whatever data contains, every replica gets the same State and the same
// Result. index must grow from call to call; an index that was applied before is ignored.
func (s *State) Apply(index uint64, data []byte) Result {
	if index <= s.Applied {
		return Result{Index: index, Err: fmt.Errorf("index %d was applied before: %w", index, ErrInvalid)}
	}
	h, b, err := Decode(data)
	before := s.History()
	r := s.applyDecoded(index, h, b, err)
	if r.Stop == nil && s.Has(CapHistories) {
		s.Recoveries.History = before.extend(index, data, h, b, s.Has(CapYield))
		if r.OK() && (r.Node != 0 || len(before.Marks) == 0) {
			s.Credentials.Ledger = s.Credentials.Ledger.with(s.Nodes)
		}
	}
	return r
}

func (s *State) applyDecoded(index uint64, h Header, b Body, err error) Result {
	r := Result{Index: index, By: h.By, ID: h.ID}
	switch {
	case errors.Is(err, errUnknown):
		r.Stop = fmt.Errorf("membership: log index %d: %w; this node must be upgraded", index, err)
		return r // nothing has changed: the upgraded binary will apply it
	case err != nil:
		s.Applied = index
		r.Err = err
		return r
	}
	s.Applied = index
	r.Type = b.CommandType()
	if _, init := b.(*ClusterInit); !init && !s.Initialised() {
		r.Err = ErrNotInit
		return r
	}
	s.advanceClock(h)
	out := b.apply(s, h)
	if out.Stop != nil {
		s.Applied = index - 1
	}
	out.Index, out.Type, out.By, out.ID = index, r.Type, h.By, h.ID
	return out
}

// DryRun returns the state after a command and the command's result, and leaves s unchanged.
func (s *State) DryRun(b Body) (*State, Result) {
	after := s.Clone()
	return after, b.apply(after, Header{})
}

// maxClockMs bounds clocks so that sums cannot overflow.
const maxClockMs = math.MaxInt64 / 4

// advanceClock advances log time, by which the dedupe table ages (B: C20). Log time must never run faster than real time, however wrong the nodes'
// clocks are and however long the cluster was idle. So it only counts time between two commands of the same node, by that node's clock. When some
// node's clock is 20 s later than at its first command in the present generation, log time advances by 20 s and a new generation begins.
func (s *State) advanceClock(h Header) {
	n := s.Node(h.By)
	if n == nil || n.Term == 0 || h.ClockMs <= 0 {
		return
	}
	if n.ClockMark == 0 || h.ClockMs < n.ClockMark {
		n.ClockMark = h.ClockMs
		return
	}
	if h.ClockMs-n.ClockMark < generationMs {
		return
	}
	s.TimeMs = min(s.TimeMs+generationMs, maxClockMs)
	for i := range s.Nodes {
		s.Nodes[i].ClockMark = 0
	}
	n.ClockMark = h.ClockMs
}

func void(format string, args ...any) Result { return Result{Err: fmt.Errorf(format, args...)} }
