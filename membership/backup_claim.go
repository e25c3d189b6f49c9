package membership

import (
	"cmp"
	"fmt"

	"clade/raid"
)

const (
	// ClaimLifeMs is how long a claim lasts without progress.
	ClaimLifeMs = 5 * minuteMs
	// AgentSilenceMs is how long an agent may fail to poll before its node gives its work away.
	AgentSilenceMs = 10_000
)

// Claim says that an agent is working on a run or a restore. It only avoids duplicate work: the
// run number makes it safe to take a series over at any time.
type Claim struct {
	Agent      string      `json:"agent"`
	Kind       RunKind     `json:"kind,omitempty"`
	Node       raid.NodeID `json:"node"` // to which the agent last reported
	Term       raid.Term   `json:"term"`
	TimeMs     int64       `json:"time_ms"` // 0: it has been released
	DoneBytes  uint64      `json:"done_bytes,omitempty"`
	TotalBytes uint64      `json:"total_bytes,omitempty"`
	Waiting    string      `json:"waiting,omitempty"` // the outage that the agent is waiting out
}

// Held reports whether the agent is presumed to be working. c may be nil.
func (c *Claim) Held(s *State) bool { return c.inTerm(s) && c.TimeMs != 0 }

// Live is what Apply uses instead of Held at feature level 12. It is wrong if clocks differ.
func (c *Claim) Live(s *State, nowMs int64) bool {
	return c.inTerm(s) && !apart(nowMs, c.TimeMs, ClaimLifeMs)
}

func (c *Claim) inTerm(s *State) bool {
	if c == nil {
		return false
	}
	n := s.Node(c.Node)
	return n != nil && n.Term == c.Term
}

func (c Claim) renewed(s *State, h Header, timeMs int64) *Claim {
	c.Node = h.By
	c.Term = cmp.Or(s.Node(h.By), &Node{}).Term
	c.TimeMs = timeMs
	return &c
}

// ClaimWatch lets a node find abandoned claims. It measures their age with that node's monotonic
// clock, and never compares the clocks of two machines (B29).
type ClaimWatch struct {
	sinceMs map[watchedClaim]int64 // only for lookups
}

type watchedClaim struct {
	id    string
	claim Claim // each renewal changes it
}

// Releases returns the commands that release the abandoned claims. running reports whether an agent
// has recently told the node self that it works on a series or restore.
func (w *ClaimWatch) Releases(s *State, self raid.NodeID, monotonicMs int64, running func(agent, id string) bool) (
	commands []Body) {
	before := w.sinceMs
	w.sinceMs = map[watchedClaim]int64{}
	abandoned := func(c *Claim, id string) bool {
		if !c.Held(s) {
			return false
		}
		key := watchedClaim{id, *c}
		sinceMs, known := before[key]
		if !known {
			sinceMs = monotonicMs
		}
		w.sinceMs[key] = sinceMs
		ageMs := monotonicMs - sinceMs
		return ageMs >= ClaimLifeMs || (c.Node == self && ageMs >= AgentSilenceMs && !running(c.Agent, id))
	}
	for _, x := range s.Backups().AllSeries() {
		if abandoned(x.Claim, x.ID) {
			commands = append(commands, &BackupProgress{RunRef: RunRef{Series: x.ID, Number: x.Number}})
		}
	}
	for _, x := range s.Backups().Restores {
		if !x.Ended && abandoned(x.Claim, fmt.Sprint(x.ID)) {
			commands = append(commands, &RestoreProgress{ID: x.ID, Attempt: x.Attempts, Claim: *x.Claim})
		}
	}
	return commands
}
