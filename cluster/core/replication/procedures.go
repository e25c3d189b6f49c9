package replication

import (
	"errors"
	"math"
)

// The procedures put several requests into the order that the rules require. They block only in the
// functions that they are given, and can run on any node.

// Owner has the owner of the local volume execute a request.
type Owner func(Request) (Reply, error)

// Ask sends the local view to the other side, which passes it to Answer, and returns that side's
// view. It returns nil if the other side has ended the link, and an error if it cannot tell.
type Ask func(View) (*View, error)

// Newest is the newest view of the other side that a node has heard. Polls run in both directions,
// so an older view can arrive after it (R22).
type Newest struct {
	gen  uint64
	atMs int64
}

// overtakenMs is how long a message can be under way. If an older generation persists beyond that,
// the other side has been restored from a backup.
const overtakenMs = 10_000

// Admit notes a view, and reports whether it may be acted on. nowMs is from a monotonic clock.
// A nil view, which says that the link has ended, is newer than any other.
func (n *Newest) Admit(v *View, nowMs int64) bool {
	if v == nil {
		*n = Newest{math.MaxUint64, nowMs}
		return true
	}
	if v.Gen < n.gen && nowMs-n.atMs < overtakenMs {
		return false
	}
	*n = Newest{v.Gen, nowMs}
	return true
}

// Side is the local end of a link, as the node that drives the link reaches it.
type Side struct {
	Owner Owner
	Admit func(*View) bool // calls Newest.Admit
	// Observation has the Link, Nonce, IntervalMs, OverCapacity and Yield.
	Observation Request
}

// Exchange is one poll. A replica has to make one every PollMs, and again after each transfer; a
// primary may. The caller then grows the volume if the reply says so, or transfers the reply's Pull
// and completes it with OpEnd. An Obsolete reply says nothing about the transfer.
func Exchange(local Side, ask Ask) (Reply, error) {
	mine, err := local.Owner(Request{Op: OpView})
	if err != nil {
		return Reply{}, err
	}
	peer, err := ask(mine.View)
	if err != nil {
		return mine, err
	}
	return local.observe(peer, mine.View.Gen)
}

// Answer is the other side's half of Exchange. A nil view says that the link has ended there.
func Answer(local Side, peer *View) (View, error) {
	reply, err := local.observe(peer, 0)
	return reply.View, err
}

func (s Side) observe(peer *View, gen uint64) (Reply, error) {
	if !s.Admit(peer) {
		reply, err := s.Owner(Request{Op: OpView})
		reply.Obsolete = true
		return reply, err
	}
	q := s.Observation
	q.Op, q.Gen, q.Peer = OpObserve, gen, peer
	return s.Owner(q)
}

// attempts bounds how often a procedure starts again because the volume has changed meanwhile.
const attempts = 8

var errChanging = errors.New("the volume's replication state keeps changing; try again")

// Command executes an operator's request: start, stop, set, sync, demote, resync, or promote with
// Force. Only start and stop name the Link. If the reply has GrowToBytes, the caller grows the
// volume and repeats the command.
func Command(local Owner, q Request) (Reply, error) {
	for range attempts {
		reply, err := local(Request{Op: OpView})
		if err != nil {
			return reply, err
		}
		q.Gen = reply.View.Gen
		if reply, err = local(q); err != nil || !reply.Obsolete {
			return reply, err
		}
	}
	return Reply{}, errChanging
}

// Rehearse returns the error that a command would get now, and changes nothing.
func Rehearse(local Owner, q Request) error {
	q.Op, q.Rehearse = OpView, q.Op
	_, err := local(q)
	return err
}

// CheckPromotion makes the checks of Promote, and changes nothing. It returns the local view.
func CheckPromotion(local Owner, ask Ask) (Reply, error) {
	for range attempts {
		mine, err := local(Request{Op: OpView})
		if err != nil || mine.View.Role == Primary {
			return mine, err
		}
		peer, err := ask(mine.View)
		if err != nil {
			return mine, err
		}
		refused := MayPromote(&mine.View, peer)
		if refused == nil {
			return mine, nil
		}
		now, err := local(Request{Op: OpView})
		if err != nil || now.View.Gen == mine.View.Gen { // otherwise a point has arrived meanwhile
			return now, refused
		}
	}
	return Reply{}, errChanging
}

// Promote promotes a replica without losing a write, or fails. After ErrBehind, the caller tries
// again a little later. GrowToBytes is as for Command.
func Promote(local Owner, ask Ask) (Reply, error) {
	for range attempts {
		// An announcement would hold up the transfer of the final point, so look first.
		reply, err := CheckPromotion(local, ask)
		if err != nil || reply.View.Role == Primary {
			return reply, err
		}
		reply, err = local(Request{Op: OpAnnounce, Gen: reply.View.Gen})
		if err == nil && !reply.Obsolete {
			reply, err = promoteAnnounced(local, ask, reply.View)
		}
		if err != nil || !reply.Obsolete {
			return reply, err
		}
	}
	return Reply{}, errChanging
}

// promoteAnnounced asks the other side, and then completes or withdraws the promotion.
func promoteAnnounced(local Owner, ask Ask, mine View) (reply Reply, err error) {
	peer, err := ask(mine)
	if err == nil {
		reply, err = local(Request{Op: OpPromote, Gen: mine.Gen, Peer: peer})
	}
	if err != nil || reply.View.Role != Primary {
		_, _ = local(Request{Op: OpWithdraw, Gen: mine.Gen}) // otherwise it expires
	}
	return reply, err
}
