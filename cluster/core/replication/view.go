package replication

import (
	"encoding/hex"
	"errors"
	"fmt"

	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/blockmap/transfer"
)

// ID identifies a link or a recovery point. The zero ID means none.
type ID [16]byte

// MarshalText writes the id in hexadecimal.
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText reads what MarshalText writes.
func (id *ID) UnmarshalText(text []byte) error {
	if len(text) != 2*len(id) {
		return fmt.Errorf("an id has %d hexadecimal digits, not %d", 2*len(id), len(text))
	}
	_, err := hex.Decode(id[:], text)
	return err
}

var none ID

// Role is what a volume does in replication.
type Role = blockmap.Role

// The roles.
const (
	Standalone = blockmap.Standalone
	Primary    = blockmap.Primary
	Replica    = blockmap.Replica
)

// Point describes a recovery point that one side's head names.
type Point struct {
	ID        ID     `json:"id"`
	Number    uint32 `json:"number,omitempty"` // grows with each snapshot of that side; 0: deleted
	SizeBytes uint64 `json:"size_bytes,omitempty"`
	AgeMs     int64  `json:"age_ms,omitempty"`
}

func (p *Point) exists() bool { return p.Number != 0 }

// View is what one side tells the other about its committed state. It holds ages and no timestamps,
// because the clusters' clocks are unrelated (R20).
type View struct {
	Link       ID     `json:"link"` // none: the volume has never been replicated
	Gen        uint64 `json:"gen"`
	Role       Role   `json:"role"`
	State      State  `json:"state,omitempty"`
	Stopped    bool   `json:"stopped,omitempty"`
	Resync     bool   `json:"resync,omitempty"`     // an operator has asked for one, and it has not finished
	Promoting  bool   `json:"promoting,omitempty"`  // a promotion has been announced (R15)
	Damaged    bool   `json:"damaged,omitempty"`    // the replica needs a resync (R24)
	Unreadable bool   `json:"unreadable,omitempty"` // the offered point cannot be sent (R23)
	WentBack   bool   `json:"went_back,omitempty"`  // it may have forgotten points (R27)
	Salvaged   bool   `json:"salvaged,omitempty"`   // a salvage may have changed Current (R28)
	SizeBytes  uint64 `json:"size_bytes"`
	LagMs      int64  `json:"lag_ms"`
	Points     int    `json:"points,omitempty"` // received points that the volume holds

	Base     Point `json:"base,omitzero"`
	Offered  Point `json:"offered,omitzero"`
	Next     Point `json:"next,omitzero"`
	Current  ID    `json:"current,omitzero"`
	Incoming ID    `json:"incoming,omitzero"` // the point that is being received
	Previous ID    `json:"previous,omitzero"` // the base before Base (R29)

	MemberView
}

// MemberView is the part of a View that only the members of a group have; see blockmap.LinkGroup.
type MemberView struct {
	Group     ID    `json:"group,omitzero"`
	Members   int   `json:"members,omitempty"`
	Added     bool  `json:"added,omitempty"`
	Joining   bool  `json:"joining,omitempty"`
	Complete  Point `json:"complete,omitzero"`
	Chosen    ID    `json:"chosen,omitzero"`
	Abandoned bool  `json:"abandoned,omitempty"` // the announcement of a promotion has expired
	Vote      Vote  `json:"vote,omitempty"`      // only in the reply to OpObserve
}

// newest returns the number of the newest point that a source names.
func (v *View) newest() uint32 { return max(v.Base.Number, v.Offered.Number, v.Next.Number) }

// Demoted reports whether the volume is a former primary that still offers its final point.
func (v *View) Demoted() bool {
	return v.Role == Replica && !v.Resync && (v.Base.ID != none || v.Offered.ID != none || v.Next.ID != none)
}

// source reports whether the other side may pull points from this one.
func (v *View) source() bool { return v.Role == Primary || v.Demoted() }

func (v *View) names(id ID) bool {
	return id != none && (id == v.Base.ID || id == v.Offered.ID || id == v.Next.ID || id == v.Current)
}

// lastPrimary reports whether a resyncing volume has newer data than the other side, which has not
// been the primary since it received a point from here.
func (v *View) lastPrimary(peer *View) bool {
	return v.Resync && !peer.source() && !peer.Resync && (peer.Current == none || v.names(peer.Current))
}

// shares reports whether the view is of the other end of a link that is still running there (R18).
func (v *View) shares(link ID) bool {
	return v != nil && v.Link == link && !v.Stopped && v.Role != Standalone
}

// Check returns what is wrong with a view that a peer has sent.
func (v *View) Check() error {
	for _, size := range []uint64{v.SizeBytes, v.Base.SizeBytes, v.Offered.SizeBytes, v.Next.SizeBytes} {
		if size%raid.SectorBytes != 0 || size > blockmap.HomeMax*raid.BlockBytes {
			return fmt.Errorf("the peer reports an impossible size of %d bytes", size)
		}
	}
	if v.Role > Replica || (v.Offered.exists() && (v.Offered.ID == none || v.Offered.SizeBytes == 0)) {
		return errors.New("the peer reports an impossible state")
	}
	return nil
}

// Arrived reports whether the replica has the newest point that an earlier view of the same primary
// names, or a later one.
func (v *View) Arrived(earlier *View) bool {
	if v.Group != none {
		return v.Complete.Number >= earlier.newest()
	}
	return v.Base.Number >= earlier.newest()
}

// streamName stands in a stream's header for the name of the point. Each side names its own points.
const streamName = "point"

// Stream returns the header of the stream that a peer asks for. A peer may read only the offered
// point of its link, either whole or as the changes since the base (R1).
func (v *View) Stream(link, point, base ID, fromBytes uint64) (transfer.Header, error) {
	h := transfer.Header{ID: point, Base: base, Name: streamName, Size: v.Offered.SizeBytes, From: fromBytes}
	hasBase := base == none || (base == v.Base.ID && v.Base.exists())
	offered := point == v.Offered.ID && v.Offered.exists() && hasBase
	if !v.shares(link) || !v.source() || !offered {
		return transfer.Header{}, errors.New("the recovery point is no longer offered")
	}
	return h, h.Check()
}

// viewOf describes a volume of the given size.
func viewOf(has *blockmap.Result, nowMs int64, sizeBytes uint64) View {
	l := &has.Link
	point := func(id ID) Point {
		if s := find(has, id); s != nil {
			return Point{ID: id, Number: s.Gen, SizeBytes: s.Size, AgeMs: nowMs - s.TimeMs}
		}
		return Point{ID: id}
	}
	v := View{Link: l.ID, Gen: l.Gen, Role: l.Role, State: State(l.State), Stopped: l.Stopped, Resync: l.Resync,
		Promoting: l.PromotingMs != 0, SizeBytes: sizeBytes, Points: received(has), Incoming: incoming(has),
		Base: point(l.Base), Offered: point(l.Offered), Next: point(l.Next), Current: l.Current,
		Previous: l.Hints.Previous}
	if g := &l.Group; grouped(l) {
		v.MemberView = MemberView{Group: g.ID, Members: int(g.Members), Complete: point(g.Complete), Chosen: g.Chosen,
			Added: g.Added, Joining: g.Joining, Abandoned: v.Promoting && !within(nowMs, l.PromotingMs, announcementMs)}
	}
	// To the replica, an unreadable point looks deleted, so that it discards what it has of it. A
	// final point cannot be replaced, and stays on offer in case its blocks come back.
	if v.Damaged, v.Unreadable = l.Damaged, offersUnreadable(l); v.Unreadable && l.Offered != l.Current {
		v.Offered = Point{ID: l.Offered}
	}
	if l.Hints.Unreadable == l.Base && l.Offered != none { // so that the replica asks for a full stream
		v.Base = Point{ID: l.Base}
	}
	v.WentBack, v.Salvaged = l.WentBack, find(has, l.Current).Salvaged()
	for _, p := range []*Point{&v.Base, &v.Offered, &v.Next} { // salvaged ones look deleted too (R28)
		if final := p == &v.Offered && p.ID == l.Current; find(has, p.ID).Salvaged() && !final {
			*p = Point{ID: p.ID}
		}
	}
	if l.Role != Standalone {
		v.LagMs = nowMs - l.SyncedMs
	}
	return v
}

// find returns the snapshot with an id, or nil.
func find(has *blockmap.Result, id ID) *blockmap.Snapshot {
	for i := range has.Snapshots {
		if id != none && has.Snapshots[i].ID == id {
			return &has.Snapshots[i]
		}
	}
	return nil
}

// received counts the points of a replica's history.
func received(has *blockmap.Result) (n int) {
	for i := range has.Snapshots {
		if s := &has.Snapshots[i]; s.Flags&blockmap.Received != 0 || s.ID == has.Link.Current {
			n++
		}
	}
	return n
}

// incoming returns the point that a replica has begun to receive.
func incoming(has *blockmap.Result) ID {
	if has.Copying.Discarded || has.Link.Role != Replica {
		return none
	}
	return has.Copying.ID
}
