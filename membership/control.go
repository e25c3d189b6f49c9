package membership

import (
	"fmt"
	"slices"

	"clade/aoe"
	"clade/raid"
)

// Bounds of the table of recent control requests (B: C20).
const (
	maxDedupe       = 4096  // before capLargeDedupe
	maxDedupeLater  = 16384 // before capDedupeQuota
	maxDedupeNow    = 65536
	maxDedupePerMAC = 64
	maxDedupeBusy   = 4096 // of one host for one volume: 50 requests a second
	// Log time advances in steps of 20 s (State.advanceClock). An entry lives for four, of which three lie wholly after its execution: at least 60 s.
	generationMs = 20_000
	dedupeLifeMs = 4 * generationMs
)

// Dedupe is one recent control request and how its first copy ended.
type Dedupe struct {
	Vol      raid.VolumeID     `json:"vol"`
	Src      aoe.MAC           `json:"src"`
	Tag      [4]byte           `json:"tag"`
	Digest   [16]byte          `json:"digest"` // of the whole command
	AtMs     int64             `json:"at_ms"`  // log time
	Result   aoe.ControlResult `json:"result"`
	Mutation uint64            `json:"mutation"` // version of the config string when the request had ended
}

// ControlOutcome tells the owner how to answer a control request that has applied.
type ControlOutcome struct {
	Silent   bool              // no answer: the initiator asks again later
	Repeated bool              // it was in the table, and was not executed again
	Result   aoe.ControlResult // the answer, together with the volume's present Control
}

// Control executes an initiator's control request: it sets a config string, edits the mask, or reserves. The volume's owner proposes it with its
// epoch. So a request that a former owner proposed has no effect, and every accepted one comes before the next Activate in the log (B: C19). A config
// string has one winner because the log orders all requests, and aoe.Control.Apply refuses to set a string where another is in force.
type Control struct {
	Vol   raid.VolumeID      `json:"vol"`
	Epoch raid.Epoch         `json:"epoch"`
	Req   aoe.ControlRequest `json:"req"`
}

// CommandType returns the tag on the wire.
func (*Control) CommandType() string { return "control" }

func (c *Control) apply(s *State, h Header) Result {
	v, err := s.volumeAt(c.Vol, c.Epoch)
	if err != nil {
		return Result{Volume: c.Vol, Err: err}
	}
	switch {
	case h.By != v.Data.Owner:
		return Result{Volume: c.Vol, Err: fmt.Errorf("volume %q: control request by node %d: %w", v.Name, h.By, ErrNotOwner)}
	case !v.Data.Active:
		return Result{Volume: c.Vol, Err: fmt.Errorf("volume %q: %w", v.Name, raid.ErrNotActive)}
	case !byOperator(c.Req) && !v.Access.Admits(c.Req.Src): // it was detached while its request was on the way
		return Result{Volume: c.Vol, Control: &ControlOutcome{Silent: true}}
	}
	if len(s.Dedupe) > 0 && s.TimeMs-s.Dedupe[0].AtMs >= dedupeLifeMs { // the oldest is the first
		s.Dedupe = slices.DeleteFunc(s.Dedupe, func(d Dedupe) bool { return s.TimeMs-d.AtMs >= dedupeLifeMs })
	}
	mine, here := 0, 0
	for i := range s.Dedupe {
		d := &s.Dedupe[i]
		if d.Src != c.Req.Src {
			continue
		}
		if d.Vol == c.Vol {
			here++
		}
		if mine++; d.Vol == c.Vol && d.Tag == c.Req.Tag && d.Digest == c.Req.Digest {
			out := repeated(v.Control, c.Req, d)
			return Result{Volume: c.Vol, Control: &out}
		}
	}
	if byOperator(c.Req) {
		mine = 0 // operators are few, and responsible for their own scripts
	}
	if !s.remembers(mine, here) { // the table is full: a request that cannot be remembered is not executed
		return Result{Volume: c.Vol, Control: &ControlOutcome{Silent: true}}
	}
	control, res := v.Control.Apply(c.Req)
	w := *v
	w.Control = control
	s.putVolume(&w)
	s.Dedupe = append(s.Dedupe, Dedupe{Vol: c.Vol, Src: c.Req.Src, Tag: c.Req.Tag, Digest: c.Req.Digest,
		AtMs: s.TimeMs, Result: res, Mutation: control.Mutation})
	return Result{Volume: c.Vol, Control: &ControlOutcome{Result: res}}
}

// remembers reports whether the table has room for another request of a host. mine is its number of entries, here those for the same volume. A host
// may set the config strings of all volumes when it boots. So beyond its quota it gets as much again for each volume, but only from one half of the
// table; the other half is kept for other hosts. A host that wants a config string as a lock may try several times a second, for ever.
func (s *State) remembers(mine, here int) bool {
	all, each := maxDedupeNow, maxDedupeBusy
	switch {
	case !s.Has(capLargeDedupe):
		return mine < maxDedupePerMAC && len(s.Dedupe) < maxDedupe
	case !s.Has(capDedupeQuota):
		all, each = maxDedupeLater, maxDedupePerMAC
	}
	return len(s.Dedupe) < all && (mine < maxDedupePerMAC || here < each && len(s.Dedupe) < all/2)
}

// repeated answers a request that is already in the table. A loser has lost. A winner is told so only while that is still true (B: C20). The same tag
// and bytes may also be a new request. That one can neither be executed, since it might be a late copy, nor be told of a success that is no longer in
// force. So it gets no answer until the entry has expired. Operators' requests have unique keys, and are told how exactly that request ended.
func repeated(now aoe.Control, req aoe.ControlRequest, d *Dedupe) ControlOutcome {
	out := ControlOutcome{Repeated: true, Result: d.Result}
	if !d.Result.OK() || byOperator(req) {
		return out
	}
	holds := true
	switch req.Kind {
	case aoe.ControlConfigSet:
		holds = now.Mutation == d.Mutation
		if !holds && len(now.Config) > 0 {
			out.Result = aoe.ControlResult{AoEError: aoe.ErrorStringPresent}
			return out
		}
	case aoe.ControlConfigForce:
		holds = now.Mutation == d.Mutation
	case aoe.ControlMaskEdit:
		again, res := now.Apply(req)
		holds = res.OK() && slices.Equal(again.Mask, now.Mask)
	case aoe.ControlReserveSet:
		holds = slices.Equal(now.Reserved, req.MACs)
		if !holds && !now.MayUse(req.Src) {
			out.Result = aoe.ControlResult{AoEError: aoe.ErrorReserved}
			return out
		}
	case aoe.ControlReserveForce:
		holds = slices.Equal(now.Reserved, req.MACs)
	}
	out.Silent = !holds
	return out
}

// byOperator reports whether a request came from a node's admin API. No initiator has the address zero: aoe.Target drops such frames.
func byOperator(req aoe.ControlRequest) bool { return req.Src == aoe.MAC{} }

func normaliseControl(c aoe.Control) aoe.Control {
	c.Config, c.Mask, c.Reserved = normalise(c.Config), normalise(c.Mask), normalise(c.Reserved)
	return c
}
