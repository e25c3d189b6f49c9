package plan

import (
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// An NVMe host can use only the nodes on which it has a controller. By default, Linux reconnects
// after 10 s and never finds a new node, so a handoff to any other node would stall the host.

const (
	// strandedNs lets a connecting host reach the owner before its volume follows it elsewhere. The
	// time doubles with each new owner that the host does not reach either.
	strandedNs     = 2e9
	strandedMaxNs  = 60e9
	strandedScanNs = 100e6
)

// offered returns the transports that work on a node.
func (n *NodeHealth) offered(row *membership.Node) Transports {
	return Offered(row, slices.ContainsFunc(n.Paths, func(p PathHealth) bool { return p.Carrier && p.MTUOK }))
}

// coverage returns whom a node would serve as a volume's owner. n may be nil.
func (h *Health) coverage(v *membership.Volume, needed Transports, n *membership.Node) Coverage {
	if n == nil || !n.Held {
		return Coverage{}
	}
	nh := h.node(n.ID)
	if nh == nil || nh.Term != n.Term {
		return Coverage{}
	}
	return Coverage{Transports: nh.offered(n) & needed, Hosts: nh.Controllers[v.ID()]}
}

// knowsControllers reports whether a node's report of its controllers is current. n may be nil.
func (h *Health) knowsControllers(n *membership.Node) bool {
	if n == nil || !n.Held {
		return true
	}
	nh := h.node(n.ID)
	return nh != nil && nh.Term == n.Term && !nh.Outdated
}

// cutsOff returns why a handoff to n would leave some of a volume's hosts without service, or "".
func (h *Health) cutsOff(s *membership.State, v *membership.Volume, n *membership.Node) string {
	if !v.Access.UsesNVMe() || n.ID == v.Data.Owner {
		return ""
	}
	needed := Needed(s, v)
	owner := s.Node(v.Data.Owner)
	all := make([]Coverage, 0, 8)
	for i := range s.Nodes {
		all = append(all, h.coverage(v, needed, &s.Nodes[i]))
	}
	required := Required(h.coverage(v, needed, owner), all)
	switch target := h.coverage(v, needed, n); {
	case !h.knowsControllers(owner) || !h.knowsControllers(n):
		return "the paths of the volume's hosts are not known yet; try again"
	case required.Transports&^target.Transports != 0:
		return lackText(required.Transports &^ target.Transports)
	case !target.Includes(required):
		return "host " + target.MissingHost(required) + " has no NVMe/TCP path to it; see clade status"
	}
	return ""
}

// lackText says that a node lacks some transports.
func lackText(lacking Transports) string {
	if lacking&AoE != 0 {
		return "none of its SAN paths works"
	}
	return "it has no NVMe/TCP listener"
}

// HandoffObstacle returns why a volume should not be handed off to a node now, or "".
func HandoffObstacle(s *membership.State, h *Health, v *membership.Volume, n *membership.Node, nowNs int64) string {
	why := obstacle(s, h, v, n, nowNs)
	if why == "" {
		why = h.cutsOff(s, v, n)
	}
	return why
}

// strandedVolumes tracks the volumes with an NVMe host that only another node could serve.
type strandedVolumes struct {
	scanNs  int64
	volumes map[raid.VolumeID]stranding
	owners  map[raid.NodeID]bool // of those volumes
}

type stranding struct {
	epoch  raid.Epoch
	epochs int   // how many it has lasted
	dueNs  int64 // when the volume moves
}

// scan updates the list from the volumes that have NVMe attachments.
func (all *strandedVolumes) scan(s *membership.State, h *Health, attached []*membership.Volume, nowNs int64) {
	if len(attached)+len(all.volumes) == 0 || nowNs-all.scanNs < strandedScanNs {
		return
	}
	previous := all.volumes
	*all = strandedVolumes{scanNs: nowNs, volumes: map[raid.VolumeID]stranding{}, owners: map[raid.NodeID]bool{}}
	for _, v := range attached {
		x, was := previous[v.ID()]
		owner := s.Node(v.Data.Owner)
		if !s.OwnerLives(v.Data) || !v.Data.Active {
			if was {
				all.volumes[v.ID()] = x
			}
			continue
		}
		if !h.stranded(s, v, owner) {
			continue
		}
		if x.epoch != v.Data.Epoch {
			waitNs := backoff.New[int64](strandedNs, strandedMaxNs).After(x.epochs)
			if !was && Offered(owner, false) == 0 {
				waitNs = 0 // no host can be about to connect to a node without a listener
			}
			x = stranding{epoch: v.Data.Epoch, epochs: x.epochs + 1, dueNs: nowNs + waitNs}
		}
		all.volumes[v.ID()] = x
		all.owners[owner.ID] = true
	}
}

// stranded reports whether some node has a listener or a host's controller that the owner lacks.
func (h *Health) stranded(s *membership.State, v *membership.Volume, owner *membership.Node) bool {
	own := h.coverage(v, NVMe, owner)
	if len(own.Hosts) == len(v.Access.Hosts) {
		return false
	}
	for i := range s.Nodes {
		if !own.Includes(h.coverage(v, NVMe, &s.Nodes[i])) {
			return true
		}
	}
	return false
}

// moreHosts is the rule for a stranded volume. A draining node is the last choice.
func (p *Planner) moreHosts(s *membership.State, h *Health, v *membership.Volume,
	o *membership.Node, owned map[raid.NodeID]int, nowNs int64) (*membership.Node, string) {
	x, ok := p.stranded.volumes[v.ID()]
	if !ok || x.epoch != v.Data.Epoch || nowNs < x.dueNs {
		return nil, ""
	}
	own := h.coverage(v, NVMe, o)
	better := func(n *membership.Node) bool {
		losesAoE := needsSAN(s, v) && (cutOffBeside(h, n.ID, o.ID, nowNs) || p.lostAt(v.ID(), n.ID, nowNs))
		return !losesAoE && !own.Includes(h.coverage(v, NVMe, n))
	}
	n := best(s, h, v, o, owned, nowNs, func(n *membership.Node) bool { return !n.Draining && better(n) })
	if n == nil {
		n = best(s, h, v, o, owned, nowNs, better)
	}
	if own.Transports == 0 {
		return n, "its owner has no NVMe/TCP listener"
	}
	return n, "host " + own.MissingHost(h.coverage(v, NVMe, n)) + " has no path to its owner"
}
