package core

import (
	"net/netip"
	"slices"
	"strings"

	"clade/cluster/core/front"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/membership"
	"clade/raid"
)

// nvmeView is what the target was last told about a volume.
type nvmeView struct {
	conf  *membership.Volume
	known bool // it had attachments; otherwise the following fields are zero
	bytes uint64
	owner bool
	epoch raid.Epoch
}

// NVMeListener is one of a node's configured addresses.
type NVMeListener struct {
	Address netip.AddrPort // for hosts; invalid while its host name does not resolve
	Open    bool
}

// SetNVMeListeners says which listeners are open. Hosts are told of the closed ones too, and keep
// trying them. But a node without an open one offers no NVMe/TCP, so that others own the volumes.
func (n *Node) SetNVMeListeners(listeners []NVMeListener) {
	var addresses []string
	own := make([]nvme.Port, len(listeners))
	for i, l := range listeners {
		if l.Address.IsValid() {
			own[i] = nvme.Port{ID: firstPort(n.opt.ID) + uint16(len(addresses)), Address: l.Address}
			addresses = append(addresses, l.Address.String())
		}
	}
	n.nvme.target.SetOwnPorts(own)
	n.opt.NVMe.Listeners = ""
	if slices.ContainsFunc(listeners, func(l NVMeListener) bool { return l.Open }) {
		n.opt.NVMe.Listeners = membership.Listeners(strings.Join(addresses, ","))
	}
}

// recordListeners proposes the node's addresses until the cluster knows them.
func (x *nvmeFront) recordListeners(term raid.Term, listeners membership.Listeners) {
	c := membership.NodeListeners{Node: x.out.self, Term: term, NVMe: listeners}
	if x.out.now >= x.listenersNs && c.Due(x.out.group.State()) {
		x.listenersNs = x.out.now + nvmeRetryNs
		x.out.proposeRepeated(new(c))
	}
}

// followCluster takes the listeners and the hosts' logins. followVolume has to follow for all vols.
func (x *nvmeFront) followCluster(vols volumes) {
	if x.target == nil {
		return
	}
	s := x.out.group.State()
	x.followListeners(s.Nodes)
	sameLogin := func(a, b membership.Host) bool {
		return a.NVMe == b.NVMe && a.RevokeIndex == b.RevokeIndex && slices.Equal(a.OldKeys, b.OldKeys)
	}
	if !slices.EqualFunc(x.hosts, s.Hosts, sameLogin) {
		for _, v := range vols {
			v.nvme.conf = nil
		}
	}
	x.hosts = s.Hosts
}

// followListeners tells the target the cluster's ports, if any node's listeners have changed.
func (x *nvmeFront) followListeners(nodes []membership.Node) {
	if slices.EqualFunc(x.nodes, nodes, func(a, b membership.Node) bool { return a.ID == b.ID && a.NVMe == b.NVMe }) {
		return
	}
	x.nodes = slices.Clone(nodes)
	var ports []nvme.Port
	for i := range nodes {
		ports = append(ports, portsOf(nodes[i].ID, nodes[i].NVMe)...)
	}
	x.target.SetPorts(ports)
}

func firstPort(node raid.NodeID) uint16 {
	return uint16(node%controllerRanges) * membership.MaxListeners
}

func portsOf(node raid.NodeID, listeners membership.Listeners) (ports []nvme.Port) {
	first := firstPort(node)
	for i, address := range listeners.List() {
		ports = append(ports, nvme.Port{ID: first + uint16(i), Address: address})
	}
	return ports
}

// nodeDied tells the hosts that a node's term has ended.
func (x *nvmeFront) nodeDied(row *membership.Node) {
	if x.target != nil && row.NVMe != "" {
		x.target.NodeDied(x.out.now, firstController(row.ID))
	}
}

// followVolume tells the target if a volume has changed. term is this process's lease term.
func (x *nvmeFront) followVolume(v *volume, term raid.Term) {
	was, c := v.nvme, v.Conf
	if x.target == nil || (was.conf == c && !was.known) {
		return
	}
	v.nvme = nvmeView{conf: c}
	if !c.Access.UsesNVMe() {
		if was.known {
			x.forget(v)
		}
		return
	}
	v.nvme.known = true
	v.nvme.bytes = v.BackedUpBytes()
	// A released volume keeps its owner until the takeover, which often is by the same node.
	v.nvme.owner = c.Data.Owner == x.out.self && c.Data.OwnerTerm == term && !x.standsBy(v, was.owner)
	if v.nvme.owner {
		v.nvme.epoch = v.OpenEpoch()
	}
	if v.nvme == was {
		return
	}
	if !v.nvme.sizeIsCurrent() && !slices.Contains(x.growing, v) {
		x.growing = append(x.growing, v)
	}
	x.target.SetVolume(x.out.now, v.nvme.describe(x.out.group.State(), x.hosts))
}

// standsBy reports whether a volume that is owned here may be a replica, whose paths must all stay
// inaccessible: Linux scans for partitions only once, when the first path becomes accessible.
func (x *nvmeFront) standsBy(v *volume, wasAccessible bool) bool {
	if v.RoleKnown() {
		return v.Map.Replica()
	}
	mayBeReplica := v.Conf.Pool.CopyOf != (membership.UUID{}) || x.out.group.State().Replication.Link(v.ID) != nil
	return mayBeReplica && !wasAccessible
}

// forget ends the subsystems of a volume that is deleted, or has lost its last attachment.
func (x *nvmeFront) forget(v *volume) {
	if x.target != nil {
		v.nvme.known = false
		x.target.RemoveVolume(x.out.now, v.ID)
	}
}

func (w *nvmeView) sizeIsCurrent() bool { return !w.known || w.bytes == w.conf.ActivatedBytes() }

func (w *nvmeView) describe(s *membership.State, hosts membership.Hosts) target.Volume {
	c := w.conf
	out := target.Volume{ID: c.ID(), Origin: s.Cluster, Serial: c.Identity.Serial, Bytes: w.bytes, Thin: c.Thin(),
		Rollbacks: c.Rollbacks(), Owner: w.owner, Epoch: w.epoch, Name: c.Name, Address: s.Addresses().Text(c.Slot)}
	out.Physical4K = c.Identity.Physical4K
	out.Fence = uint64(len(c.Control.Mask) + len(c.Control.Reserved))
	for _, attached := range c.Access.Hosts {
		h := hosts.Named(attached.Name)
		if !attached.OverNVMe() || h == nil {
			continue
		}
		a := target.Attachment{Index: attached.NVMeIndex, Host: uint64(front.HostNamed(h.Name)), HostNQN: h.NVMe.NQN,
			HostName: h.Name, RevokeIndex: h.RevokeIndex, Registered: c.Access.Reservation.Registrant(h.Name) != nil}
		if key, err := nvme.ParseKey(h.NVMe.Key); err == nil || h.NVMe.Key == "" { // a bad key admits nobody
			a.Key, a.From = key, h.NVMe.From
		}
		for _, old := range h.OldKeysFor(&attached) {
			if key, err := nvme.ParseKey(old.Key); err == nil {
				a.OldKeys = append(a.OldKeys, key)
			}
		}
		out.Attachments = append(out.Attachments, a)
	}
	return out
}
