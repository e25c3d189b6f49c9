package replication

import (
	"errors"
	"fmt"
	"slices"

	"clade/raid/blockmap"
)

// Why a promotion without force is refused.
var (
	// ErrBehind passes once the final point has arrived, so the caller waits and tries again.
	ErrBehind = errors.New("the final recovery point of the other side has not arrived yet")
	// ErrPeerPrimary is the error for a switchover that has not begun with a demotion.
	ErrPeerPrimary = errors.New("the other side is still the primary; run clade replication demote there first, " +
		"or use --force if it is lost")
	errContended = errors.New("the other side is being promoted at the same time")
	errDiverged  = errors.New("the other side has data that this volume cannot receive; " +
		"promote the side that you want to keep with --force, and resync the other")
	errResyncing = errors.New("the resync of this volume has not finished, and needs a primary; " +
		"promote the other side again, and run clade replication sync there before you demote it")
	errLastPrimary = errors.New("this volume was the last primary, and has the newest data, but a resync has made " +
		"it a replica; promote it with --force, which keeps that data")
	errDamaged = errors.New("the replica is damaged; repair it with clade replication resync while the other " +
		"side is the primary (promote that side again if it is demoted), or use --force to accept the damage")
	errFinalUnreadable = errors.New("the other side has lost blocks, and cannot send its final recovery point; " +
		"promote it again and rewrite that data, or use --force to give up its latest writes")
	errSalvaged = errors.New("the replica was salvaged, and may differ from the other side; promote that side " +
		"again, and run clade replication sync there before you demote it")
	errEnded   = errors.New("replication has been stopped, so the other side cannot be asked; use --force")
	errNoPoint = errors.New("no recovery point has arrived yet, so there is nothing to promote")
)

// start makes the volume one end of a link. Only a volume that was created for the link, with the
// link's id as its CopyOf, becomes a replica (R18).
func (c *Call) start() error {
	l := &c.edit.Link
	created := c.has.Copying == blockmap.Copy{ID: c.Link, Discarded: true}
	switch {
	case l.ID == c.Link:
		c.regroup()
		return nil
	case l.Role == Replica:
		return blockmap.ErrReplica
	case l.Role == Primary:
		return ErrLinked
	case c.Role == Replica && !created:
		return errors.New("the volume was not created as the replica of this link")
	}
	*l = blockmap.Link{ID: c.Link, Gen: l.Gen + 1, Role: c.Role, Keep: c.Keep.schedule(), SyncedMs: c.NowMs,
		PromotedMs: l.PromotedMs, Rewinds: c.Rewinds}
	l.Group = blockmap.LinkGroup{ID: c.Group, Members: c.Members, Added: c.Added, Joining: c.Added}
	return nil
}

// stop ends the link. A replica keeps its role and its history until it is promoted (R17).
func (c *Call) stop() error {
	l := &c.edit.Link
	if l.ID != c.Link || l.ID == none || l.Stopped {
		return nil
	}
	stopped := blockmap.Link{ID: l.ID, Gen: l.Gen + 1, Stopped: true, Keep: l.Keep, PromotedMs: l.PromotedMs,
		Group: l.Group}
	if l.Role == Replica {
		stopped.Role, stopped.Damaged, stopped.Current, stopped.SyncedMs = Replica, l.Damaged, l.Current, l.SyncedMs
		stopped.Rewinds = l.Rewinds
		c.edit.Restore = incoming(c.has) != none
	}
	*l = stopped
	return nil
}

func (c *Call) set() error {
	if c.has.Link.Role == Standalone {
		return ErrNoLink
	}
	c.edit.Link.Keep = c.Keep.schedule()
	return nil
}

func (c *Call) requirePrimary() error {
	switch c.has.Link.Role {
	case Primary:
		return nil
	case Replica:
		return errors.New("the volume is a replica; run this command for the primary")
	}
	return ErrNoLink
}

// becomeReplica ends the role of a primary, or restarts that of a replica, at a snapshot of the
// present contents.
func (c *Call) becomeReplica(at *blockmap.Snapshot) error {
	l := &c.edit.Link
	switch {
	case c.has.Copying.Unfinished():
		return blockmap.ErrCopying
	case l.Role == Primary && !c.Fenced:
		return ErrUnfenced
	}
	l.Group.Chosen = none
	if l.Role == Primary && grouped(l) {
		l.Group.Complete = at.ID
	}
	if grouped(l) {
		at.Flags |= blockmap.Marked
	}
	c.edit.Take = at
	l.Role, l.Current, l.Unpinned, l.PromotingMs = Replica, at.ID, false, 0
	l.Gen++
	return nil
}

// demote commits the role and the final point together (R14). One commit is enough for this point,
// because no write is under way.
func (c *Call) demote() error {
	if mine := c.view(); mine.Demoted() {
		return nil
	}
	if err := c.requirePrimary(); err != nil {
		return err
	}
	final := c.snapshot("point-", blockmap.Temporary)
	c.name(final.ID)
	c.setState(NoPrimary)
	return c.becomeReplica(final)
}

// DivergedPrefix begins the name of the snapshot that a resync keeps.
const DivergedPrefix = "diverged-"

// resync keeps the present contents as a manual snapshot, and allows the primary's points to
// replace them (R12). The link's points stay pinned as candidates for a common point.
func (c *Call) resync() error {
	l, kept := &c.edit.Link, c.snapshot(DivergedPrefix, 0)
	earlier := slices.IndexFunc(c.has.Snapshots, func(s blockmap.Snapshot) bool {
		return s.SameRequest(kept) || (l.Resync && s.ID == l.Current)
	})
	switch {
	case l.Role == Standalone || l.Stopped:
		return ErrNoLink
	case earlier >= 0:
		c.reply.Snapshot = c.has.Snapshots[earlier].Name
		return nil
	case l.Role == Replica && l.Current == none: // it accepts any point already
		return nil
	case incoming(c.has) != none:
		c.discard()
		c.again = true
		return nil
	}
	c.keepAsBase()
	l.Resync, l.Damaged, c.reply.Snapshot = true, l.Damaged || c.Damaged, kept.Name
	c.setState(Running)
	return c.becomeReplica(kept)
}

// keepAsBase makes a replica's current point its base. A demoted or resyncing volume keeps the
// points that it names already, because the other side may have only one of those.
func (c *Call) keepAsBase() {
	if l := &c.edit.Link; l.Base == none && l.Offered == none && l.Next == none && !l.Resync {
		l.Base = l.Current
	}
}

// announce notes that this side wants to be promoted. It asks the other side only after that has
// committed, so of two simultaneous promotions at least one sees the other (R15).
func (c *Call) announce() error {
	l := &c.edit.Link
	if l.Role != Replica {
		return nil
	}
	l.PromotingMs = c.NowMs
	l.Gen++
	if c.Group != none {
		return c.choose()
	}
	return nil
}

// withdraw takes an announcement back. The new generation stops the promotion if it is only late.
func (c *Call) withdraw() error {
	if l := &c.edit.Link; l.PromotingMs != 0 {
		l.PromotingMs, l.Group.Chosen = 0, none
		l.Gen++
	}
	return nil
}

// MayResync returns why a volume should not be resynced, given the other side's view. A resync
// needs a primary, and would otherwise stop the only one.
func MayResync(mine, peer *View) error {
	switch {
	case !peer.shares(mine.Link):
		return errors.New("the other side has stopped replication, so there is nothing to resync from")
	case peer.Role == Primary, mine.Role == Primary && peer.State == NeedsResync:
		return nil
	case mine.Role == Primary:
		return ErrOnlyPrimary
	}
	return errors.New("a resync needs a primary, and both sides are replicas; promote the side that has the data " +
		"that you want to keep")
}

// ErrOnlyPrimary refuses the resync of a primary whose other side is a replica.
var ErrOnlyPrimary = errors.New("it is the only primary, so there is nothing to resync")

// MayPromote returns why a replica cannot be promoted without force, given the other side's view.
func MayPromote(mine, peer *View) error {
	switch {
	case mine.Role == Standalone:
		return ErrNoLink
	case mine.Stopped || !peer.shares(mine.Link):
		return errEnded
	case peer.Role == Primary:
		return ErrPeerPrimary
	case peer.Promoting:
		return errContended
	case mine.lastPrimary(peer):
		return errLastPrimary
	case mine.Resync:
		return errResyncing
	case mine.Damaged && !mine.Demoted():
		return errDamaged
	case mine.Salvaged && !mine.Demoted() && mine.names(peer.Current):
		return errSalvaged
	case mine.names(peer.Current), mine.Demoted() && (peer.Current == none || peer.Resync):
		return nil
	case !follows(mine, peer):
		return errDiverged
	case peer.Unreadable && peer.Offered.ID == peer.Current:
		return errFinalUnreadable
	}
	return ErrBehind
}

// promote makes a replica the primary at its current point, or at another snapshot. An unfinished
// transfer is discarded in the same commit (R7).
func (c *Call) promote() error {
	mine, l := c.view(), &c.edit.Link
	if l.Role == Primary || (l.Role == Standalone && l.Stopped) {
		return nil
	}
	at, err := c.promotionTarget(&mine)
	switch {
	case err != nil:
		return err
	case at.Size > c.SizeBytes:
		c.reply.GrowToBytes = at.Size
		return nil
	}
	c.edit.To = at.ID
	c.edit.Restore = at.ID != l.Current || c.has.Copying.Unfinished()
	// A demoted volume's final point may be the only copy of its last writes.
	if s := find(c.has, l.Current); s != nil && s != at && s.Flags&blockmap.Temporary != 0 {
		c.edit.Reflag = &blockmap.Snapshot{Gen: s.Gen, Flags: s.Flags & blockmap.Marked}
	}
	if c.Group == none {
		l.Group.Chosen = none
	}
	l.Group.Complete, l.Group.Joining = l.Group.Chosen, false
	if l.Stopped {
		*l = blockmap.Link{ID: l.ID, Gen: l.Gen + 1, Stopped: true, Keep: l.Keep, PromotedMs: c.NowMs, Group: l.Group}
		return nil
	}
	l.PromotedMs = c.NowMs
	if c.keepAsBase(); !c.Force && c.Peer.Current == l.Current {
		l.SyncedMs = c.NowMs
	}
	l.Role, l.Current, l.Resync, l.Damaged, l.PromotingMs, l.LastMs = Primary, none, false, false, 0, 0
	l.Hints.Previous = none
	l.Gen++
	c.setState(Running)
	return nil
}

// promotionTarget returns the snapshot whose contents the promoted volume will have.
func (c *Call) promotionTarget(mine *View) (*blockmap.Snapshot, error) {
	switch {
	case mine.Role == Standalone:
		return nil, ErrNoLink
	case c.Force:
	case !mine.Promoting:
		return nil, errors.New("the promotion was not announced")
	default:
		if err := MayPromote(mine, c.Peer); err != nil {
			return nil, err
		}
	}
	point := mine.Current
	if c.Group != none {
		point = mine.Chosen
	}
	for i := range c.has.Snapshots {
		if s := &c.has.Snapshots[i]; (c.At == "" && s.ID == point) || s.Name == c.At {
			return s, nil
		}
	}
	if c.At != "" {
		return nil, fmt.Errorf("%w: %q", blockmap.ErrNone, c.At)
	}
	return nil, errNoPoint
}
