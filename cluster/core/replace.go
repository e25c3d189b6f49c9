package core

import (
	"errors"
	"fmt"

	"clade/membership"
	"clade/raid"
)

// ReplaceSilenceNs is how long no member must have heard a node before another machine may replace
// it. The end of its lease proves little: every reboot causes that.
const ReplaceSilenceNs = 60 * second

// Reasons why a replacement has to wait.
var (
	ErrRecentlyHeard = errors.New("it is replaced once it has been silent for a minute")
	ErrNoQuorum      = errors.New("it has no quorum; start the other nodes. If a majority of them have lost " +
		"their data directories, stop all nodes, then: clade recover")
)

// sightings holds when each node was last connected to any member, or has joined.
type sightings map[raid.NodeID]int64

func (s *sightings) note(nowNs int64, nodes ...raid.NodeID) {
	if *s == nil {
		*s = sightings{}
	}
	for _, id := range nodes {
		(*s)[id] = nowNs
	}
}

// PlanReplacement returns the command with which a machine replaces the node of its name, or why it
// cannot do so now.
func (n *Node) PlanReplacement(nowNs int64, join membership.NodeJoin, claim membership.NodeClaim) (
	*membership.NodeReplace, error) {
	self := n.book.last(n.opt.ID)
	if self == nil || !n.lease.Valid(nowNs) {
		return nil, ErrNoQuorum
	}
	c := &membership.NodeReplace{Join: join, NodeClaim: claim}
	old := n.State().NodeNamed(join.Name)
	if old != nil {
		c.Old = membership.NodeTerm{Node: old.ID, Term: old.Term}
	}
	_, result := n.State().DryRun(c)
	if result.Err != nil || join.Repeats(old) || claim.Confirmed == old.ID {
		return c, result.Err
	}
	heardNs := max(n.book.seen[old.ID], self.termNs) // this node cannot tell what happened before its term
	if nowNs-heardNs < ReplaceSilenceNs {
		return nil, fmt.Errorf("node %q may only be rebooting; %w, or immediately with --replace-id %d",
			old.Name, ErrRecentlyHeard, old.ID)
	}
	return c, nil
}
