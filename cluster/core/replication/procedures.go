package replication

import "errors"

// The procedures put several requests into the order that the rules require. They block only in the
// functions that they are given, and can run on any node.

// Owner has the owner of the local volume execute a request.
type Owner func(Request) (Reply, error)

// Ask sends the local view to the other side, which passes it to Answer, and returns that side's
// view. It returns nil if the other side has ended the link, and an error if it cannot tell.
type Ask func(View) (*View, error)

// Exchange is one poll. A replica has to make one every PollMs, and again after each transfer; a
// primary may. q has the Link, Nonce, IntervalMs and OverCapacity. The caller then grows the volume
// if the reply says so, or transfers the reply's Pull and completes it with OpEnd.
func Exchange(local Owner, ask Ask, q Request) (Reply, error) {
	mine, err := local(Request{Op: OpView})
	if err != nil {
		return Reply{}, err
	}
	if q.Peer, err = ask(mine.View); err != nil {
		return mine, err
	}
	q.Op, q.Gen = OpObserve, mine.View.Gen
	return local(q)
}

// Answer is the other side's half of Exchange. q has the Link, Nonce and IntervalMs.
func Answer(local Owner, peer View, q Request) (View, error) {
	q.Op, q.Gen, q.Peer = OpObserve, 0, &peer
	reply, err := local(q)
	return reply.View, err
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

// Promote promotes a replica without losing a write, or fails. After ErrBehind, the caller tries
// again a little later. GrowToBytes is as for Command.
func Promote(local Owner, ask Ask) (Reply, error) {
	for range attempts {
		reply, err := local(Request{Op: OpView})
		if err != nil || reply.View.Role == Primary {
			return reply, err
		}
		// An announcement would hold up the transfer of the final point, so look first.
		peer, err := ask(reply.View)
		if err != nil {
			return reply, err
		}
		mine := reply.View
		if refused := MayPromote(&mine, peer); refused != nil {
			if reply, err = local(Request{Op: OpView}); err == nil && reply.View.Gen != mine.Gen {
				continue // a point has arrived between the two views
			}
			return reply, refused
		}
		reply, err = local(Request{Op: OpAnnounce, Gen: mine.Gen})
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
