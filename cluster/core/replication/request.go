package replication

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"clade/raid/blockmap"
	"clade/raid/blockmap/transfer"
)

// Op says what a Request asks for.
type Op string

// The operations. All but the first five are conditional on Request.Gen; see Command.
const (
	OpView    Op = "view"    // changes nothing
	OpList    Op = "list"    // the same, and lists a member's snapshots
	OpObserve Op = "observe" // acts on the other side's view; see Exchange and Answer
	OpEnd     Op = "end"     // all of Pull has been written, and becomes the current point

	OpUnreadable Op = "unreadable" // Point, the offered one or the base, has lost blocks
	OpVerdict    Op = "verdict"    // a check has found the replica Damaged, or intact

	OpStart    Op = "start"    // the volume joins Link, in Role and with Keep
	OpStop     Op = "stop"     // it leaves Link; no error if it is not in that link
	OpSet      Op = "set"      // Keep is the new retention
	OpSync     Op = "sync"     // the primary takes a point now; see View.Arrived
	OpDemote   Op = "demote"   // the primary becomes a replica, with a final point
	OpResync   Op = "resync"   // the contents are kept as a snapshot, and may then be replaced
	OpAnnounce Op = "announce" // a replica announces its promotion; see Promote
	OpWithdraw Op = "withdraw" // it takes that back
	OpPromote  Op = "promote"  // it becomes the primary

	OpOffer  Op = "offer"  // a primary member offers its point of Set
	OpMark   Op = "mark"   // all replicas of the group have Set
	OpRecord Op = "record" // all of them have been told so
)

// Limits of replication.
const (
	// RetentionMax is the most points that a replica keeps. The other entries of the snapshot table
	// are for operators, and for deleted snapshots that two others still descend from.
	RetentionMax = 1000
	// PollMs is how often the two sides exchange their views.
	PollMs = 2000

	pointGapMs          = 5000   // between the points that a peer can cause (R4)
	announcementMs      = 30_000 // after which a promotion that has not finished is withdrawn
	deletionsMax        = 2      // pending deletions at which new points wait
	reservedEntries     = 8      // of the snapshot table, for discarding, demoting and resyncing
	reservedGenerations = 65536  // left to operators
)

// Retention says how many recovery points a replica keeps besides the current one.
type Retention struct {
	Hourly uint16 `json:"hourly"`
	Daily  uint16 `json:"daily"`
	Weekly uint16 `json:"weekly"`
}

// Check returns why a replica cannot keep that many points.
func (r Retention) Check() error {
	if n := int(r.Hourly) + int(r.Daily) + int(r.Weekly); n > RetentionMax {
		return fmt.Errorf("a replica keeps at most %d recovery points, not %d", RetentionMax, n)
	}
	return nil
}

func (r Retention) schedule() blockmap.Schedule {
	return blockmap.Schedule{Hourly: r.Hourly, Daily: r.Daily, Weekly: r.Weekly}
}

// Request is executed by a volume's owner. It may be repeated, or arrive late.
type Request struct {
	Op   Op     `json:"op"`
	Link ID     `json:"link,omitzero"`
	Gen  uint64 `json:"gen,omitempty"` // View.Gen of the volume when the request was prepared (R8)
	// Nonce is random. It is for the id of a snapshot that observe, sync, demote or resync takes.
	Nonce ID `json:"nonce,omitzero"`

	// Peer is the other side's view, for observe and promote. Nil says that the peer has ended the
	// link, never that it is unreachable.
	Peer         *View `json:"peer,omitempty"`
	IntervalMs   int64 `json:"interval_ms,omitempty"`   // observe: between points
	OverCapacity bool  `json:"over_capacity,omitempty"` // observe: the peer's replicas may not grow (R5)
	Yield        bool  `json:"yield,omitempty"`         // observe: other links need that capacity (R26)
	Pull         *Pull `json:"pull,omitempty"`          // end

	Point   ID   `json:"point,omitzero"`    // unreadable; verdict: the damaged point, if known
	Damaged bool `json:"damaged,omitempty"` // verdict; resync: it may have lost blocks
	// Rehearse makes a view fail as that operation would. It is not a flag of the operation itself,
	// because an owner of an earlier release would ignore the flag.
	Rehearse Op `json:"rehearse,omitempty"`

	Role  Role      `json:"role,omitempty"`  // start
	Keep  Retention `json:"keep,omitzero"`   // start, set
	Force bool      `json:"force,omitempty"` // promote: without asking; demote, resync: despite open hosts
	At    string    `json:"at,omitempty"`    // forced promote: a snapshot's name, instead of the current point

	Group   ID      `json:"group,omitzero"`    // the request is one of those to all of that group's members
	Members uint8   `json:"members,omitempty"` // start
	Added   bool    `json:"added,omitempty"`   // start
	Set     ID      `json:"set,omitzero"`      // list, offer, mark, record, announce
	Like    *Listed `json:"like,omitempty"`    // the first member's snapshot of Set
}

// Check returns what is wrong with the request itself.
func (q *Request) Check() error {
	switch {
	case q == nil || plans[q.Op] == nil || (q.Rehearse != "" && plans[q.Rehearse] == nil):
		return errors.New("unknown replication request")
	case q.Nonce == none && (q.Op == OpObserve || q.Op == OpSync || q.Op == OpDemote || q.Op == OpResync),
		q.Op == OpEnd && q.Pull == nil,
		q.Op == OpStart && (q.Link == none || (q.Role != Primary && q.Role != Replica)):
		return fmt.Errorf("the replication request %q is incomplete", q.Op)
	case q.At != "" && !q.Force:
		return errors.New("promoting another snapshot than the current point requires --force")
	case q.Peer != nil:
		return q.Peer.Check()
	}
	return q.Keep.Check()
}

// Pull tells a replica's side to transfer a point, or the rest of it.
type Pull struct {
	// Stream is the header that the primary's stream has to have, in every field. Without a Base it
	// is a full stream.
	Stream transfer.Header `json:"stream"`
	// Gen is for wire.TransferRequest. The transfer has already begun.
	Gen uint32 `json:"gen"`
	// Over is the snapshot whose contents a full stream replaces; none: the volume is empty. The
	// receiver writes only the blocks that differ from it, and zeroes those that the stream omits.
	Over ID `json:"over,omitzero"`
}

// Reply answers a Request.
type Reply struct {
	View View `json:"view"` // after the request

	Obsolete    bool   `json:"obsolete,omitempty"`      // nothing was done, because Request.Gen has passed
	GrowToBytes uint64 `json:"grow_to_bytes,omitempty"` // observe, promote: the volume has to grow first (R19)
	Pull        *Pull  `json:"pull,omitempty"`          // observe
	Snapshot    string `json:"snapshot,omitempty"`      // resync: the one that keeps the previous contents

	Listed []Listed `json:"listed,omitempty"` // list
}

// Local is what the owner knows of a volume besides its block map.
type Local struct {
	NowMs       int64 // the wall clock
	SizeBytes   uint64
	Rewinds     uint32 // see raid.Volume
	Short       bool   // the volume's pool is nearly full and cannot grow
	Tight       bool   // the same at the threshold of 90 %
	OthersTight bool   // another volume is tight
	Fenced      bool   // hosts have been fenced as for a rollback; see ErrUnfenced
	Open        bool   // a host has the volume open

	// Name returns an unused snapshot name with a prefix and a time.
	Name func(have []blockmap.Snapshot, prefix string, nowMs int64) string
}

// Errors that a Call's owner handles itself, or gives a code.
var (
	// ErrUnfenced says that the request will succeed once Local.Fenced is set.
	ErrUnfenced = errors.New("hosts have to be fenced first")
	ErrNoLink   = errors.New("the volume is not replicated")
	ErrLinked   = errors.New("the volume is already replicated")
)

// Call is a request while an owner executes it. The owner passes Plan to blockmap.Keeper.Edit, and
// the result to Done, until Done returns a reply.
type Call struct {
	Request
	Local

	has   *blockmap.Result // what Plan was last given
	edit  blockmap.Edit    // what it is planning
	reply Reply
	pull  bool // the reply is to have a Pull
	again bool // another commit follows
	voted Vote
	taken ID // a point that this call has taken, and has yet to name
}

var plans = map[Op]func(*Call) error{
	OpView:       func(*Call) error { return nil },
	OpObserve:    (*Call).observe,
	OpEnd:        (*Call).end,
	OpUnreadable: (*Call).unreadable,
	OpVerdict:    (*Call).verdict,
	OpStart:      (*Call).start,
	OpStop:       (*Call).stop,
	OpSet:        (*Call).set,
	OpSync:       (*Call).sync,
	OpDemote:     (*Call).demote,
	OpResync:     (*Call).resync,
	OpAnnounce:   (*Call).announce,
	OpWithdraw:   (*Call).withdraw,
	OpPromote:    (*Call).promote,
	OpList:       (*Call).list,
	OpOffer:      (*Call).offerSet,
	OpMark:       (*Call).mark,
	OpRecord:     (*Call).record,
}

// Plan returns the call's next commit, or nil if it changes nothing.
func (c *Call) Plan(has *blockmap.Result) (*blockmap.Edit, error) {
	c.has, c.edit, c.reply, c.pull, c.again = has, blockmap.Edit{Link: has.Link}, Reply{}, false, false
	c.voted = blocked
	conditional := !slices.Contains([]Op{OpView, OpList, OpObserve, OpEnd, OpUnreadable}, c.Op)
	switch {
	case c.Rehearse != "":
		return nil, c.rehearse()
	case c.noteRewind():
		c.reply.Obsolete = true
	case c.taken != none:
		c.namePoint()
	case conditional && !c.current():
		c.reply.Obsolete = true
	default:
		if err := c.plan(); err != nil {
			return nil, err
		}
	}
	if c.edit == (blockmap.Edit{Link: has.Link}) {
		return nil, nil
	}
	return &c.edit, nil
}

func (c *Call) plan() error {
	if err := c.checkGroup(); err != nil {
		return err
	}
	return plans[c.Op](c)
}

// rehearse plans an operation as if hosts were fenced, and returns why it could not be committed.
func (c *Call) rehearse() error {
	trial := *c
	trial.Op, trial.Fenced = c.Rehearse, true
	// Once a group's first member is closed, the others follow despite their hosts.
	if closes := trial.Op == OpDemote || trial.Op == OpResync; closes && c.Group != none && c.Open && !c.Force {
		return ErrUnfenced
	}
	if err := trial.plan(); err != nil {
		return err
	}
	return trial.edit.Check(c.has)
}

// Done takes the result of the commit that Plan has returned. It returns nil if Plan has to be
// called again.
func (c *Call) Done(has *blockmap.Result) *Reply {
	if c.again {
		c.Gen = has.Link.Gen
		if s := c.edit.Take; s != nil {
			c.taken = s.ID
		}
		return nil
	}
	reply := c.reply
	reply.View = viewOf(has, c.NowMs, c.SizeBytes)
	reply.View.Vote = c.voted
	if c.pull {
		reply.Pull = pullOf(has)
	}
	return &reply
}

// current reports whether the volume has made no transition since the request was prepared (R8).
func (c *Call) current() bool {
	return c.Gen == c.has.Link.Gen
}

// view describes the volume as it was before the planned change.
func (c *Call) view() View { return viewOf(c.has, c.NowMs, c.SizeBytes) }

// snapshot describes a snapshot of the present contents. The generation ends its id, so a request
// that is repeated never gives the same id to other contents.
func (c *Call) snapshot(prefix string, flags uint32) *blockmap.Snapshot {
	s := &blockmap.Snapshot{ID: c.Nonce, Name: c.Name(c.has.Snapshots, prefix, c.NowMs), TimeMs: c.NowMs,
		Size: c.SizeBytes, Flags: flags}
	s.Name = cmp.Or(c.sharedName(), s.Name)
	binary.BigEndian.PutUint32(s.ID[len(s.ID)-4:], c.has.Gen)
	return s
}

// within reports whether less than a duration has passed since a time. A time in the future is
// from before a clock step, and must not make anything wait.
func within(nowMs, sinceMs, durationMs int64) bool {
	return sinceMs <= nowMs && nowMs-sinceMs < durationMs
}

func (c *Call) within(sinceMs, durationMs int64) bool { return within(c.NowMs, sinceMs, durationMs) }

// spaceForPoint reports whether the snapshot table can take another point.
func (c *Call) spaceForPoint() bool {
	switch {
	case c.has.Gen > blockmap.GenerationMax-reservedGenerations:
		c.setState(Exhausted)
	case c.has.Entries > blockmap.SnapshotsMax-reservedEntries:
		c.setState(TableFull)
	default:
		return true
	}
	return false
}

// pointDelayed reports whether a point has to wait for the previous one, or for deletions. Each
// point costs a deletion, and a backlog of them would fill the disks.
func (c *Call) pointDelayed() bool {
	return c.within(c.has.Link.LastMs, pointGapMs) || c.has.Deletions-c.has.Recent >= deletionsMax
}

func (c *Call) setState(s State) { c.edit.Link.State = uint8(s) }

// observe acts on the other side's view. It never changes a role or the retention (R3).
func (c *Call) observe() error {
	mine, peer, l := c.view(), c.Peer, &c.edit.Link
	if !mine.shares(c.Link) {
		return nil
	}
	if mine.Promoting && !c.within(l.PromotingMs, announcementMs) && !grouped(l) {
		return c.withdraw()
	}
	switch {
	case !peer.shares(l.ID):
		c.idle(PeerGone)
	case l.Role == Primary && peer.Role == Primary:
		c.setState(SplitBrain)
	case l.Role == Primary:
		c.offer(peer)
	case follows(&mine, peer):
		c.follow(peer)
	case mine.Demoted() && peer.Role == Replica:
		c.offer(peer)
	case c.current() && forgotPoint(&mine, peer):
		l.WentBack = true
	case peer.source() && !mine.Resync:
		if c.current() { // otherwise a point may have arrived since the view was taken
			c.idle(NeedsResync)
		}
	case mine.lastPrimary(peer):
		c.idle(ResyncWithoutPrimary)
	case peer.State == ResyncWithoutPrimary:
		c.idle(PeerStalled)
	default:
		c.idle(NoPrimary)
	}
	return nil
}
