// Package mapped runs the block maps of the volumes that a node owns: thin provisioning, snapshots,
// clones, group snapshots and transfers. It sits between package front, which serves hosts, and
// package owner, which stores blocks, and it knows no host protocol. It is pure: the time and Known
// come in, and Wants come out.
//
// Start with volume.go, which takes reads and writes, and map.go, which connects a blockmap.Map to
// the owner. snapshots.go executes operators' requests, and upkeep.go does the background work.
package mapped

import (
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/clustertime"
	"clade/raid/owner"
)

const (
	ms     = int64(1_000_000)
	second = 1000 * ms
)

// Config connects the mapped volumes to their node.
type Config struct {
	ID      raid.NodeID
	Cluster membership.UUID

	Known     *Known // only read here
	Wants     *Wants // only added to here
	Lease     *lease.Record
	Backups   Backups
	Scheduler *owner.Scheduler           // throttles all background work
	Lend      func(bytes int) *raid.Loan // pooled memory for replies to other nodes; nil: allocate it

	// DurableNs is how long drives that ignore flushes may still lose a committed write. Deleting
	// snapshots, moving blocks and flattening wait for that time before they rely on a write.
	DurableNs int64

	MovedBlocks *uint64 // counts the blocks that sweeps have moved
}

// Known is what the volumes have to know about the cluster. The node keeps it up to date.
type Known struct {
	Addresses  membership.Addresses
	Clock      clustertime.Clock // the cluster's time
	ClockNs    int64             // when Clock was read
	Applied    uint64            // Raft index up to which the volumes are up to date
	NextVolume raid.VolumeID     // see membership.State
	State      *membership.State // as applied; read only
}

// clockAt returns the cluster's time at a time of the node.
func (k *Known) clockAt(nowNs int64) clustertime.Clock {
	if k.Clock.NowMs == 0 {
		return k.Clock
	}
	return k.Clock.At(k.Clock.NowMs + (nowNs-k.ClockNs)/ms)
}

// Wants are the volumes' requests to the node.
type Wants struct {
	Commands []membership.Body // to be proposed; the volumes' state shows their outcome
	Fetches  []FetchOut
	Ended    []Answer
	Notices  []Notice
	Reports  []Reported
	Copies   bool // metadata backups should be written immediately
}

// Any reports whether there are requests.
func (w *Wants) Any() bool {
	return len(w.Commands)+len(w.Fetches)+len(w.Ended)+len(w.Notices)+len(w.Reports) > 0 || w.Copies
}

// Done forgets the requests.
func (w *Wants) Done() {
	clear(w.Fetches)
	clear(w.Ended)
	*w = Wants{Fetches: w.Fetches[:0], Ended: w.Ended[:0]}
}

// Answer is the answer to an operator's request.
type Answer struct {
	Request *wire.AdminRequest
	Reply   wire.AdminReply
}

// Notice reports a snapshot that a retention rule has deleted, or a failure in the background.
type Notice struct {
	Volume *membership.Volume
	Text   string
	Failed bool
}

// Backups tells how far the backups of the cluster metadata reach.
type Backups interface {
	// Know reports whether the state up to a Raft index is backed up on fail+1 disks.
	Know(index uint64, fail int) bool
	// Await begins a wait for such backups, which has a time limit.
	Await(nowNs int64, index uint64, fail int) (over func(nowNs int64) bool)
}

// Node is what the mapped volumes of one node share.
type Node struct {
	Config

	Groups Groups

	shrinks, defragments sweepQueue // separate, because other volumes may be waiting for space

	now    int64
	maps   map[raid.VolumeID]*Map // of the volumes that are owned here; only for lookups
	clones cloneIndex

	origins originCache
}

// NewNode returns a Node without volumes.
func NewNode(cfg Config) *Node {
	n := &Node{Config: cfg, maps: map[raid.VolumeID]*Map{}}
	n.Groups.node = n
	n.origins.blocks, n.origins.flights = map[originBlock]*cachedReply{}, map[originRange]*flight{}
	n.origins.rejected = map[originBlock]bool{}
	n.shrinks.job, n.defragments.job = owner.ReclaimJob, owner.DefragmentJob
	return n
}

// Tick sets the time for all that follows.
func (n *Node) Tick(nowNs int64) { n.now = nowNs }

// nowMs returns the current time in ms since 1970; 0: it is not known yet.
func (n *Node) nowMs() int64 { return n.clock().NowMs }

func (n *Node) clock() clustertime.Clock { return n.Known.clockAt(n.now) }

// NewVolume returns a volume that is not owned here yet. It must not be copied after its Start.
func (n *Node) NewVolume(conf *membership.Volume, front Frontend) Volume {
	return Volume{ID: conf.ID(), Conf: conf, node: n, front: front}
}

// MapOf returns the map of a volume that is owned here, or nil.
func (n *Node) MapOf(id raid.VolumeID) *Map { return n.maps[id] }
