package membership

import (
	"fmt"

	"clade/raid"
)

// SetRebuildPriority chooses how background copying shares the cluster with the hosts' I/O.
type SetRebuildPriority struct {
	Priority raid.RebuildPriority `json:"priority"`
}

// CommandType returns the tag on the wire.
func (*SetRebuildPriority) CommandType() string { return "set_rebuild_priority" }

func (*SetRebuildPriority) needs() Capability { return capRebuildPriority }

// Valid returns an error if the priority is unknown.
func (c *SetRebuildPriority) Valid() error {
	switch c.Priority {
	case raid.PriorityHosts, raid.PriorityBalanced, raid.PriorityRedundancy:
		return nil
	}
	return fmt.Errorf("priority %.40q is not hosts, balanced or redundancy: %w", c.Priority, ErrInvalid)
}

func (c *SetRebuildPriority) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if err := c.Valid(); err != nil {
		return Result{Err: err}
	}
	s.Moving.Priority = c.Priority
	return Result{}
}

// Text is the command line.
func (c *SetRebuildPriority) Text(*State) string {
	if c.Valid() != nil {
		return "migration priority"
	}
	return "migration priority " + string(c.Priority)
}
