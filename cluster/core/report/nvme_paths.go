package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/cluster/refusal"
	"clade/membership/plan"
)

// addPaths lists, for each NVMe attachment, the nodes on which its host has a live controller.
func (w *View) addPaths(out *Status) {
	for i := range out.Nodes {
		n := &out.Nodes[i]
		if n.State != "up" || len(n.NVMe) == 0 {
			continue
		}
		controllers := w.heard(n.ID).Said.Sync.Controllers
		for k := range out.Volumes {
			v := &out.Volumes[k]
			for _, host := range controllers[v.ID] {
				if a := v.NVMeOf(host); a != nil {
					a.Paths = append(a.Paths, n.Name)
				}
			}
		}
	}
}

const listenAdvice = `set listen = ["IP:4420"] under [nvme] in config.toml, and restart the node`

// nvmeProblems reports attachments that lack listeners, and hosts that lack paths. A host without
// any path is not reported, because it may be switched off.
func (w *View) nvmeProblems(out *Status, due PathDeadlines) {
	var listeners, unreachable []*NodeStatus
	servers := 0
	for i := range out.Nodes {
		n := &out.Nodes[i]
		if n.Witness || w.replaced(n) {
			continue
		}
		servers++
		if len(n.NVMe) > 0 {
			listeners = append(listeners, n)
		} else if n.NoSAN {
			unreachable = append(unreachable, n)
		}
	}
	var attached []string
	gaps := map[string]*pathGap{}
	for i := range out.Volumes {
		v := &out.Volumes[i]
		if len(v.NVMe) == 0 {
			continue
		}
		attached = append(attached, v.Address)
		out.reservationNotice(v)
		if v.Served() && !out.transportProblem(v, plan.Needed(w.State, w.State.Volumes[i])) {
			findGaps(gaps, v, listeners, due, w.NowNs)
		}
	}
	if len(attached) == 0 {
		if servers > 1 && len(unreachable) == servers-1 {
			out.add("no-failover", "there, name a SAN interface in san, or "+listenAdvice,
				"volumes cannot fail over: %s cannot serve hosts without a SAN or an NVMe/TCP listener",
				nodeNames(unreachable))
		}
		return
	}
	out.sharedAddressProblems(listeners)
	names := namesByAddress(out.Volumes)
	out.initiatorProblems(names)
	if len(listeners) == 0 {
		out.add("nvme-no-listener", "on each node, "+listenAdvice,
			"no node listens for NVMe/TCP, so NVMe hosts cannot use %s", listVolumes(attached, names)).urgent()
	} else if len(listeners) == 1 && servers > 1 {
		out.add("nvme-one-listener", "on the other nodes, "+listenAdvice,
			"only node %s listens for NVMe/TCP: if it fails, NVMe hosts cannot use %s", listeners[0].Name,
			listVolumes(attached, names))
	} else if len(unreachable) > 0 {
		out.choice("nvme-missing-listener", "there, "+listenAdvice,
			"%s cannot serve volumes without a SAN or an NVMe/TCP listener", nodeNames(unreachable))
	}
	for _, key := range slices.Sorted(maps.Keys(gaps)) {
		out.gapProblem(key, gaps[key], listVolumes(gaps[key].volumes, names))
	}
}

// sharedAddressProblems reports nodes that advertise the address of another node.
func (s *Status) sharedAddressProblems(listeners []*NodeStatus) {
	advertiser := map[string]string{}
	for _, n := range listeners {
		for _, address := range n.NVMe {
			if other := advertiser[address]; other != "" {
				s.add(fmt.Sprintf("nvme-shared-address-%d", n.ID),
					"give each node its own address under [nvme] in config.toml, and restart the node that you change",
					"nodes %s and %s both advertise %s for NVMe/TCP, so hosts reach only one of them there",
					other, n.Name, address)
				break
			}
			advertiser[address] = n.Name
		}
	}
}

// transportProblem reports a volume whose owner lacks one of its transports, and says if it does.
func (s *Status) transportProblem(v *VolumeStatus, needed plan.Transports) bool {
	owner := s.Node(v.Owner)
	var lacks, hosts, do string
	switch {
	case needed&plan.NVMe == 0:
		return false
	case len(owner.NVMe) == 0:
		lacks, hosts, do = "NVMe/TCP listener", "NVMe", listenAdvice
	case needed&plan.AoE != 0 && !sanWorks(owner.Paths):
		lacks, hosts, do = "working SAN path", "AoE", "check san in config.toml, and the interface that it names"
	default:
		return false
	}
	s.add(volumeKey(v.ID)+"-transport", "if this lasts, no node can serve all of its hosts: on "+owner.Name+", "+do,
		"%s hosts cannot use volume %s: its owner %s has no %s", hosts, v.Title(), owner.Name, lacks).urgent().
		among(fmt.Sprintf("volumes are on node %s, which has no %s", owner.Name, lacks), v.Address)
	return true
}

// The kinds of a pathGap. They end the keys of problems.
const (
	gapOwner  = "no-owner-path"
	gapSingle = "single-path"
	gapSome   = "missing-path"
)

// pathGap collects the volumes for which one host lacks paths with the same consequence.
type pathGap struct {
	host, kind string
	volumes    []string      // addresses
	nodes      []*NodeStatus // that it does not reach
}

// findGaps adds the missing paths of a served volume's hosts to gaps, by the keys of the problems.
func findGaps(gaps map[string]*pathGap, v *VolumeStatus, listeners []*NodeStatus, due PathDeadlines, nowNs int64) {
	for _, a := range v.NVMe {
		if !due.passed(nowNs, v.Address, a.Host) {
			continue
		}
		missing := matching(listeners, func(n *NodeStatus) bool { return !slices.Contains(a.Paths, n.Name) })
		up := matching(missing, func(n *NodeStatus) bool { return n.State == "up" })
		kind := gapSome
		switch {
		case !slices.Contains(a.Paths, v.OwnerName):
			kind = gapOwner
		case len(a.Paths) == 1:
			kind = gapSingle
		case len(up) == 0:
			continue
		}
		if len(up) > 0 {
			missing = up
		}
		key := "host-" + a.Host + "-" + kind
		if gaps[key] == nil {
			gaps[key] = &pathGap{host: a.Host, kind: kind}
		}
		gap := gaps[key]
		gap.volumes = append(gap.volumes, v.Address)
		for _, n := range missing {
			if !slices.Contains(gap.nodes, n) {
				gap.nodes = append(gap.nodes, n)
			}
		}
	}
}

func (s *Status) gapProblem(key string, gap *pathGap, volumes string) {
	var addresses []string
	for _, n := range gap.nodes {
		addresses = append(addresses, n.NVMe[0])
	}
	do := fmt.Sprintf("after a node's restart, wait 10 s for the host to reconnect. "+
		"Otherwise check that it reaches %s and has its current key; then on the host, for each volume: %s",
		strings.Join(addresses, ", "),
		refusal.Command("host", "connect", gap.volumes[0], "--transport", "nvme"))
	nodes := nodeNames(gap.nodes)
	switch gap.kind {
	case gapOwner:
		s.add(key, do, "host %s cannot use %s: it has no path to the owner", gap.host, volumes).urgent()
	case gapSingle:
		p := s.add(key, do, "host %s has a single path to %s, so it cannot fail over: it is not connected to %s",
			gap.host, volumes, nodes).after(minuteNs)
		if !slices.ContainsFunc(gap.nodes, func(n *NodeStatus) bool { return n.State == "up" }) {
			p.Cause = nodeKey(gap.nodes[0])
			p.Do = "start " + nodes
		}
	default:
		p := s.notice(key, do, "host %s has no path to %s through %s", gap.host, volumes, nodes).after(passingNs)
		if !slices.ContainsFunc(gap.nodes, func(n *NodeStatus) bool { return n.State == "up" }) {
			p.Cause = nodeKey(gap.nodes[0])
		}
	}
}
