package core

import (
	"net/netip"

	"clade/cluster/core/front"
	"clade/cluster/core/hostio"
	"clade/cluster/core/lease"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/membership"
	"clade/raid"
)

// NVMeOptions configure a node's NVMe/TCP target. Without listeners, it has none.
type NVMeOptions struct {
	Listeners membership.Listeners
	Later     bool     // Node.SetNVMeListeners will name them
	Seed      [32]byte // see target.Config

	DiscoveryPort uint16
}

// nvmeFront connects the NVMe/TCP target to the volumes, and implements target.Node.
// nvme_state.go tells the target about the cluster, and nvme_barrier.go runs its barriers.
type nvmeFront struct {
	target  *target.Target // nil: this node does not listen
	front   *front.Front
	out     *outlet
	book    *peerBook
	vols    *volumes
	results []hostio.Result
	again   bool // the target has made work for the next turn

	nodes       []membership.Node // whose listeners the target knows
	hosts       membership.Hosts  // that the target knows
	growing     volumes           // whose new size waits for metadata backups
	barrier     nvmeBarrier
	keys        keyExpiry
	informedNs  int64 // from when on logins no longer wait for the peers' reports
	listenersNs int64 // when NodeListeners may be proposed again
}

// controllerRanges is how many nodes with consecutive ids get distinct ranges of controller ids.
const controllerRanges = nvme.ControllerIDMax/target.ControllerIDs - 1

func firstController(id raid.NodeID) uint16 {
	return uint16(id%controllerRanges) * target.ControllerIDs
}

func (x *nvmeFront) init(opt *Options, fr *front.Front, out *outlet, book *peerBook, vols *volumes) {
	x.front, x.out = fr, out
	x.book, x.vols = book, vols
	if opt.NVMe.Listeners == "" && !opt.NVMe.Later {
		return
	}
	first := firstController(opt.ID)
	x.target = target.New(target.Config{Cluster: opt.Cluster, Seed: opt.NVMe.Seed, FirstController: first,
		Ports: portsOf(opt.ID, opt.NVMe.Listeners), DiscoveryPort: opt.NVMe.DiscoveryPort}, x)
	fr.Known.Discarding = x.target.Discarding
}

// tick precedes every input of the node. After a pause, the target must withdraw its waiting writes
// before a limiter can release them (N4).
func (x *nvmeFront) tick(record *lease.Record) {
	if nowNs := x.out.now; x.target != nil {
		x.target.SetLease(nowNs, record.Valid(nowNs) || record.InDoubt(nowNs))
	}
}

func (x *nvmeFront) clockJumped() {
	if x.target != nil {
		x.target.ClockJumped()
	}
}

// turn follows Front.Turn, which has applied the serving rule to the results (N7).
func (x *nvmeFront) turn(vols volumes, term raid.Term) {
	if x.target == nil {
		return
	}
	x.again = false
	x.results = x.front.Results(x.results[:0])
	for _, r := range x.results {
		if r.Hosts != nil {
			r.Data = nvme.NewFenceReport(r.Hosts.Volume, r.Hosts.Asker, x.out.group.State().Volumes).Bytes()
		}
		x.target.Complete(x.out.now, r)
	}
	clear(x.results)
	for v := range vols.due(x.front) {
		x.followVolume(v, term)
	}
	x.passBarrier()
	x.out.NVMe = x.target.Turn(x.out.now, x.out.NVMe)
}

// nextNs returns the earlier of atNs and the target's next turn.
func (x *nvmeFront) nextNs(atNs int64) int64 {
	switch {
	case x.target == nil:
		return atNs
	case x.again:
		return x.out.now
	}
	return min(atNs, x.target.NextNs())
}

var frontOps = [...]front.Op{
	target.OpRead:  front.OpRead,
	target.OpWrite: front.OpWrite,
	target.OpFlush: front.OpFlush,
	target.OpFind:  front.OpFind,
}

// Submit implements target.Node.
func (x *nvmeFront) Submit(r target.Request) {
	x.again = true
	if r.Op == target.OpReservation {
		x.front.SubmitReservation(r.Volume, r.Epoch, r.Handle, *r.Reservation)
		return
	}
	x.front.Submit(r.Volume, r.Epoch, front.Request{Host: front.Host(r.Host), Op: frontOps[r.Op], Zeros: r.Zeros,
		Allocate: r.Allocate, Offset: r.Offset, Bytes: r.Bytes, Data: r.Data, Handle: r.Handle, Continues: r.Continues})
}

// Withdraw implements target.Node.
func (x *nvmeFront) Withdraw(volume raid.VolumeID, handle uint64) (data []byte, withdrawn bool) {
	return x.front.Withdraw(volume, handle)
}

// NVMe returns the inputs for the connections of a node that listens.
func (n *Node) NVMe() target.Inputs {
	return nvmeInputs{n}
}

type nvmeInputs struct{ n *Node }

func (in nvmeInputs) Open(nowNs int64, id target.ConnID, listener int, from netip.Addr) {
	in.n.tick(nowNs)
	in.n.nvme.target.Open(nowNs, id, listener, from)
}

func (in nvmeInputs) Receive(nowNs int64, id target.ConnID, readNs int64, pdu []byte) {
	in.n.tick(nowNs)
	in.n.nvme.target.Receive(nowNs, id, readNs, pdu)
}

func (in nvmeInputs) Reject(nowNs int64, id target.ConnID, b []byte, fault *nvme.Fault) {
	in.n.tick(nowNs)
	in.n.nvme.target.Reject(nowNs, id, b, fault)
}

func (in nvmeInputs) Closed(nowNs int64, id target.ConnID) {
	in.n.tick(nowNs)
	in.n.nvme.target.Closed(nowNs, id)
}
