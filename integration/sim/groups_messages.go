package sim

import (
	"clade/cluster/core"
	"clade/cluster/core/groups"
	"clade/membership"
	"clade/raid"
)

// groupMessages checks the order of the messages between a coordinator and the owners on other
// nodes, and disturbs them. Some rules only matter in rare interleavings, so a breach is noticed
// here long before it damages a set. The maps are only for lookups.
type groupMessages struct {
	prepared map[groups.Order]bool
	cuts     map[groups.Order]raid.Seq // the owner's commit point when it reported its cut
	epochs   map[memberKey]raid.Epoch  // in which a cut was ordered
	// lostUntilNs says how long an order and its repetitions are lost; 0: not at all.
	lostUntilNs map[groups.Order]int64
}

type memberKey struct {
	set membership.SetID
	vol raid.VolumeID
}

func newGroupMessages() groupMessages {
	return groupMessages{map[groups.Order]bool{}, map[groups.Order]raid.Seq{}, map[memberKey]raid.Epoch{},
		map[groups.Order]int64{}}
}

func withStep(o groups.Order, step groups.Step) groups.Order {
	o.Step = step
	return o
}

// check looks at a message that a process sends.
func (t *groupMessages) check(p *process, m core.PeerOut) {
	if o := m.Msg.GroupOrder; o != nil && o.Step == groups.Cut {
		t.epochs[memberKey{o.Set, o.Vol}] = o.Epoch
		if !t.prepared[withStep(*o, groups.Prepare)] {
			p.w.fail("G8: volume %d is to be cut, but is not prepared", o.Vol)
		}
	}
	r := m.Msg.GroupReport
	if r == nil || (m.Msg.Relay != nil && m.Msg.Relay.From != p.h.id()) {
		return
	}
	commit := raid.Seq(0)
	owned := false
	for _, o := range p.node.Owners(p.now()) {
		if o.Vol == r.Order.Vol && o.Epoch == r.Order.Epoch {
			commit, owned = o.Status.Commit, true
		}
	}
	cutAt, cut := t.cuts[withStep(r.Order, groups.Cut)]
	switch step := r.Order.Step; {
	case step == groups.Cut && cut && r.Code != "":
		p.w.fail("G5: a repeated order cuts volume %d again: %s", r.Order.Vol, r.Err)
	case r.Err != "":
	case step == groups.Prepare:
		t.prepared[r.Order] = true
	case step == groups.Cut && !cut:
		t.cuts[r.Order] = commit
	case step == groups.Release && owned && commit == cutAt:
		p.w.fail("G6: volume %d is sealed, but has committed nothing since its cut", r.Order.Vol)
	}
}

// moved reports whether a member of a set has changed its epoch since its cut was ordered.
func (t *groupMessages) moved(s *membership.State, set *membership.Set) bool {
	for _, m := range set.Members {
		if epoch := t.epochs[memberKey{set.ID, m.Vol}]; epoch != 0 && epoch != s.Volume(m.Vol).Data.Epoch {
			return true
		}
	}
	return false
}

// disturb loses, delays and repeats messages, as a change of relays can. It reports whether the
// message is not to be sent now.
func (t *groupMessages) disturb(p *process, rnd random, m core.PeerOut) bool {
	if o := m.Msg.GroupOrder; o != nil && o.Step == groups.Cut {
		if _, known := t.lostUntilNs[*o]; !known {
			t.lostUntilNs[*o] = 0
			if rnd.chance(0.03) { // for about as long as the other members can hold their writes
				t.lostUntilNs[*o] = p.w.sched.nowNs + rnd.between(100, 300)*ms
			}
		}
		if p.w.sched.nowNs < t.lostUntilNs[*o] {
			return true
		}
	}
	if !rnd.chance(0.15) {
		return false
	}
	p.after(rnd.delay(pick(rnd, ms, 10*ms, 10*ms, 200*ms)), func() { p.sendPeer(m) })
	return rnd.chance(0.7)
}
