package core

import (
	"slices"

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
	repeats repeats

	minLevel int // see ServeFrom

	last lastTurn
}

// lastTurn is what an outlet keeps of the last Turn, and of the entries applied since.
type lastTurn struct {
	handed  Effects // its result, whose lists are used again after the next Turn
	applied uint64  // index of the state
	floors  floorRun
	sent    sentFrames
}

// flush returns the effects since the last Turn, and starts to collect those of the next one.
func (o *outlet) flush() *Effects {
	applied := o.group.State().Applied
	o.Flush = o.Flush || o.last.floors.lastChange(applied) > o.last.applied || len(o.Link) > 0 || len(o.Admin) > 0 ||
		slices.ContainsFunc(o.Peers, func(p PeerOut) bool { return p.Msg.AdminReply != nil })
	o.last.applied = applied
	o.last.sent.endTurn(len(o.Frames))
	last := o.last.handed
	o.last.handed = o.Effects
	clear(last.Frames) // so that payloads can be freed
	clear(last.Peers)
	clear(last.Disk)
	o.Effects = Effects{Frames: last.Frames[:0], Peers: last.Peers[:0], Disk: last.Disk[:0]}
	return &o.last.handed
}

// propose puts a command to the group and returns its id. It may be lost: its part looks at the
// applied state, and proposes it again.
func (o *outlet) propose(b membership.Body) (uint64, error) {
	o.Flush = true // other nodes may apply it first
	return o.proposeUnordered(b)
}

// proposeUnordered is propose for a command that may overtake the queued answers to hosts.
func (o *outlet) proposeUnordered(b membership.Body) (uint64, error) {
	if err := o.check(b); err != nil {
		return 0, err
	}
	id := o.ids.next()
	return id, o.group.Propose(membership.Header{ID: id, By: o.self, ClockMs: o.now / ms}, b)
}

// ServeFrom makes a new node run only Raft while the feature level is below the given one.
func (n *Node) ServeFrom(level int) { n.ready.minLevel = level }

// outdated reports whether the feature level is too low to serve. A joining node has level 0.
func (o *outlet) outdated() bool { return o.group.State().FeatureLevel < o.minLevel }

// check returns an error if the cluster is outdated, and a command has to wait for that to end.
func (o *outlet) check(b membership.Body) error {
	if o.outdated() {
		return o.group.State().CheckWhileOutdated(b)
	}
	return nil
}

func (o *outlet) event(e Event) { o.Events = append(o.Events, e) }

// ids makes the ids of one process: the upper half identifies it.
type ids struct{ last uint64 }

func (x *ids) next() uint64 { x.last++; return x.last }

// made reports whether this process has made an id.
func (x *ids) made(id uint64) bool { return id>>32 == x.last>>32 && id <= x.last }
