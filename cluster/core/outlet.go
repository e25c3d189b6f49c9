package core

import (
	"clade/membership"
	"clade/membership/consensus"
	"clade/raid"
)

// outlet is where the parts of a node put their effects.
type outlet struct {
	Effects // since the last Turn
	ids     ids
	self    raid.NodeID
	now     int64
	group   *consensus.Group
}

// propose puts a command to the group and returns its id. It may be lost: its part looks at the
// applied state, and proposes it again.
func (o *outlet) propose(b membership.Body) (uint64, error) {
	id := o.ids.next()
	return id, o.group.Propose(membership.Header{ID: id, By: o.self, ClockMs: o.now / ms}, b)
}

func (o *outlet) event(e Event) { o.Events = append(o.Events, e) }

// ids makes the ids of one process: the upper half identifies it.
type ids struct{ last uint64 }

func (x *ids) next() uint64 { x.last++; return x.last }

// made reports whether this process has made an id.
func (x *ids) made(id uint64) bool { return id>>32 == x.last>>32 && id <= x.last }
