package report

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid"
)

// Resource is something that can limit a cluster's speed.
type Resource string

// The resources.
const (
	ResourceDisks Resource = "disks"
	ResourceLink  Resource = "link"
	ResourceLog   Resource = "log"
	ResourceCPU   Resource = "cpu"
)

// Resources lists all resources.
var Resources = []Resource{ResourceDisks, ResourceLink, ResourceLog, ResourceCPU}

// Bottleneck is a resource at its limit. Each is also among the problems or notices.
type Bottleneck struct {
	Resource Resource `json:"resource"`
	What     string   `json:"what"`
	Busiest  string   `json:"busiest_volume,omitempty"` // its name
}

const (
	// noticeableNs is the mean latency from which a saturated resource is reported. Background jobs
	// may saturate a disk without any effect on hosts.
	noticeableNs = 20e6
	// aftermathNs is how long after the end of a saturation its last requests may be reported.
	aftermathNs = 6e9
	// operationBytes is how many bytes load a resource as much as one more request does.
	operationBytes = 32 << 10
	// checksumPercentMin is the share of the disks' load from which their checksum cache is named.
	checksumPercentMin = 15
)

// saturations has what a node has reported with its last loads, newest first.
type saturations [4]wire.Saturation

// lasting returns the resources that were saturated in at least half of the loads, with their
// newest figures. So a short burst is not reported, and a short pause does not end a report.
func (l *saturations) lasting() (out wire.Saturation) {
	for i, newer := range l {
		for _, older := range l[i+1:] {
			for _, d := range newer.Disks {
				same := func(other wire.SaturatedDisk) bool { return other.Disk == d.Disk }
				if slices.ContainsFunc(older.Disks, same) && !slices.ContainsFunc(out.Disks, same) {
					out.Disks = append(out.Disks, d)
				}
			}
			if len(out.Peers) == 0 && len(older.Peers) > 0 {
				out.Peers, out.SentBytesPerSecond = newer.Peers, newer.SentBytesPerSecond
			}
			out.CoreLoop = out.CoreLoop || (newer.CoreLoop && older.CoreLoop)
			out.CPUQuota = out.CPUQuota || (newer.CPUQuota && older.CPUQuota)
		}
	}
	return out
}

// saturated is a resource of the cluster that requests wait for.
type saturated struct {
	resource      Resource
	key, what, do string
	disks         raid.DiskSet  // the volumes on these disks use the resource
	owners        []*NodeStatus // and so do those of these nodes
}

func (s *saturated) usedBy(v *VolumeStatus) bool {
	return slices.ContainsFunc(v.InSync, s.disks.Has) ||
		slices.ContainsFunc(s.owners, func(x *NodeStatus) bool { return x.ID == v.Owner })
}

// saturatedResources combines what the nodes report, with one entry for each kind of resource.
func (w *View) saturatedResources(out *Status, of func(*Heard) *wire.Saturation) (list []saturated) {
	var disks, behindLinks raid.DiskSet
	var senders, loops, quotas []*NodeStatus
	var receivers []raid.NodeID
	var diskSum wire.SaturatedDisk
	var linkBytes uint64
	for i := range out.Nodes {
		x := &out.Nodes[i]
		if x.State != "up" || w.heard(x.ID) == nil {
			continue
		}
		s := of(w.heard(x.ID))
		for _, d := range s.Disks {
			if s.CPUQuota { // to a throttled process, even an idle disk seems slow
				break
			}
			disks = disks.With(d.Disk)
			diskSum.IOPS += d.IOPS
			diskSum.BytesPerSecond += d.BytesPerSecond
			diskSum.ChecksumIOPS += d.ChecksumIOPS
		}
		if len(s.Peers) > 0 {
			senders = append(senders, x)
			receivers = append(receivers, s.Peers...)
			behindLinks = behindLinks.Union(w.State.DisksOf(x.ID))
			linkBytes += s.SentBytesPerSecond
		}
		if s.CPUQuota {
			quotas = append(quotas, x)
		} else if s.CoreLoop {
			loops = append(loops, x)
		}
	}
	if len(disks) > 0 {
		list = append(list, saturatedDisks(disks, diskSum))
	}
	if n := len(senders); n > 0 {
		what := fmt.Sprintf("the cluster network is saturated: it carries %s from %s%s", meanRate(linkBytes, n),
			nodeNames(senders), soleReceiver(out, receivers))
		list = append(list, saturated{ResourceLink, "link", what, "check the speed of its links (ethtool)",
			behindLinks, senders})
	}
	if len(quotas) > 0 {
		list = append(list, saturated{ResourceCPU, "cpu-quota", "the CPU quota is saturated on " + nodeNames(quotas),
			"raise the CPU limit of the unit, slice or container", nil, quotas})
	}
	if len(loops) > 0 {
		list = append(list, saturated{ResourceCPU, "cpu", "the core loop's CPU is saturated on " + nodeNames(loops),
			"spread the busy volumes over more nodes (clade handoff)", nil, loops})
	}
	return list
}

// soleReceiver names the node at the far end of all saturated connections, if there is one. The
// slow link is then probably that node's, and not the senders'.
func soleReceiver(out *Status, receivers []raid.NodeID) string {
	i := slices.IndexFunc(out.Nodes, func(x NodeStatus) bool { return x.ID == receivers[0] })
	if i < 0 || slices.Min(receivers) != slices.Max(receivers) {
		return ""
	}
	return " to " + out.Nodes[i].Name
}

// saturatedDisks describes disks by the sum of their rates.
func saturatedDisks(disks raid.DiskSet, sum wire.SaturatedDisk) saturated {
	n, do := len(disks), "raise the disks' limits, add disks"
	what := fmt.Sprintf("%s saturated at %d IOPS and %s", areText(disks), sum.IOPS/uint64(n),
		meanRate(sum.BytesPerSecond, n))
	if load := sum.IOPS + sum.BytesPerSecond/operationBytes; 100*sum.ChecksumIOPS > checksumPercentMin*load {
		what += fmt.Sprintf(" (%d IOPS only because the checksum cache is too small)", sum.ChecksumIOPS/uint64(n))
		do = "raise cache.disk in config.toml (1400MiB per TiB of a disk's busy data), " + do
	}
	return saturated{ResourceDisks, "disks", what, do, disks, nil}
}

func meanRate(bytesPerSecond uint64, n int) string {
	text := fmt.Sprintf("%.1f MB/s", float64(bytesPerSecond)/float64(n)/1e6)
	if n > 1 {
		text += " each"
	}
	return text
}

// bottlenecks reports the saturated resources that hosts wait for. A bottleneck is a problem if
// requests take over a second, and a notice otherwise.
func (w *View) bottlenecks(out *Status) {
	for _, s := range w.saturatedResources(out, func(h *Heard) *wire.Saturation { return &h.Saturated }) {
		var busiest *VolumeStatus
		var latencyNs int64
		hurts := false
		for i := range out.Volumes {
			v := &out.Volumes[i]
			if v.IO.weight() == 0 || !s.usedBy(v) {
				continue
			}
			if busiest == nil || v.IO.weight() > busiest.IO.weight() {
				busiest = v
			}
			latencyNs = max(latencyNs, v.IO.ReadLatencyNs, v.IO.WriteLatencyNs)
			h := w.heard(v.Owner)
			hurts = hurts || (h != nil && h.Waited >= strainTimes)
		}
		if hurts || latencyNs >= noticeableNs {
			s.report(out, busiest, latencyNs, hurts)
		}
	}
}

func (s *saturated) report(out *Status, busiest *VolumeStatus, latencyNs int64, hurts bool) {
	what, limit, say := s.what, " --iops N", out.notice
	if latencyNs >= noticeableNs {
		what += ", and requests take " + latencyText(latencyNs)
	}
	what += "; the busiest volume is " + busiest.Name
	if io := busiest.IO; s.resource == ResourceLink || io.weight() > 2*(io.ReadIOPS+io.WriteIOPS) {
		limit = " --mbps N"
	}
	patienceNs := 6 * hourNs // a busy disk or link is no failure, unless it stays the bottleneck
	if hurts {
		say, patienceNs = out.add, 0
	}
	say("saturated-"+s.key, s.do+", or: "+refusal.Command("volume", "limit", busiest.Name)+limit, "%s", what).
		after(patienceNs)
	out.Bottlenecks = append(out.Bottlenecks, Bottleneck{s.resource, what, busiest.Name})
}

// saturationExplains reports whether a node's last long wait came while a resource of its volumes
// was saturated. The waits of a burst are then no problem once the burst has ended.
func (w *View) saturationExplains(out *Status, waiter *Heard) bool {
	then := w.saturatedResources(out, func(h *Heard) *wire.Saturation {
		if waiter.WaitedNs > h.LastSaturatedNs+aftermathNs {
			return &wire.Saturation{}
		}
		return &h.LastSaturated
	})
	for i := range out.Volumes {
		v := &out.Volumes[i]
		if v.Owner == waiter.Node && slices.ContainsFunc(then, func(s saturated) bool { return s.usedBy(v) }) {
			return true
		}
	}
	return false
}

// weight is a volume's load, in small requests a second.
func (io *VolumeIO) weight() float64 {
	return io.ReadIOPS + io.WriteIOPS + (io.ReadBytesPerSecond+io.WriteBytesPerSecond)/operationBytes
}

func latencyText(ns int64) string {
	if ns < 1e9 {
		return fmt.Sprintf("%d ms", max(ns/1e6, 1))
	}
	return tookText(ns / 1e6)
}
