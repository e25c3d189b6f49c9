package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/blockmap/transfer"
)

// copier keeps a backup and a replica of a volume with a block map. It updates both before a
// lossyCut, in its lost seconds, and afterwards, when they must equal the volume. The backup is an
// image in memory. The replica is another volume of the cluster, so the cut hits either side of the
// link, or both. The copier only carries requests and blocks, like the shells that it stands for.
type copier struct {
	*overwriter
	replica raid.VolumeID
	image   []byte   // the backup
	base    [16]byte // the snapshot that it equals; zeros: none
	number  byte     // of the last backup

	untilNs int64 // it abandons its work then

	pulled  []replication.ID // the points that the replica has begun to receive, in order
	rewinds uint32           // of the primary, before the cut
}

var errAbandoned = errors.New("no answer in time")

// copyPatienceNs is how long a backup or a recovery point may take.
const copyPatienceNs = 30 * second

// startCopies makes the first copies of one volume. The grouper would not expect their snapshots.
func (c *lossyCut) startCopies() {
	w := c.w
	i := slices.IndexFunc(c.volumes, func(o *overwriter) bool { return o.mapped })
	if i < 0 || w.shape.features.has(featGroup) {
		return
	}
	x := &copier{overwriter: c.volumes[i], untilNs: forever, image: make([]byte, len(c.volumes[i].before))}
	link, v, create := replication.ID{1}, x.volume(), w.volumeOf(x.s.vol)
	create.Slot, create.Name = membership.Slot(len(w.history.slots)), "replica"
	create.SizeBytes, create.Thin, create.Nobody, create.Hosts = v.SizeBytes(), true, true, nil
	create.CopyOf = membership.UUID(link)
	w.history.slots = append(w.history.slots, nil)
	x.replica = w.operate("create", create).Volume
	w.awaitHealth()
	for _, side := range []struct {
		vol  raid.VolumeID
		role blockmap.Role
	}{{v.ID(), replication.Primary}, {x.replica, replication.Replica}} {
		start := replication.Request{Op: replication.OpStart, Link: link, Role: side.role}
		if _, err := replication.Command(x.owner(side.vol), start); err != nil {
			w.fail("replication does not start: %v", err)
		}
	}
	c.copiers = append(c.copiers, x)
	c.checkCopies()
}

// copyUntil updates the copies at some time of the lost seconds, as far as it gets.
func (c *lossyCut) copyUntil(cutNs int64) {
	for _, x := range c.copiers {
		c.w.sleep(c.rnd.Int64N(c.windowNs))
		x.untilNs = cutNs
		if x.backUp() == nil {
			c.w.count.hit("backup in the lost seconds")
		}
		if _, err := x.replicate(); err == nil {
			c.w.count.hit("recovery point in the lost seconds")
		}
		x.untilNs, x.rewinds = forever, x.volume().Data.Rewinds
	}
}

// checkCopies demands that the next backup and the next recovery point equal the volume. If that
// has lost blocks, they fail.
func (c *lossyCut) checkCopies() {
	for _, x := range c.copiers {
		want := x.blocks()
		x.untilNs = c.w.sched.nowNs + copyPatienceNs
		err := x.backUp()
		x.compare("backup", want, x.image, err)
		if found := c.w.surveyOf(c.w.newestState().Volume(x.replica)); found != nil && found.tableLost {
			continue // the link was in its head
		}
		point, err := x.replicate()
		image := make([]byte, len(x.image))
		if err == nil {
			err = x.read(x.replica, transfer.Header{ID: point, Size: uint64(len(image))}, image, nil)
		}
		x.compare("replica", want, image, err)
	}
}

func (x *copier) compare(what string, want [][]byte, image []byte, err error) {
	v := x.volume()
	damaged := slices.ContainsFunc(want, func(b []byte) bool { return b == nil })
	if found := x.survey(); err != nil && (damaged || (found != nil && found.tableLost)) {
		return
	} else if err != nil {
		x.w.fail("slot %d: its %s fails: %v", v.Slot, what, err)
	}
	for i, data := range want {
		if !bytes.Equal(data, image[i*raid.BlockBytes:][:raid.BlockBytes]) {
			x.w.fail("slot %d: its %s differs in block %d; readable: %t", v.Slot, what, i, data != nil)
		}
	}
	if v.Data.Salvages > 0 {
		x.w.count.hit(what + " equals a salvaged volume")
	}
	if what == "replica" && x.w.newestState().Volume(x.replica).Data.Salvages > 0 {
		x.w.count.hit("salvaged replica equals its primary")
	}
}

// backUp takes a snapshot, and adds its changes to the image. If the owner does not accept the
// base, it reads all of the snapshot.
func (x *copier) backUp() error {
	x.number++
	vol := x.volume().ID()
	reply, err := x.call(vol, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: fmt.Sprint("backup ", x.number)})
	if err != nil {
		return err
	}
	h := transfer.Header{ID: reply.Snapshots[0].RawID(), Base: x.base, Size: uint64(len(x.before))}
	image := slices.Clone(x.image)
	if err = x.read(vol, h, image, nil); refusal.CodeOf(err) == refusal.NotFound {
		h.Base, image = [16]byte{}, make([]byte, h.Size)
		err = x.read(vol, h, image, nil)
	}
	if err == nil {
		copy(x.image, image)
		x.base = h.ID
	}
	return err
}

// read puts the changes of a stream into an image, and passes each piece to also, unless nil.
func (x *copier) read(vol raid.VolumeID, h transfer.Header, image []byte, also func(wire.Span) error) error {
	for h.From < h.Size {
		changes, err := x.step(vol, wire.TransferRequest{Step: wire.StepChanges, Stream: h})
		if err != nil {
			return err
		}
		for s := range pieces(changes.Spans) {
			got, err := x.step(vol, wire.TransferRequest{Step: wire.StepRead, Stream: h, Spans: []wire.Span{s}})
			if err != nil {
				return err
			}
			clear(image[s.Offset:][:s.Bytes])
			copy(image[s.Offset:], got.Data)
			if also != nil {
				if err := also(s); err != nil {
					return err
				}
			}
		}
		h.From = changes.Next
	}
	return nil
}

// pieces yields spans in parts that fit into a step.
func pieces(spans []wire.Span) func(func(wire.Span) bool) {
	return func(yield func(wire.Span) bool) {
		for _, s := range spans {
			for end := s.Offset + s.Bytes; s.Offset < end; s.Offset += wire.PieceBytesMax {
				if !yield(wire.Span{Offset: s.Offset, Bytes: min(end-s.Offset, wire.PieceBytesMax)}) {
					return
				}
			}
		}
	}
}

// replicate polls until the primary says that the replica is up to date, and returns its point.
func (x *copier) replicate() ([16]byte, error) {
	beganMs := x.w.setWallClocks()
	side := func(vol raid.VolumeID) replication.Side {
		return replication.Side{Owner: x.owner(vol), Admit: func(*replication.View) bool { return true },
			Observation: replication.Request{Link: replication.ID{1}, IntervalMs: 1, Nonce: x.nonce()}}
	}
	for states := "none"; ; x.w.runUntil(min(x.w.sched.nowNs+10*ms, x.untilNs), nil) {
		var primary replication.View
		askedMs := x.w.setWallClocks()
		reply, err := replication.Exchange(side(x.replica), func(mine replication.View) (*replication.View, error) {
			var err error
			primary, err = replication.Answer(side(x.volume().ID()), &mine)
			return &primary, err
		})
		if err == nil && reply.Pull != nil {
			err = x.pull(reply.Pull)
		}
		if err == nil && reply.View.State == replication.NeedsResync && x.lostPointUnnoticed(&primary, &reply.View) {
			_, err = replication.Command(x.owner(x.replica),
				replication.Request{Op: replication.OpResync, Nonce: x.nonce()})
		}
		if errors.Is(err, errAbandoned) {
			return [16]byte{}, fmt.Errorf("%w; the last states: %s", err, states)
		}
		states = fmt.Sprintf("%d on the primary, %d on the replica", primary.State, reply.View.State)
		current := reply.View.Current
		synced := primary.LagMs >= 0 && askedMs-primary.LagMs > beganMs
		if err != nil || (reply.Pull == nil && current == primary.Base.ID && synced) {
			return current, err
		}
	}
}

// lostPointUnnoticed reports whether the primary has lost a point that the replica has, although no
// operator has accepted a loss. Only an operator may then discard that point.
func (x *copier) lostPointUnnoticed(primary, replica *replication.View) bool {
	wentBack := slices.Index(x.pulled, primary.Base.ID) < slices.Index(x.pulled, replica.Current)
	return wentBack && x.volume().Data.Rewinds == x.rewinds
}

func (x *copier) nonce() (id replication.ID) {
	for i := range id {
		id[i] = byte(x.rnd.Uint32())
	}
	return id
}

// pull transfers a point. A full stream replaces all that the replica holds.
func (x *copier) pull(p *replication.Pull) error {
	image := make([]byte, p.Stream.Size)
	x.pulled = append(x.pulled, p.Stream.ID)
	write := func(s wire.Span) error {
		_, err := x.step(x.replica, wire.TransferRequest{Step: wire.StepWrite, Stream: p.Stream, Gen: p.Gen,
			Spans: []wire.Span{s}, Data: bytes.Clone(image[s.Offset:][:s.Bytes])})
		return err
	}
	if p.Over != (replication.ID{}) {
		for s := range pieces([]wire.Span{{Bytes: p.Stream.Size}}) {
			if err := write(s); err != nil {
				return err
			}
		}
	}
	err := x.read(x.volume().ID(), p.Stream, image, write)
	if refusal.CodeOf(err) == refusal.Damaged { // the primary then replaces the point
		q := replication.Request{Op: replication.OpUnreadable, Link: replication.ID{1}, Point: p.Stream.ID}
		_, err = x.owner(x.volume().ID())(q)
		return err
	}
	if err != nil {
		return err
	}
	_, err = x.owner(x.replica)(replication.Request{Op: replication.OpEnd, Link: replication.ID{1}, Pull: p})
	return err
}

func (x *copier) list(vol raid.VolumeID) {
	x.untilNs = x.w.sched.nowNs + copyPatienceNs
	_, _ = x.call(vol, wire.SnapshotRequest{Op: wire.SnapshotList}) // its table may be lost
}

func (x *copier) owner(vol raid.VolumeID) replication.Owner {
	return func(q replication.Request) (replication.Reply, error) {
		reply, err := x.call(vol, wire.SnapshotRequest{Op: wire.SnapshotReplicate, Replication: &q})
		if err != nil {
			return replication.Reply{}, err
		}
		return *reply.Replication, nil
	}
}

func (x *copier) step(vol raid.VolumeID, q wire.TransferRequest) (*wire.TransferReply, error) {
	for ; ; x.w.runUntil(min(x.w.sched.nowNs+10*ms, x.untilNs), nil) {
		reply, err := x.call(vol, wire.SnapshotRequest{Op: wire.SnapshotTransfer, Transfer: &q})
		if err != nil {
			return nil, err
		}
		if !reply.Transfer.Again {
			return reply.Transfer, nil
		}
	}
}

// call has the owner of a volume execute a request.
func (x *copier) call(vol raid.VolumeID, q wire.SnapshotRequest) (*wire.SnapshotReply, error) {
	var reply *wire.AdminReply
	if x.w.sched.nowNs < x.untilNs {
		x.w.setWallClocks()
		x.w.hosts[0].proc.ask(wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: &q},
			func(r wire.AdminReply) { reply = &r })
	}
	switch {
	case !x.w.runUntil(min(x.w.sched.nowNs+copyPatienceNs, x.untilNs), func() bool { return reply != nil }):
		return nil, errAbandoned
	case reply.Err != "":
		return nil, refusal.WithCode(reply.Code, errors.New(reply.Err))
	}
	return reply.Snapshots, nil
}
