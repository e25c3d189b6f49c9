package snapcopy

import (
	"context"
	"time"

	"clade/cluster/poll"
	"clade/membership"
	"clade/raid"
)

// Data that enters the cluster at another node than the volume's owner is encrypted and sent once
// more. So that node owns the volume while it fills it, and while it is closed to hosts anyway.
// Only speed depends on this: every failure is ignored, and the steps follow the owner.

const (
	// ownHereBytes is the size from which a transfer outweighs two handoffs.
	ownHereBytes = 256 << 20
	// handoffWait bounds the delay that a handoff adds to a transfer.
	handoffWait = 2 * time.Second
)

// ownHere makes this node the temporary owner of a volume that will receive up to bytes, unless an
// operator has chosen its owner.
func (r *Runner) ownHere(ctx context.Context, vol raid.VolumeID, bytes uint64) {
	if bytes < ownHereBytes {
		return
	}
	r.handOff(ctx, vol, func(s *membership.State, v *membership.Volume) *membership.Handoff {
		chosen := v.Placed != 0 && v.Home == 0
		if chosen || v.Handoff != 0 || !mayTakeOver(s, v, r.node.ID) {
			return nil
		}
		return &membership.Handoff{Target: r.node.ID, Temporary: true}
	})
}

// handBack ends a temporary ownership, also one that an interrupted transfer has left on another
// node. If the previous owner is unavailable, the volume stays, and is balanced like any other.
func (r *Runner) handBack(ctx context.Context, vol raid.VolumeID) {
	r.handOff(ctx, vol, func(s *membership.State, v *membership.Volume) *membership.Handoff {
		if v.Home == 0 || !mayTakeOver(s, v, v.Home) {
			return nil
		}
		return &membership.Handoff{Target: v.Home, Auto: true}
	})
	r.handOff(ctx, vol, func(_ *membership.State, v *membership.Volume) *membership.Handoff {
		if v.Home == 0 {
			return nil
		}
		return &membership.Handoff{Auto: true}
	})
}

func mayTakeOver(s *membership.State, v *membership.Volume, id raid.NodeID) bool {
	n := s.Node(id)
	return n != nil && !n.Draining && id != v.Data.Owner
}

// handOff proposes the handoff that choose returns, if any, and waits until it is complete: a
// request that reaches the previous owner is repeated only after a second.
func (r *Runner) handOff(ctx context.Context, vol raid.VolumeID,
	choose func(*membership.State, *membership.Volume) *membership.Handoff) {
	if r.node.State == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handoffWait)
	defer cancel()
	var c *membership.Handoff
	var failure error
	poll.Until(ctx, poll.Forever, func() (done bool) {
		s, err := r.node.State(ctx)
		if err != nil || s.Volume(vol) == nil || s.Volume(vol).Resting() {
			return true
		}
		v := s.Volume(vol)
		switch {
		case c != nil && failure == nil:
			return v.Data.Epoch > c.Epoch && v.Data.Active
		case c != nil && c.Epoch == v.Data.Epoch: // otherwise a new epoch was the reason, as for more space
			return true
		}
		if c = choose(s, v); c == nil {
			return true
		}
		c.Vol, c.Epoch = vol, v.Data.Epoch
		failure = r.propose(ctx, c)
		return failure == nil && c.Target == 0
	})
}
