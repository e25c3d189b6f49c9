package mapped

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/clustertime"
	"clade/raid/owner"
	"clade/raid/raidtest"
)

const (
	dayMs       = 24 * 3600_000
	hourNs      = 3600 * second
	turnNs      = 10 * ms
	volumeMiB   = 4 // a thin volume of this size starts with a pool of 3 MiB
	volumeBytes = volumeMiB << 20
	mondayMs    = 20_003 * dayMs // when the rig's clock starts
)

// rig is one node with real owners and block maps, over disks in memory. It plays Raft, the
// metadata backups, the hosts and the operator. Pools grow only when a test says so.
type rig struct {
	*statetest.Cluster
	t       *testing.T
	node    *Node
	lease   lease.Lease
	nowNs   int64
	volumes []*served
	lastID  uint64 // of requests and tokens

	raftDown, backupsLag, leaseLost bool

	proposed []membership.Body
	answers  map[uint64]wire.AdminReply
	reports  []Reported
	fetches  []FetchOut
	copies   int      // turns that have asked for metadata backups
	events   []string // notices, and what reclaiming has logged
}

func newRig(t *testing.T) *rig {
	r := &rig{Cluster: statetest.New(t, membership.MaxFeatureLevel, 1, 1), t: t, nowNs: second,
		answers: map[uint64]wire.AdminReply{}}
	r.lease = lease.New(r.nowNs, lease.VoterOptions{Node: 1}, nil, 0)
	r.lease.Booted(&membership.Result{Term: r.State.Node(1).Term})
	r.lease.TermStored(0, r.State.Voters)
	r.node = NewNode(Config{ID: 1, Known: &Known{Clock: clustertime.Clock{NowMs: mondayMs}}, Wants: &Wants{},
		Lease: &r.lease.Record, Backups: r, Scheduler: &owner.Scheduler{}, MovedBlocks: new(uint64)})
	r.follow()
	return r
}

// newVolume returns a thin volume in a new rig.
func newVolume(t *testing.T) *served { return newRig(t).create(true) }

func (r *rig) Know(uint64, int) bool { return !r.backupsLag }

func (r *rig) Await(int64, uint64, int) func(int64) bool {
	return func(int64) bool { return !r.backupsLag }
}

func (r *rig) log(text string) { r.events = append(r.events, text) }

func (r *rig) logged(text string) bool { return strings.Contains(strings.Join(r.events, "\n"), text) }

func (r *rig) nextID() uint64 {
	r.lastID++
	return r.lastID
}

// commit applies a command that must take effect.
func (r *rig) commit(command membership.Body) membership.Result {
	r.t.Helper()
	result := r.Must(1, command)
	r.follow()
	return result
}

// follow passes the applied state to the volumes.
func (r *rig) follow() {
	k := r.node.Known
	k.State, k.Applied, k.NextVolume, k.Addresses = r.State, r.State.Applied, r.State.NextVolume, r.State.Addresses()
	for _, v := range r.volumes {
		was := v.Conf
		if v.Conf = r.State.Volume(v.ID); v.Conf != was && v.Owner != nil {
			v.Owner.SetVolume(r.nowNs, v.Conf.Data)
			v.FollowFamily(was)
			if v.Map != nil {
				v.Map.UpdatePins()
			}
		}
	}
	r.node.Groups.Follow()
}

func (r *rig) turn() {
	r.nowNs += turnNs
	if !r.leaseLost {
		beat := r.lease.Beat(r.nowNs)
		r.lease.Ack(r.nowNs, lease.HeartbeatAck{From: 1, Node: 1, Term: beat.Term, ID: beat.ID,
			PromiseNs: lease.DefaultPromiseNs, ClockNs: r.nowNs})
	}
	r.node.Tick(r.nowNs)
	for _, v := range r.volumes {
		v.turn()
	}
	w := r.node.Wants
	for _, a := range w.Ended {
		r.answers[a.Request.ID] = a.Reply
	}
	for _, n := range w.Notices {
		r.log(n.Text)
	}
	commands := w.Commands
	r.proposed = append(r.proposed, commands...)
	r.reports = append(r.reports, w.Reports...)
	r.fetches = append(r.fetches, w.Fetches...)
	if w.Copies {
		r.copies++
	}
	w.Done()
	if !r.raftDown {
		for _, c := range commands {
			r.Apply(1, c)
			r.follow()
		}
	}
}

func (r *rig) run(forNs int64) {
	for end := r.nowNs + forNs; r.nowNs < end; {
		r.turn()
	}
}

// skip lets time pass without turns, and then runs for a second.
func (r *rig) skip(ns int64) {
	r.nowNs += ns
	r.run(second)
}

// proposals returns the commands of a type that were proposed.
func proposals[T membership.Body](r *rig) (list []T) {
	for _, command := range r.proposed {
		if c, ok := command.(T); ok {
			list = append(list, c)
		}
	}
	return list
}

// served is a volume of the rig, and its Frontend.
type served struct {
	Volume
	*rig
	disk    *raidtest.Disk
	waiting []raid.DiskRequest
	done    map[uint64]raid.Completion

	unreadable    []byte // the disk cannot read the blocks that begin with these bytes; nil: none
	announcements int
	queueBytes    int // for the next owner; 0: the default

	hosts                          []string // that have it open over AoE
	opening, handingOff, diskStuck bool
}

func (v *served) Wake()              {}
func (v *served) NoteUse()           {}
func (v *served) Announce()          { v.announcements++ }
func (v *served) Opened() bool       { return !v.opening }
func (v *served) HandingOff() bool   { return v.handingOff }
func (v *served) AoEHosts() []string { return slices.Clone(v.hosts) }

func (v *served) Occupant(slot membership.Slot) string {
	if slot == v.Conf.Slot {
		return v.Conf.Name
	}
	return ""
}

func (v *served) Finish(c raid.Completion) {
	c.Data = [][]byte{slices.Concat(c.Data...)}
	v.done[c.Token] = c
}

func (r *rig) create(thin bool) *served {
	create := statetest.Create(membership.Slot(r.State.NextVolume), 1, 0, volumeMiB)
	create.Thin = thin
	return r.serve(r.commit(create).Volume)
}

func (r *rig) serve(id raid.VolumeID) *served {
	v := &served{rig: r, disk: raidtest.New(1), done: map[uint64]raid.Completion{}}
	v.Volume = r.node.NewVolume(r.State.Volume(id), v)
	r.volumes = append(r.volumes, v)
	v.restart()
	return v
}

// restart discards the owner and its map, and begins the next epoch.
func (v *served) restart() {
	v.t.Helper()
	v.Stop()
	v.waiting = nil
	epoch := v.Conf.Data.Epoch
	if v.Conf.Data.Owner != 0 {
		v.commit(&membership.VolumeCommand{
			VolumeCommand: raid.VolumeCommand{Kind: raid.CmdRelease, Vol: v.ID, Epoch: epoch}})
	}
	if v.Conf.Data.Epoch == epoch { // otherwise the release has handed it over, to resize the pool
		v.commit(&membership.Takeover{Vol: v.ID, Epoch: epoch, Next: epoch + 1, Node: 1, Term: v.lease.Term()})
	}
	v.Start(owner.New(owner.Config{Node: 1, Scheduler: v.rig.node.Scheduler, QueueBytesMax: v.queueBytes},
		v.Conf.Data, v.nowNs))
	v.Owner.Connected(v.nowNs, 1, true)
	v.run(10 * turnNs)
	if !v.Serving() {
		v.t.Fatalf("the takeover has not ended: %v", v.Owner.State())
	}
}

// growPool adds a part to the pool.
func (v *served) growPool(mib uint64) {
	v.t.Helper()
	v.commit(&membership.GrowPool{Vol: v.ID, Ver: v.Conf.Data.Ver, MiB: mib, Works: raid.DiskSet{1}})
	v.commit(&membership.Grown{Vol: v.ID, Gen: v.Conf.Growth.Gen, Disk: 1, UUID: v.State.Disk(1).UUID})
	v.restart()
}

// turn runs the map, the owner and the disk until they have nothing to tell each other.
func (v *served) turn() {
	if v.Owner == nil {
		return
	}
	v.Owner.Tick(v.nowNs)
	if v.Map != nil {
		v.Maintain()
	}
	for busy := true; busy; {
		v.Pump()
		fx := v.Owner.Turn()
		for _, c := range fx.Proposals {
			v.rig.node.Wants.Commands = append(v.rig.node.Wants.Commands, &membership.VolumeCommand{VolumeCommand: c})
		}
		for _, c := range fx.Done {
			v.Completed(c)
		}
		v.waiting = append(v.waiting, fx.Requests...)
		busy = len(fx.Done)+len(fx.Requests) > 0
		for !v.diskStuck && len(v.waiting) > 0 {
			if reply := v.disk.Handle(v.waiting[0]); reply != nil {
				v.dropUnreadable(reply.Blocks)
				v.Owner.Reply(v.nowNs, reply)
			}
			v.waiting, busy = v.waiting[1:], true
		}
	}
}

func (v *served) dropUnreadable(blocks [][]byte) {
	for i, b := range blocks {
		if v.unreadable != nil && bytes.HasPrefix(b, v.unreadable) {
			blocks[i] = nil
		}
	}
}

// lose makes the blocks unreadable that were filled with a value. The restart empties the caches.
func (v *served) lose(value byte) {
	v.unreadable = bytes.Repeat([]byte{value}, raid.BlockBytes)
	v.restart()
}

// loseMap makes the head of the block map unreadable.
func (v *served) loseMap() {
	v.unreadable = []byte("CLADEMAP")
	v.restart()
}

// startWrite fills blocks with a value, and returns the write's token.
func (v *served) startWrite(block, blocks int, value byte) uint64 {
	data := bytes.Repeat([]byte{value}, blocks*raid.BlockBytes)
	io := &raid.IO{Token: v.nextID(), Offset: uint64(block) * raid.BlockBytes, Bytes: len(data), Data: data}
	v.Write(io, false)
	return io.Token
}

// await returns how a read or write has ended, or the zero value if it still waits.
func (v *served) await(token uint64) raid.Completion {
	for i := 0; i < 10 && v.done[token].Kind == 0; i++ {
		v.rig.turn()
	}
	return v.done[token]
}

// write fills blocks with a value, in pieces that hosts could send.
func (v *served) write(block, blocks int, value byte) {
	v.t.Helper()
	for end := block + blocks; block < end; block += 32 {
		if kind := v.await(v.startWrite(block, min(32, end-block), value)).Kind; kind != raid.DoneWrite {
			v.t.Fatalf("the write of block %d ends with %d", block, kind)
		}
	}
}

// fill writes from a block on until the pool is full and cannot grow.
func (v *served) fill(block int, value byte) {
	for _, blocks := range []int{32, 1} {
		for v.await(v.startWrite(block, blocks, value)).Kind == raid.DoneWrite {
			block += blocks
		}
	}
	v.Map.Cramped(true)
	v.run(lookNs)
}

func (v *served) read(block int) raid.Completion {
	io := &raid.IO{Token: v.nextID(), Offset: uint64(block) * raid.BlockBytes, Bytes: raid.BlockBytes}
	v.Read(io)
	return v.await(io.Token)
}

func (v *served) expectBlock(block int, want byte) {
	v.t.Helper()
	if c := v.read(block); c.Kind != raid.DoneRead {
		v.t.Errorf("the read of block %d ends with %d", block, c.Kind)
	} else if c.Data[0][0] != want {
		v.t.Errorf("block %d holds %d, want %d", block, c.Data[0][0], want)
	}
}

type request = wire.SnapshotRequest

var errNoAnswer = errors.New("no answer")

// send repeats an operator's request as a node does, for a second at most.
func (v *served) send(q wire.AdminRequest) (*wire.SnapshotReply, error) {
	delete(v.answers, q.ID)
	for range second / turnNs {
		v.Snapshot(q)
		v.rig.turn()
		if reply, ok := v.answers[q.ID]; ok {
			return reply.Snapshots, reply.Failure()
		}
	}
	return nil, errNoAnswer
}

func (v *served) ask(q request) (*wire.SnapshotReply, error) {
	return v.send(wire.AdminRequest{ID: v.nextID(), Snapshot: &q})
}

func (v *served) dryRun(q request) (*wire.SnapshotReply, error) {
	return v.send(wire.AdminRequest{ID: v.nextID(), Snapshot: &q, DryRun: true})
}

func (v *served) must(q request) *wire.SnapshotReply {
	v.t.Helper()
	reply, err := v.ask(q)
	if err != nil {
		v.t.Fatalf("%s: %v", q.Op, err)
	}
	return reply
}

func (v *served) snapshot(name string) wire.Snapshot {
	v.t.Helper()
	return v.must(request{Op: wire.SnapshotCreate, Name: name}).Snapshots[0]
}

// job runs a job of the map that must succeed, to set up what no operator's request can.
func (v *served) job(start func(k *blockmap.Keeper, token uint64)) (result blockmap.Result) {
	v.t.Helper()
	result.Err = errNoAnswer
	v.Map.Ask(start, func(r blockmap.Result) { result = r })
	v.rig.turn()
	if result.Err != nil {
		v.t.Fatal(result.Err)
	}
	v.Map.reportSoon()
	return result
}

// take takes a snapshot with flags.
func (v *served) take(name string, flags uint32) blockmap.Snapshot {
	v.t.Helper()
	s := v.newSnapshot(name, 1, v.nextID())
	s.Flags = flags
	return v.job(func(k *blockmap.Keeper, token uint64) { k.Create(token, s) }).Snapshots[0]
}

// setLink commits the volume's state in replication.
func (v *served) setLink(link blockmap.Link) {
	v.t.Helper()
	v.job(func(k *blockmap.Keeper, token uint64) {
		k.Edit(token, func(*blockmap.Result) (*blockmap.Edit, error) { return &blockmap.Edit{Link: link}, nil })
	})
}

// stored returns the snapshots in the map, including those that operators do not see.
func (v *served) stored() []blockmap.Snapshot {
	have, _ := v.Map.Blocks.Snapshots.Have()
	return have.Snapshots
}

// expectSnapshots compares the names of the stored snapshots, separated by spaces.
func (v *served) expectSnapshots(want string) {
	v.t.Helper()
	var names []string
	for _, s := range v.stored() {
		names = append(names, s.Name)
	}
	if got := strings.Join(names, " "); got != want {
		v.t.Errorf("the snapshots are %q, want %q", got, want)
	}
}

// expectError fails unless err contains a text, or is nil if the text is empty.
func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}
