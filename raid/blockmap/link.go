package blockmap

import (
	"cmp"
	"encoding/binary"
	"errors"
)

// Errors of replicated volumes.
var (
	ErrPoint   = errors.New("the snapshot is a recovery point that replication still needs")
	ErrReplica = errors.New("the volume is a replica, which only replication may change; " +
		"see clade replication promote")
)

// GenerationMax is the number of snapshots that a volume can take in its lifetime.
const GenerationMax = generationMax

// Role is what a volume does in replication. The values are part of the format.
type Role uint8

// The roles.
const (
	Standalone Role = iota // it is not replicated
	Primary                // hosts use it, and another cluster pulls its recovery points
	Replica                // it receives recovery points, and hosts can neither read nor write it
)

// Link is a volume's side of replication to or from another cluster. It is stored in the head, so
// it changes atomically with the contents that it describes. The map only enforces the role and
// pins the points. Package cluster/core/replication makes all the decisions, and explains the
// fields.
type Link struct {
	ID   [16]byte // the same on both sides
	Gen  uint64   // counts the changes that make earlier requests obsolete
	Role Role
	Keep Schedule // retention of received points

	Group LinkGroup

	Base    [16]byte // the newest point that the replica is known to have
	Offered [16]byte // the point that the replica may pull
	Next    [16]byte // the point that is offered after that
	Current [16]byte // replica: the snapshot that it equals, apart from an unfinished copy

	Hints LinkHints

	Stopped  bool // the link has ended
	Resync   bool // replica: an operator has allowed it to replace its contents
	Unpinned bool // Base, Offered and Next are not pinned, because the disks were full
	Full     bool // the unfinished copy is of a whole point, not of its changes
	Damaged  bool // replica: its contents are unreadable, or differ from the primary's
	WentBack bool // the volume was rewound or salvaged, and the sides have not agreed on a point since
	State    uint8

	Rewinds uint32 // raid.Volume.Rewinds, as far as the link has noted them

	SyncedMs    int64  // when the primary had the contents that the replica has, by the local clock
	IncomingMs  int64  // the same for the point that is being received
	LastMs      int64  // when the last point was taken, or began to arrive
	PromotingMs int64  // when a promotion was announced; 0: none is
	PromotedMs  int64  // when the volume was last promoted; 0: never, or by an earlier release
	SizeBytes   uint64 // of the point that is being received, or that State is about
}

// LinkHints are points that a Link remembers without pinning them. Earlier releases erase them.
type LinkHints struct {
	Unreadable [16]byte // a point that could not be sent, because blocks of it are lost
	Previous   [16]byte // primary: the point that was the base before Base
}

// LinkGroup is the part of a Link that only the members of a replicated group use. It needs feature
// level 11, because earlier releases erase it.
type LinkGroup struct {
	ID      [16]byte // the same for all members, on both sides
	Members uint8    // with which the group's replication was started
	Added   bool     // the volume is not one of those
	Joining bool     // it was added, and has not been part of a set yet

	Complete [16]byte // this volume's point of the newest set that all replicas have
	Chosen   [16]byte // its point of the set that is being promoted, or was promoted last
}

// Names reports whether id is one of the link's points, even one that has been deleted.
func (l *Link) Names(id [16]byte) bool {
	return id != [16]byte{} && (id == l.Base || id == l.Offered || id == l.Next || id == l.Current)
}

// Pins reports whether the link keeps the snapshot with an id from being deleted.
func (l *Link) Pins(id [16]byte) bool {
	if l.Role == Replica && id != [16]byte{} && (id == l.Group.Complete || id == l.Group.Chosen) {
		return true
	}
	return l.Names(id) && (!l.Unpinned || id == l.Current)
}

// closed reports whether only replication may use the volume's present contents.
func (l *Link) closed() bool { return l.Role == Replica }

// Offsets in the link's region of the head.
const (
	atLinkNumbers = 80
	atLinkKeep    = 128
	atLinkRole    = 136
	atLinkState   = 137
	atLinkFlags   = 138

	// Earlier releases ignore and erase Unreadable and Damaged. Both can be found out again.
	atLinkUnreadable = 144
	atLinkPromoted   = 160

	atLinkGroup   = 176
	atLinkMembers = 224
	atLinkRewinds = 228

	atLinkPrevious = 232 // earlier releases erase it, which only costs a resync
)

// The following lists are in the order of the format.

func (l *Link) ids() [5]*[16]byte {
	return [...]*[16]byte{&l.ID, &l.Base, &l.Offered, &l.Next, &l.Current}
}

func (g *LinkGroup) ids() [3]*[16]byte { return [...]*[16]byte{&g.ID, &g.Complete, &g.Chosen} }

func (l *Link) times() [4]*int64 {
	return [...]*int64{&l.SyncedMs, &l.IncomingMs, &l.LastMs, &l.PromotingMs}
}

func (l *Link) flags() [8]*bool {
	return [...]*bool{&l.Stopped, &l.Resync, &l.Unpinned, &l.Full, &l.Damaged, &l.Group.Added, &l.Group.Joining,
		&l.WentBack}
}

// encode writes the link into its zeroed region. The zero Link leaves the region unused.
func (l *Link) encode(b []byte) {
	le := binary.LittleEndian
	for i, id := range l.ids() {
		copy(b[16*i:], id[:])
	}
	for i, id := range l.Group.ids() {
		copy(b[atLinkGroup+16*i:], id[:])
	}
	b[atLinkMembers] = l.Group.Members
	le.PutUint32(b[atLinkRewinds:], l.Rewinds)
	le.PutUint64(b[atLinkNumbers:], l.Gen)
	le.PutUint64(b[atLinkNumbers+8:], l.SizeBytes)
	for i, ms := range l.times() {
		le.PutUint64(b[atLinkNumbers+16+8*i:], uint64(*ms))
	}
	l.Keep.encode(b[atLinkKeep:])
	copy(b[atLinkUnreadable:], l.Hints.Unreadable[:])
	copy(b[atLinkPrevious:], l.Hints.Previous[:])
	le.PutUint64(b[atLinkPromoted:], uint64(l.PromotedMs))
	b[atLinkRole], b[atLinkState] = byte(l.Role), l.State
	for i, set := range l.flags() {
		if *set {
			b[atLinkFlags] |= 1 << i
		}
	}
}

func (l *Link) decode(b []byte) {
	le := binary.LittleEndian
	for i, id := range l.ids() {
		*id = [16]byte(b[16*i:])
	}
	for i, id := range l.Group.ids() {
		*id = [16]byte(b[atLinkGroup+16*i:])
	}
	l.Group.Members, l.Rewinds = b[atLinkMembers], le.Uint32(b[atLinkRewinds:])
	l.Gen, l.SizeBytes = le.Uint64(b[atLinkNumbers:]), le.Uint64(b[atLinkNumbers+8:])
	for i, ms := range l.times() {
		*ms = int64(le.Uint64(b[atLinkNumbers+16+8*i:]))
	}
	l.Keep.decode(b[atLinkKeep:])
	l.Hints.Unreadable, l.Hints.Previous = [16]byte(b[atLinkUnreadable:]), [16]byte(b[atLinkPrevious:])
	l.PromotedMs = int64(le.Uint64(b[atLinkPromoted:]))
	l.Role, l.State = Role(b[atLinkRole]), b[atLinkState]
	for i, set := range l.flags() {
		*set = b[atLinkFlags]&(1<<i) != 0
	}
}

// Role returns the volume's role as the map last knew it, which is Standalone until the head has
// been read. It is a hint: each read and write checks the role again.
func (k *Keeper) Role() Role { return k.m.head.link.Role }

// Edit is one atomic change of a replicated volume. At most one of Take and Restore is set.
type Edit struct {
	Link Link // replaces the volume's

	// Take makes the current contents a snapshot. With the id of the unfinished copy, it completes
	// that copy.
	Take *Snapshot
	// Restore replaces the current contents with those of Link.Current, or of To if that is set. It
	// discards an unfinished copy, and keeps no undo snapshot. A volume without either is left
	// empty and closed.
	Restore bool
	To      [16]byte
	// Begin is the id of a point that the volume begins to receive over Link.Current.
	Begin [16]byte
	// Reflag is an existing snapshot, with new Flags and ArrivedS, and a new Name if it has one.
	Reflag *Snapshot
}

// Edit commits the change that plan derives from what Have returns; nil is no change. The result is
// that of a List immediately after the change, and is delivered when all earlier writes have ended.
//
// A volume becomes a replica only while no request of a host is under way.
func (k *Keeper) Edit(token uint64, plan func(has *Result) (*Edit, error)) {
	k.do(token, func(j *job) bool {
		if !k.snapshots() {
			return false
		}
		has, _ := k.Have()
		has.Token = token
		e, err := plan(&has)
		switch {
		case err != nil:
			return j.fail(err)
		case e == nil:
			k.confirm(has)
			return true
		}
		closes := e.Restore || e.Link.Role != has.Link.Role
		if err := e.apply(k); err != nil {
			return j.fail(err)
		}
		has, _ = k.Have()
		has.Token = token
		if closes {
			k.settleClosed(has)
		} else {
			k.settle(has, nil)
		}
		return true
	})
}

// Check returns why the snapshot table has no place for an edit, for a dry run.
func (e *Edit) Check(has *Result) error {
	switch {
	case e.Take == nil && !e.Restore:
	case has.Entries >= SnapshotsMax:
		return ErrMany
	case has.Gen == generationMax:
		return ErrRetired
	}
	return nil
}

// apply makes the change in memory, or fails without any change.
func (e *Edit) apply(k *Keeper) error {
	h := &k.m.head
	if e.Link.Role == Replica && h.link.Role == Primary && k.m.ops.hosts > 0 {
		return ErrOpen
	}
	switch to := cmp.Or(e.To, e.Link.Current); {
	case e.Take != nil:
		s := *e.Take
		if err := k.keep(&s); err != nil {
			return err
		}
		h.parent = s.Gen
		if h.copying.ID == s.ID {
			h.copying = Copy{}
		}
	case e.Restore:
		s := k.withID(to)
		if s == nil && to != [16]byte{} {
			return ErrNone
		}
		if err := k.replace(s); err != nil {
			return err
		}
	default:
		k.m.change.begin()
	}
	if e.Begin != [16]byte{} {
		h.copying = Copy{ID: e.Begin, Base: e.Link.Current}
	}
	if r := e.Reflag; r != nil {
		slot := k.slot(r.Gen)
		k.table[slot].Flags, k.table[slot].ArrivedS = r.Flags&^(Pinned|Salvaged), r.ArrivedS
		k.table[slot].Name = cmp.Or(r.Name, k.table[slot].Name)
		k.tabled(slot)
	}
	h.link = e.Link
	return nil
}
