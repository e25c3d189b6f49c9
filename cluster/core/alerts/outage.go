package alerts

import (
	"slices"

	"clade/cluster/core/report"
	"clade/raid"
)

// While all nodes are down, none can send an alert. So each node remembers when it last served.
// Afterwards they compare notes: the time in which none of them served was an outage.

// OutageKey is the key of the alert that follows an outage of the whole cluster.
const OutageKey = "outage"

const (
	// StampEveryNs is how often a serving node should store its Stamp.
	StampEveryNs = 10 * second
	// outageNs is the shortest outage that is reported. A stamp may be StampEveryNs old.
	outageNs = settleNs + StampEveryNs
	// compareNs is how long the nodes have to compare notes after they have resumed.
	compareNs = 5 * minute
)

// Stamp is stored regularly, and tells the next process when the node last served.
type Stamp struct {
	ServedMs int64 `json:"served_ms"` // on the cluster's wall clock; 0: unknown
	Stopped  bool  `json:"stopped"`   // the process then stopped in an orderly way
	SiteOff  bool  `json:"site_off"`  // an operator had switched the site off
}

// ServiceAges describes a node's latest gap in service. It has ages, because clocks differ.
type ServiceAges struct {
	ResumedNs int64 `json:"resumed_ns"` // 0: it has not resumed yet
	StoppedNs int64 `json:"stopped_ns"` // 0: unknown
}

// peerService is ServiceAges as of the time when it was heard.
type peerService struct {
	ServiceAges
	heardNs int64
}

// service follows when this node was a working member of a quorum.
type service struct {
	stamp     Stamp
	startedNs int64 // the first step
	sinceNs   int64 // when it resumed; 0: it has not served yet
	lastNs    int64 // when it last served
	gapNs     int64 // length of the gap before sinceNs; 0: unknown
	planned   bool  // that gap followed an orderly stop
	siteOff   bool  // the site was switched off during that gap
	compared  bool  // that gap needs no further attention
	peers     map[raid.NodeID]peerService

	calmUntilNs int64 // see Machine.calm
	lackedNs    int64 // when a node was last seen to be away
	plannedNs   int64 // likewise, if it was stopped on purpose
}

// step reports whether the node has just resumed.
func (s *service) step(o *Observation) (resumed bool) {
	if s.startedNs == 0 {
		s.startedNs, s.lackedNs = o.NowNs, o.NowNs
	}
	for i := range o.Status.Nodes {
		if n := &o.Status.Nodes[i]; n.State != "up" {
			s.lackedNs = o.NowNs
			if n.Draining {
				s.plannedNs = o.NowNs
			}
		}
	}
	off := slices.ContainsFunc(o.Status.Problems, func(p report.Problem) bool { return p.Key == report.SiteOffKey })
	s.stamp.SiteOff = s.stamp.SiteOff || off
	if !o.serving() {
		return false
	}
	resumed = s.sinceNs == 0 || o.NowNs-s.lastNs >= settleNs
	if resumed {
		s.gapNs, s.planned = o.NowNs-s.lastNs, false
		if s.sinceNs == 0 {
			s.gapNs, s.planned = 0, s.stamp.Stopped
			if s.stamp.ServedMs != 0 {
				s.gapNs = max(o.WallMs-s.stamp.ServedMs, 1) * msNs
			}
		}
		s.sinceNs, s.compared, s.siteOff = o.NowNs, false, s.stamp.SiteOff
	}
	if len(o.Peers()) < len(o.running())-1 {
		s.gapNs = 1 // a node of an earlier release may have served meanwhile, and cannot say so
	}
	s.lastNs, s.stamp = o.NowNs, Stamp{ServedMs: o.WallMs, SiteOff: off}
	return resumed
}

// Stamp returns what the next process should be given.
func (m *Machine) Stamp() Stamp { return m.service.stamp }

func (s *service) ages(nowNs int64) (out ServiceAges) {
	if s.sinceNs != 0 {
		out.ResumedNs = max(nowNs-s.sinceNs, 1)
		if s.gapNs != 0 {
			out.StoppedNs = out.ResumedNs + s.gapNs
		}
	}
	return out
}

func (s *service) hear(nowNs int64, from raid.NodeID, ages ServiceAges) {
	s.peers[from] = peerService{ages, nowNs}
}

// commonGap returns how long ago the last node stopped serving, and the first one resumed. It
// returns false until all running nodes have said so.
func (s *service) commonGap(o *Observation) (gap ServiceAges, complete bool) {
	gap = s.ages(o.NowNs)
	for _, id := range o.Peers() {
		p := s.peers[id]
		if p.heardNs < s.sinceNs || p.ResumedNs == 0 {
			return gap, false
		}
		agoNs := o.NowNs - p.heardNs
		gap.ResumedNs = max(gap.ResumedNs, p.ResumedNs+agoNs)
		if p.StoppedNs != 0 && (gap.StoppedNs == 0 || p.StoppedNs+agoNs < gap.StoppedNs) {
			gap.StoppedNs = p.StoppedNs + agoNs
		}
	}
	return gap, true
}

// raiseOutage reports the outage that has just ended, if there was one.
func (m *Machine) raiseOutage() {
	o, s := m.now, &m.service
	if ageNs := o.NowNs - s.sinceNs; s.compared || !o.serving() || ageNs < settleNs/2 || ageNs > compareNs {
		return
	}
	gap, complete := s.commonGap(o)
	if s.compared = complete; !complete {
		return
	}
	leastNs := outageNs
	if s.siteOff || (s.planned && len(o.Status.Nodes) == 1) { // the only node cannot restart without an outage
		leastNs = report.RebootNs
	}
	lengthNs := gap.StoppedNs - gap.ResumedNs
	if lengthNs < leastNs {
		return
	}
	// Machines take different times to boot. This node may have become the decider much later.
	s.calmUntilNs = s.sinceNs + settleNs/2 + minute
	beganMs := o.WallMs - gap.StoppedNs/msNs
	if slices.ContainsFunc(m.book.Alerts, func(a *Alert) bool {
		if a.Key == OutageKey {
			return a.RaisedMs >= beganMs+lengthNs/msNs
		}
		announced := slices.Contains(a.Urgent, report.QuorumKey) || a.Key == report.SiteOffKey
		return announced && !a.Withdrawn && (a.Open() || a.RaisedMs >= beganMs)
	}) {
		return
	}
	for _, a := range m.book.Alerts {
		if a.Key == OutageKey && a.Open() {
			m.advance(a, End)
		}
	}
	m.raise(Alert{Key: OutageKey, Causes: []string{OutageKey}, Urgent: []string{OutageKey}, BeganMs: beganMs,
		What: "the whole cluster was down for " + report.About(lengthNs) + ", and is running again",
		Do:   "find the cause of the outage, such as a power cut, and check the hosts; see: clade status"})
}
