package membership

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// History identifies the sequence of commands that led to a state. If a majority of the voters is
// restored from images, it commits other commands under the same Raft indexes and terms. Comparing
// histories reveals that, also after the logs were compacted. See docs/dev/lost-state.md.
type History struct {
	Last    Position `json:"last"`
	Marks   []Mark   `json:"marks,omitempty"`   // oldest first; a command replaces the slice
	Dropped uint64   `json:"dropped,omitempty"` // marks up to this index are forgotten

	// Decided is the digest at the last decision: a command that was not bookkeeping. It is 0 below
	// CapYield.
	Decided uint64 `json:"decided,omitempty"`

	// Reverted says that a history below CapHistories is known not to lead to the upgrade.
	Reverted bool `json:"reverted,omitempty"`
}

// Position is a command in a history.
type Position struct {
	Index  uint64 `json:"index"`
	Digest uint64 `json:"digest"`  // of this command and all before it
	WallMs int64  `json:"wall_ms"` // Unix time by the proposer's clock; for people
}

// Mark records a command at which restored machines may have begun another history.
type Mark struct {
	Position
	After   uint64 `json:"after"`    // the index of the previous command
	AfterMs int64  `json:"after_ms"` // and its time

	Decided uint64 `json:"decided,omitempty"` // History.Decided before this command
}

// MaxMarks bounds History.Marks. A node that has missed more marks cannot be compared.
const MaxMarks = 256

// History returns the history of s. Below CapHistories it has only an index.
func (s *State) History() History {
	h := s.Recoveries.History
	if len(h.Marks) == 0 {
		h.Last.Index = s.Applied
	}
	return h
}

// extend returns h with one more command. Restored machines must elect a leader, whose empty entry
// leaves a gap in the indexes. If they were restored with their memory, they keep their leader, but
// revoke the leases of the others.
func (h History) extend(index uint64, data []byte, header Header, b Body, notesDecisions bool) History {
	before := h.Last
	chain := binary.BigEndian.AppendUint64(nil, before.Digest)
	chain = binary.BigEndian.AppendUint64(chain, index)
	sum := sha256.Sum256(append(chain, data...))
	h.Last = Position{Index: index, Digest: binary.BigEndian.Uint64(sum[:]), WallMs: header.WallMs}
	_, revokes := b.(*NodeRevoke)
	elected := index != before.Index+1
	if elected || revokes || len(h.Marks) == 0 {
		mark := Mark{Position: h.Last, After: before.Index, AfterMs: before.WallMs, Decided: h.Decided}
		h.Marks = append(slices.Clip(h.Marks), mark)
	}
	if notesDecisions && !IsBookkeeping(b) {
		h.Decided = h.Last.Digest
	}
	if len(h.Marks) > MaxMarks {
		h.Dropped, h.Marks = h.Marks[0].Index, h.Marks[1:]
	}
	return h
}

// Diverges reports whether neither history is a prefix of the other. Marks and digests depend only
// on the committed commands, so a true result is proof.
func (h History) Diverges(o History) bool {
	if h.Reverted != o.Reverted {
		return len(h.Marks)+len(o.Marks) > 0
	}
	if h.Last.Index == o.Last.Index && h.Last.Digest != o.Last.Digest {
		return true
	}
	own, other := h.firstDifference(o)
	return min(own.After, other.After) < min(h.Last.Index, o.Last.Index)
}

// firstDifference returns each history's first mark that the other lacks. If there is none, it
// returns a mark after the history's end.
func (h History) firstDifference(o History) (own, other Mark) {
	dropped := max(h.Dropped, o.Dropped)
	a, b := h.marksAbove(dropped), o.marksAbove(dropped)
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	return h.firstOrEnd(a), o.firstOrEnd(b)
}

func (h History) marksAbove(index uint64) []Mark {
	marks := h.Marks
	for len(marks) > 0 && marks[0].Index <= index {
		marks = marks[1:]
	}
	return marks
}

func (h History) firstOrEnd(marks []Mark) Mark {
	if len(marks) > 0 {
		return marks[0]
	}
	return Mark{After: h.Last.Index, AfterMs: h.Last.WallMs}
}
