// Package targettest surrounds NVMe targets with an ideal cluster, for tests: one thin volume in
// memory, which only the owner of the current epoch can use.
package targettest

import (
	"bytes"
	"iter"
	"slices"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/raid"
)

var clusterID = [16]byte{0xC1, 0xAD, 0xE0}

// Cluster is the replicated state and the disks. Call Publish after changing it.
type Cluster struct {
	NowNs   int64
	Nodes   []*Node
	Volume  target.Volume
	Data    []byte
	Owner   int
	Epoch   raid.Epoch
	OnWrite func(target.Request) // sees each write that takes effect
}

// New returns a cluster whose first node owns the volume.
func New(nodes, volumeBytes int, attachments ...target.Attachment) *Cluster {
	c := &Cluster{
		Volume:  target.Volume{ID: 1, Serial: "test", Thin: true, Attachments: attachments},
		Data:    make([]byte, volumeBytes),
		Epoch:   1,
		OnWrite: func(target.Request) {},
	}
	for i := range nodes {
		cfg := target.Config{Cluster: clusterID, Seed: [32]byte{1, byte(i)},
			FirstController: uint16(i * target.ControllerIDs), DiscoveryPort: 8009}
		n := &Node{cluster: c}
		n.Target = target.New(cfg, n)
		n.SetLease(0, true)
		c.Nodes = append(c.Nodes, n)
	}
	c.Publish()
	return c
}

// NQN returns the name of an attachment's subsystem.
func (c *Cluster) NQN(a target.Attachment) string { return target.NQN(clusterID, &c.Volume, &a) }

// Publish tells the state to all nodes that do not lag.
func (c *Cluster) Publish() {
	c.Volume.Bytes = uint64(len(c.Data))
	for _, n := range c.Nodes {
		if !n.Lagging {
			n.follow()
		}
	}
}

// Move begins a new epoch.
func (c *Cluster) Move(owner int) {
	c.Owner = owner
	c.Epoch++
	c.Publish()
}

// Grow extends the volume.
func (c *Cluster) Grow(moreBytes int) {
	c.Data = append(c.Data, make([]byte, moreBytes)...)
	c.Publish()
}

func (c *Cluster) execute(r target.Request) hostio.Result {
	result := hostio.Result{Handle: r.Handle, Status: hostio.Done}
	switch end := r.Offset + uint64(r.Bytes); {
	case r.Epoch != c.Epoch:
		result.Status = hostio.Dropped
	case end > uint64(len(c.Data)):
		result.Status = hostio.Invalid
	case r.Op == target.OpRead:
		result.Data = bytes.Clone(c.Data[r.Offset:end])
	case r.Op == target.OpFind:
		result.Found = c.find(r.Offset)
	case r.Op == target.OpWrite:
		clear(c.Data[r.Offset:end])
		copy(c.Data[r.Offset:end], r.Data)
		c.OnWrite(r)
	}
	return result
}

// find looks only so far, like a block map, and its answer may include zeros.
func (c *Cluster) find(offset uint64) hostio.Extent {
	end := min(offset+256<<10, uint64(len(c.Data)))
	data := uint64(len(bytes.TrimLeft(c.Data[offset:end], "\x00")))
	return hostio.Extent{From: (end - data) &^ (raid.SectorBytes - 1), To: end}
}

// Node implements target.Node. It does not check hosts or leases, so that tests see what the target
// itself lets through.
type Node struct {
	*target.Target

	Lagging   bool             // it learns nothing from Raft, and its barriers wait
	Limited   bool             // requests wait, as for a rate limit
	Waiting   []target.Request // submitted, but not admitted
	BarrierID uint64           // of the barrier that waits, or 0
	Silent    bool             // its sessions are not reported
	Sessions  []nvme.Session   // as last reported

	cluster *Cluster
	results []hostio.Result
}

func (n *Node) follow() {
	c := n.cluster
	v := c.Volume
	if c.Nodes[c.Owner] == n {
		v.Owner = true
		v.Epoch = c.Epoch
	}
	n.SetVolume(c.NowNs, v)
}

// Submit queues a request.
func (n *Node) Submit(r target.Request) {
	r.Data = bytes.Clone(r.Data)
	n.Waiting = append(n.Waiting, r)
}

// Withdraw drops a queued request.
func (n *Node) Withdraw(_ raid.VolumeID, handle uint64) (data []byte, withdrawn bool) {
	if i := slices.IndexFunc(n.Waiting, func(r target.Request) bool { return r.Handle == handle }); i >= 0 {
		data, withdrawn = n.Waiting[i].Data, true
		n.Waiting = slices.Delete(n.Waiting, i, i+1)
		n.results = append(n.results, hostio.Result{Handle: handle, Status: hostio.Dropped})
	}
	return data, withdrawn
}

// Barrier begins a barrier, which passes in a later step.
func (n *Node) Barrier(id uint64) { n.BarrierID = id }

// Usage counts nothing.
func (*Node) Usage(raid.VolumeID) nvme.Usage { return nvme.Usage{} }

// PeerSessions ranks the nodes in a circle that begins with the owner.
func (n *Node) PeerSessions(raid.VolumeID) iter.Seq2[[]nvme.Session, bool] {
	c := n.cluster
	return func(yield func([]nvme.Session, bool) bool) {
		outranks := true
		for i := range c.Nodes {
			if peer := c.Nodes[(c.Owner+i)%len(c.Nodes)]; peer == n {
				outranks = false
			} else if !peer.Silent && !yield(peer.Sessions, outranks) {
				return
			}
		}
	}
}

// Step is one turn of the node.
func (n *Node) Step() []target.Output {
	c := n.cluster
	if n.BarrierID != 0 && !n.Lagging {
		n.follow()
		n.BarrierPassed(c.NowNs, n.BarrierID)
		n.BarrierID = 0
	}
	if !n.Limited {
		for _, r := range n.Waiting {
			n.results = append(n.results, c.execute(r))
		}
		n.Waiting = nil
	}
	results := n.results
	n.results = nil
	for _, r := range results {
		n.Complete(c.NowNs, r)
	}
	if sessions, changed := n.ChangedSessions()[c.Volume.ID]; changed {
		n.Sessions = sessions
	}
	return n.Turn(c.NowNs, nil)
}
