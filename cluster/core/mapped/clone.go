package mapped

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid/blockmap"
)

// sourcePrefix begins the names of the temporary snapshots from which live volumes are cloned.
const sourcePrefix = "clone-"

var errNoPoint = fmt.Errorf("the replica's first point was %w; wait until it has arrived: clade replication status",
	membership.ErrNotFound)

// cloneCall is a request to clone a volume, executed by the owner of that parent.
type cloneCall struct {
	*snapshotCall
	request uint64 // see membership.Origin
}

func newCloneCall(c *snapshotCall) cloneCall {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d", c.req.From, c.req.ID))
	return cloneCall{c, binary.BigEndian.Uint64(sum[:])}
}

// CheckFirstClone returns why a volume without a block map cannot be cloned, before it gets one.
func CheckFirstClone(s *membership.State, parent *membership.Volume, q *wire.CloneRequest) error {
	return cloneCommand(s, parent, q, &blockmap.Snapshot{Size: parent.SizeBytes()}).Check(s)
}

func cloneCommand(s *membership.State, parent *membership.Volume, q *wire.CloneRequest,
	of *blockmap.Snapshot) *membership.Clone {
	o := membership.Origin{Parent: parent.ID(), Snapshot: of.ID, Name: of.Name, SizeBytes: of.Size,
		State: membership.Linked}
	if q.Flatten {
		o.State = membership.Flattening
	}
	return &membership.Clone{Volume: q.Volume.WithDefaults(parent, of.Size), Origin: o, Epoch: parent.Data.Epoch,
		ID: s.NextVolume}
}

// start finds or takes the snapshot to clone. The list shows only what has committed.
func (c cloneCall) start() {
	c.list(func(r blockmap.Result) {
		if c.answered(r.Snapshots) {
			return
		}
		s := c.named(r.Snapshots)
		if c.q.Called() == "" {
			if r.Link.Role != blockmap.Replica {
				c.live(&r)
				return
			}
			// A replica stands for its current point, also during a transfer.
			i := slices.IndexFunc(r.Snapshots, func(x blockmap.Snapshot) bool { return x.ID == r.Link.Current })
			if i < 0 {
				c.end(nil, errNoPoint)
				return
			}
			s = &r.Snapshots[i]
		}
		if s == nil || !c.m.has(s.ID) { // a deletion may have come after the list
			c.end(nil, blockmap.ErrNone)
			return
		}
		c.check(*s)
	})
}

// answered ends the call if its clone exists, which an earlier owner may have proposed.
func (c cloneCall) answered(have []blockmap.Snapshot) bool {
	for _, v := range c.node.Known.State.Volumes {
		o := v.Origin
		if o == nil || o.Parent != c.v.ID || o.Request != c.request {
			continue
		}
		source := blockmap.Snapshot{ID: o.Snapshot, Name: o.Name, Size: o.SizeBytes} // a flatten may have freed it
		if i := slices.IndexFunc(have, func(s blockmap.Snapshot) bool { return s.ID == o.Snapshot }); i >= 0 {
			source = have[i]
		}
		out := c.reply(source)
		out.Clone = v.ID()
		c.end(out, nil)
		return true
	}
	return false
}

// live clones the present contents through a temporary snapshot, which is freed automatically if no
// clone comes of it. Clones of an unchanged volume share one.
func (c cloneCall) live(have *blockmap.Result) {
	for _, s := range have.Snapshots {
		if s.Flags&blockmap.Temporary != 0 && strings.HasPrefix(s.Name, sourcePrefix) && s.Same &&
			s.Size == c.v.Conf.SizeBytes() && !have.Copying.Unfinished() && c.m.has(s.ID) {
			c.check(s)
			return
		}
	}
	// Each attempt has an id of its own, so that no id ever stands for two different contents.
	name := freeName(have.Snapshots, sourcePrefix, c.node.nowMs())
	s := c.v.newSnapshot(name, c.req.From, c.request^uint64(c.node.now))
	s.Flags = blockmap.Temporary
	if c.command(&s) == nil {
		return
	}
	c.m.pins.sources = append(c.m.pins.sources, cloneSource{s.ID, c.snapshotCall})
	c.m.pins.update()
	c.token = c.m.Ask(func(k *blockmap.Keeper, token uint64) { k.Create(token, s) }, func(r blockmap.Result) {
		switch {
		case errors.Is(r.Err, blockmap.ErrExists): // another call has just taken one
			c.end(nil, blockmap.ErrBusy)
		case r.Err != nil:
			c.end(nil, r.Err)
		default:
			c.check(r.Snapshots[0])
		}
	})
}

// command returns the command that clones a snapshot. If it would be refused, the call ends and the
// result is nil.
func (c cloneCall) command(s *blockmap.Snapshot) *membership.Clone {
	state := c.node.Known.State
	command := cloneCommand(state, c.v.Conf, c.q.Clone, s)
	command.Origin.Request, command.Epoch, command.ID = c.request, c.v.Epoch, c.node.Known.NextVolume
	if err := cmp.Or(state.CheckSnapshotSize(command), command.Check(state)); err != nil {
		c.end(nil, cloneError{err})
		return nil
	}
	return command
}

// cloneError marks an error that concerns the new volume, so it is not prefixed with the parent.
type cloneError struct{ error }

func (e cloneError) Unwrap() error { return e.error }

// check proposes the clone of a committed snapshot, unless its flatten cannot fit.
func (c cloneCall) check(s blockmap.Snapshot) {
	checkFlatClone(c, &s, func() {
		if c.m.has(s.ID) {
			c.propose(s)
		} else { // it was deleted during the check
			c.start()
		}
	})
}

// propose proposes the clone until it exists. The snapshot has committed and is not deleted.
func (c cloneCall) propose(s blockmap.Snapshot) {
	command := c.command(&s)
	if command == nil {
		return
	}
	c.m.pins.propose(c.snapshotCall, s.ID, command, func() {
		switch {
		case c.answered([]blockmap.Snapshot{s}):
		case c.m.has(s.ID):
			c.propose(s)
		default:
			c.start()
		}
	})
}
