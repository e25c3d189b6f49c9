package mapped

import (
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// Origin connects the map of a clone to the owner of its parent. The map decides what to fetch,
// repeats fetches, and gives up on them; Origin routes them, and notes how the parent does.
type Origin struct {
	node *Node
	v    *Volume

	missing      bool  // the last reply said that the snapshot does not exist
	unreadableNs int64 // the last reply that a block is lost; 0: none
	probedNs     int64
	fetchedNs    int64 // when the map last sent a fetch
	answeredNs   int64 // the last reply
}

const (
	// probeNs is the interval at which an idle clone checks that its snapshot exists.
	probeNs = 10 * second
	// silentNs is how long a parent may leave fetches unanswered before status reports it.
	silentNs = 3 * second
	// unreadableNs is how long status reports a failed read of the parent.
	unreadableNs = 60 * second
)

// send sends a fetch to the parent's owner. If there is none, the map will repeat it.
func (o *Origin) send(f blockmap.Fetch) {
	origin := o.v.Conf.Origin
	q := wire.Fetch{Clone: o.v.ID, Parent: origin.Parent, Snapshot: origin.Snapshot, From: f.From, To: f.To,
		Ranges: f.Ranges, Background: f.Background}
	parent := o.node.Known.State.Volume(origin.Parent)
	if parent == nil {
		o.Fetched(&wire.Fetched{Fetch: q, Outcome: wire.FetchMissing})
		return
	}
	q.Epoch = parent.Data.Epoch
	forHosts := !f.Background && !f.Ranges && f.To > f.From
	if forHosts && o.node.origins.join(o.node.now, o.id(), &q) {
		return
	}
	if m := o.node.MapOf(origin.Parent); m != nil {
		m.Fetches.Take(o.node.ID, q)
	} else if to := parent.Data.Owner; to != 0 && to != o.node.ID {
		o.node.Wants.Fetches = append(o.node.Wants.Fetches, FetchOut{to, &wire.PeerMessage{Fetch: new(q)}})
	}
}

// id names what the clone inherits at present.
func (o *Origin) id() originID {
	origin := o.v.Conf.Origin
	id := originID{snapshot: origin.Snapshot, parent: origin.Parent}
	for origin != nil {
		ancestor := o.node.Known.State.Volume(origin.Parent)
		if ancestor == nil {
			break
		}
		id.rewinds, origin = id.rewinds+uint64(ancestor.Data.Rewinds), ancestor.Origin
	}
	return id
}

// cached returns an inherited block that the node has fetched before, or nil.
func (o *Origin) cached(block uint64, background bool) []byte {
	return o.node.origins.block(o.id(), block, background)
}

// Fetched takes the parent's reply. Snapshots never change, so a late or repeated one is valid.
func (o *Origin) Fetched(r *wire.Fetched) {
	origin, blocks := o.v.Conf.Origin, r.To-r.From
	fromOrigin := origin != nil && r.Parent == origin.Parent && r.Snapshot == origin.Snapshot
	tooLong := !r.Ranges && blocks > blockmap.FetchBlocksMax
	if !fromOrigin || tooLong {
		return
	}
	if !r.Ranges {
		for _, clone := range o.node.origins.arrive(o.id(), r) {
			if m := o.node.MapOf(clone); m != nil {
				m.Origin.Fetched(r)
			}
		}
	}
	o.answeredNs = o.node.now
	o.missing = r.Outcome == wire.FetchMissing
	if r.Outcome == wire.FetchUnreadable {
		o.unreadableNs = o.node.now
	}
	out := blockmap.Reply{Fetch: blockmap.Fetch{From: r.From, To: r.To, Ranges: r.Ranges}, Data: r.Data, Next: r.Next,
		Lost: r.Outcome != wire.FetchOK}
	switch {
	case r.Ranges:
		for _, s := range r.Allocated {
			from := s.Offset / raid.BlockBytes
			out.Allocated = append(out.Allocated, blockmap.Range{From: from, To: from + s.Bytes/raid.BlockBytes})
		}
	case blocks == 0:
		return
	case len(r.Data) == 0 && !out.Lost:
		out.Data = zeroPiece[:blocks*raid.BlockBytes]
	}
	o.v.Map.Blocks.Clone.Fetched(out)
	o.v.Map.wake()
}

// inherits reports whether the volume may still read from its parent.
func (o *Origin) inherits() bool {
	p, known := o.v.Map.Blocks.Clone.Progress()
	return o.v.Conf.Origin != nil && (!known || p.Done < p.Blocks)
}

// forward sends the fetches of the map.
func (o *Origin) forward(fetches []blockmap.Fetch) {
	for _, f := range fetches {
		o.fetchedNs = o.node.now
		o.send(f)
	}
}

// probe keeps status up to date while hosts read nothing inherited: the snapshot may be missing
// after a recovery, or a silent parent may be back.
func (o *Origin) probe() {
	every := probeNs
	if o.answeredNs < o.probedNs {
		every = second
	}
	if o.inherits() && (o.probedNs == 0 || o.node.now-o.probedNs >= every) {
		o.probedNs = o.node.now
		o.send(blockmap.Fetch{})
	}
}

// report returns what status learns about a clone, or nil for another volume.
func (o *Origin) report() *wire.CloneReport {
	clone := &o.v.Map.Blocks.Clone
	p, known := clone.Progress()
	switch {
	case o.v.Conf.Origin == nil || !known:
		return nil
	case !o.inherits():
		return &wire.CloneReport{CopiedBytes: p.Done * raid.BlockBytes, Complete: true}
	}
	silent := clone.SilentNs() >= silentNs && o.answeredNs < o.fetchedNs
	return &wire.CloneReport{CopiedBytes: p.Done * raid.BlockBytes, Silent: silent,
		Missing: o.missing, Unreadable: o.unreadableNs != 0 && o.node.now-o.unreadableNs < unreadableNs,
		NoSpace: o.v.Map.Flatten.starved() || o.v.Map.Flatten.cond.Paused}
}

// DropWaiting drops the requests that wait for the parent, because a fence waits for them and the
// parent may never answer. Hosts that are still admitted send theirs again.
func (o *Origin) DropWaiting() {
	if o.v.Conf.Origin != nil {
		o.v.Map.Blocks.Clone.DropWaiting()
		o.v.Map.wake()
	}
}

// salvages counts the salvages that may have changed the volume's snapshots.
func (v *Volume) salvages() uint32 { return v.Conf.Data.Salvages + v.Conf.OriginSalvages() }

// FollowFamily tells the parent and the clones of a volume, as far as they are owned here, that its
// state has changed from was. A deleted volume keeps its last state.
func (v *Volume) FollowFamily(was *membership.Volume) {
	now := v.Conf
	if now.Origin != nil {
		if m := v.node.MapOf(now.Origin.Parent); m != nil {
			m.pins.update()
			m.upkeep.lookedNs = 0
		}
	}
	if v.Map != nil { // it is older than the Activate of a salvage
		v.Map.Blocks.SetSalvages(now.Data.Salvages)
		v.Map.Blocks.SetOriginSalvages(now.OriginSalvages())
		v.Map.Blocks.Clone.SetPinned(now.Origin.Pins())
	}
	if v.Map != nil && (now.Access.ShutOut != was.Access.ShutOut || now.Rollbacks() != was.Rollbacks()) {
		v.Map.Origin.DropWaiting()
	}
	if !now.Data.Active || (was.Data.Active && was.Data.Epoch == now.Data.Epoch) {
		return
	}
	for _, c := range v.node.clones.of(v.node.Known.State, v.ID) {
		m := v.node.MapOf(c.ID())
		if m != nil {
			m.Blocks.Clone.Resend()
			m.Origin.probedNs = 0
			m.wake()
		}
	}
}
