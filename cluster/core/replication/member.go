package replication

import (
	"errors"
	"slices"

	"clade/raid/blockmap"
	"clade/raid/clustertime"
)

// This file has what the owner of one member of a replicated group decides. group.go has the
// procedures that make all members act together.

var errMember = errors.New("the volume is replicated as a member of a group; run the command with --group")

// setBytes of a snapshot's id are the same for all members of a set.
const setBytes = 12

// Set returns the id of the set to which a point belongs.
func (id ID) Set() ID {
	clear(id[setBytes:])
	return id
}

func grouped(l *blockmap.Link) bool { return l.Group.ID != none }

// groupOnly are the operations that a member executes only for its group.
var groupOnly = []Op{OpSet, OpSync, OpDemote, OpResync, OpAnnounce, OpWithdraw, OpPromote, OpOffer, OpMark, OpRecord}

// checkGroup refuses commands for one member (G21). After a stop they are allowed again, as the way
// to the remaining members of a group that has lost one.
func (c *Call) checkGroup() error {
	l := &c.has.Link
	alone := c.Group == none && l.Stopped
	if slices.Contains(groupOnly, c.Op) && c.Group != l.Group.ID && !alone {
		return errMember
	}
	return nil
}

// Vote is what a primary member says about the group's next set, after it has seen its replica.
type Vote uint8

const (
	blocked    Vote = iota // it cannot take a point, or its last one has not arrived
	unrecorded             // its last point has arrived, but the replica has not recorded that set
	content                // it is unchanged, or the interval has not passed
	changed                // it has changed, and the interval has passed
	missing                // the replica does not have its base
)

// vote is refresh for a member, which takes no points of its own (G15).
func (c *Call) vote(peer *View) Vote {
	l := &c.edit.Link
	base := find(c.has, l.Base)
	switch {
	case !c.mayTakePoint(), c.pointDelayed():
		return blocked
	case base == nil || !c.sharesBase(peer):
		return missing
	case l.Group.Complete != l.Base:
		return unrecorded
	case c.within(l.SyncedMs, c.IntervalMs-PollMs/2):
		return content
	case base.Size == c.SizeBytes && base.Same:
		l.SyncedMs = c.NowMs
		return content
	}
	return changed
}

// noteRecorded advances a primary member's lag when the replica has its base in a complete set.
func (c *Call) noteRecorded(peer *View) {
	l := &c.edit.Link
	if l.Role != Primary || l.Base == none || peer.Complete.ID != l.Base || l.Group.Complete == l.Base {
		return
	}
	l.Group.Complete = l.Base
	if s := find(c.has, l.Base); s != nil {
		l.SyncedMs = s.TimeMs
	}
}

// offerSet names the volume's member of a set that has just been committed.
func (c *Call) offerSet() error {
	if err := c.requirePrimary(); err != nil {
		return err
	}
	i := slices.IndexFunc(c.has.Snapshots, func(s blockmap.Snapshot) bool { return ID(s.ID).Set() == c.Set })
	if i < 0 {
		return errors.New("the group's recovery point was deleted before it could be offered")
	}
	if s, mine := &c.has.Snapshots[i], c.view(); s.Gen > mine.newest() {
		c.name(s.ID)
		c.edit.Link.LastMs, c.edit.Link.Group.Joining = c.NowMs, false
	}
	return nil
}

// mark is the first of two steps that record a set which all replicas have (G16). A marked point
// stays until a newer set has been recorded. It takes the name and the arrival time of the first
// member's point, so that the retention keeps the same sets on all members.
func (c *Call) mark() error {
	s := c.currentOfSet()
	if s == nil {
		return nil
	}
	marked := blockmap.Snapshot{Gen: s.Gen, Flags: s.Flags | blockmap.Marked, ArrivedS: s.ArrivedS}
	if like := c.Like; like != nil && s.Flags&blockmap.Received != 0 && like.Received {
		marked.ArrivedS, marked.Name = like.ArrivedS, c.sharedName()
	}
	c.edit.Reflag, c.edit.Link.Group.Joining = &marked, false
	return nil
}

// record is the second step, after all members have been marked. It releases the older sets to the
// retention.
func (c *Call) record() error {
	if s := c.currentOfSet(); s != nil {
		c.edit.Link.Group.Complete, c.edit.Link.SyncedMs = s.ID, s.TimeMs
	}
	return nil
}

func (c *Call) currentOfSet() *blockmap.Snapshot {
	if l := &c.has.Link; l.Role == Replica && ID(l.Current).Set() == c.Set {
		return find(c.has, l.Current)
	}
	c.reply.Obsolete = true
	return nil
}

// sharedName returns the name that the set has on the first member, unless it is in use here.
func (c *Call) sharedName() string {
	used := func(s blockmap.Snapshot) bool { return s.Name == c.Like.Name }
	if c.Like == nil || slices.ContainsFunc(c.has.Snapshots, used) {
		return ""
	}
	return c.Like.Name
}

// surplusOfMember is Surplus for a replica in a group. A point without a mark belongs to a set that
// was never recorded. The last two stay, because the other members may still be receiving them.
func surplusOfMember(has *blockmap.Result, clock clustertime.Clock) (gen uint32, ok bool) {
	var released []blockmap.Snapshot
	complete := find(has, has.Link.Group.Complete)
	for i, s := range has.Snapshots {
		old := complete != nil && s.Gen <= complete.Gen
		unmarked := s.Flags&(blockmap.Received|blockmap.Marked|blockmap.Pinned) == blockmap.Received
		if unmarked && (old || i < len(has.Snapshots)-2) {
			return s.Gen, true
		}
		if old && s.Flags&blockmap.Marked != 0 {
			released = append(released, s)
		}
	}
	return has.Link.Keep.SurplusPoint(clock, released)
}

// CheckDeletion returns why an operator may not delete a snapshot that a replica needs for a set.
func CheckDeletion(has *blockmap.Result, s *blockmap.Snapshot) error {
	const point = blockmap.Received | blockmap.Marked
	if has.Link.Role == Replica && !has.Link.Stopped && s.Flags&point == point {
		return errors.New("the snapshot is part of a recovery point of its group; to keep fewer of them, " +
			"lower the retention with clade replication set --group")
	}
	return nil
}

// Listed is a snapshot that can be part of a promoted set.
type Listed struct {
	ID       ID     `json:"id"`
	Name     string `json:"name"`
	TimeMs   int64  `json:"time_ms"`
	Bytes    uint64 `json:"bytes"`
	Received bool   `json:"received,omitempty"`
	ArrivedS uint32 `json:"arrived_s,omitempty"`
	History  bool   `json:"history,omitempty"` // see InHistory
}

// InHistory reports whether a snapshot was received, or has been kept from a group's demotion or
// resync. Only such a snapshot can be part of a group's recovery point.
func InHistory(s *blockmap.Snapshot) bool {
	return s.ArrivedS != 0 || s.Flags&(blockmap.Marked|blockmap.Temporary) == blockmap.Marked
}

// promotable reports whether a snapshot can be part of a consistent set. A temporary one that the
// link does not hold may be left over from a failed attempt.
func promotable(has *blockmap.Result, s *blockmap.Snapshot) bool {
	return s.Flags&blockmap.Temporary == 0 || has.Link.Pins(s.ID)
}

// list returns the volume's member of Set, or of all sets, from the newest to the oldest.
func (c *Call) list() error {
	for _, s := range slices.Backward(c.has.Snapshots) {
		if promotable(c.has, &s) && (c.Set == none || ID(s.ID).Set() == c.Set) {
			c.reply.Listed = append(c.reply.Listed, Listed{ID: s.ID, Name: s.Name, TimeMs: s.TimeMs, Bytes: s.Size,
				Received: s.Flags&blockmap.Received != 0, ArrivedS: s.ArrivedS,
				History: InHistory(&s)})
		}
	}
	return nil
}

// choose pins the member's point of the set that is about to be promoted, and makes the checks of
// the promotion, which must not fail once the first member has been promoted (G17).
func (c *Call) choose() error {
	i := slices.IndexFunc(c.has.Snapshots, func(s blockmap.Snapshot) bool {
		return ID(s.ID).Set() == c.Set && promotable(c.has, &s)
	})
	if i < 0 {
		return errors.New("its recovery point has just been deleted; repeat the command")
	}
	s := &c.has.Snapshots[i]
	if s.Size > c.SizeBytes {
		c.reply.GrowToBytes = s.Size
	}
	c.edit.Link.Group.Chosen = s.ID
	return (&blockmap.Edit{Restore: s.ID != c.has.Link.Current || c.has.Copying.Unfinished()}).Check(c.has)
}
