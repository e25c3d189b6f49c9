package membership

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// DivergenceKey is the key under which a node stores a Divergence beside its Raft log.
const DivergenceKey = "divergence"

// ErrDiverged says that an operator must choose between two histories.
var ErrDiverged = errors.New("the cluster has two histories, after a restore or because disks lost writes")

// Divergence is the evidence that a cluster has two histories.
type Divergence struct {
	Restored Side `json:"restored"` // the machines that went back in time
	Original Side `json:"original"`
}

// Side is one of two histories.
type Side struct {
	History History   `json:"history"`
	Witness PublicKey `json:"witness"` // of the node that has shown History
	Nodes   []string  `json:"nodes"`   // known to be on this side; sorted, and replaced on a change
}

// WentBack tells whether h is the restored one of two diverged histories. A wrong clock can reverse
// the result, so no data may be discarded because of it.
func (h History) WentBack(o History) bool {
	if len(h.Marks) == 0 || len(o.Marks) == 0 {
		return len(h.Marks) == 0
	}
	x, y := h.firstDifference(o)
	if x.startsAfter(y) || y.startsAfter(x) {
		return x.startsAfter(y)
	}
	// Machines that were restored with their memory have an old clock, too.
	return cmp.Or(cmp.Compare(x.After, y.After), cmp.Compare(y.WallMs, x.WallMs), cmp.Compare(x.Digest, y.Digest)) <= 0
}

// SurelyWentBack is WentBack if both the log and the clocks say so, and otherwise false.
func (h History) SurelyWentBack(o History) bool {
	x, y := h.firstDifference(o)
	return len(h.Marks) == 0 || (x.After <= y.After && x.WallMs > max(y.WallMs, y.AfterMs))
}

// startsAfter reports whether the history with mark m stood still while the other one reached mark
// o. Indexes cannot tell that: restored nodes may first commit old entries that the others dropped.
func (m Mark) startsAfter(o Mark) bool {
	return m.AfterMs <= o.WallMs && o.WallMs < m.WallMs
}

// NewDivergence returns the evidence that two diverged sides give.
func NewDivergence(a, b Side) *Divergence {
	if !a.History.WentBack(b.History) {
		a, b = b, a
	}
	a.History.Reverted = len(a.History.Marks) == 0
	return &Divergence{Restored: a, Original: b}
}

// Fork returns the first command that only one side has. Its predecessor is the last command of
// both histories. It is unknown, and zero, for a fork below CapHistories.
func (d *Divergence) Fork() Mark {
	if d.Restored.History.Reverted {
		return Mark{}
	}
	restored, original := d.Restored.History.firstDifference(d.Original.History)
	if original.After < restored.After {
		return original
	}
	return restored
}

// judged counts all histories below CapHistories as reverted if one is: they cannot be told apart.
func (d *Divergence) judged(h History) History {
	h.Reverted = d.Restored.History.Reverted && len(h.Marks) == 0
	return h
}

// With returns a copy of d that also lists the nodes with the given history, or d itself if that
// adds nothing. Nodes from before the fork are on neither side.
func (d *Divergence) With(h History, nodes ...string) *Divergence {
	out := *d
	var side *Side
	switch h = d.judged(h); {
	case h.Diverges(d.Original.History):
		side = &out.Restored
	case h.Diverges(d.Restored.History):
		side = &out.Original
	default:
		return d
	}
	all := slices.DeleteFunc(slices.Concat(side.Nodes, nodes), func(name string) bool { return !validName(name) })
	slices.Sort(all)
	all = slices.Compact(all)
	if len(all) <= len(side.Nodes) || len(all) > MaxNodes {
		return d
	}
	side.Nodes = all
	return &out
}

// Encode serializes d.
func (d *Divergence) Encode() []byte {
	data, err := json.Marshal(d)
	if err != nil {
		panic(fmt.Sprintf("membership: a divergence does not encode: %v", err))
	}
	return data
}

// DecodeDivergence reverses Encode. It returns nil for no data.
func DecodeDivergence(data []byte) (d *Divergence, err error) {
	if len(data) > 0 {
		err = json.Unmarshal(data, &d)
	}
	return d, err
}
