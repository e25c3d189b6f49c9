// Package health tells a busy disk from a failing one, by what the disk's own node measures. It is
// pure. Heartbeats carry the verdicts to the volumes' owners, which act on them.
// docs/dev/overload.md states the rules.
//
// Start with judge.go.
package health

import (
	"cmp"
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

const (
	ms     = int64(1_000_000)
	second = 1000 * ms

	// SlackFactor allows for a request that waits behind a journal write and a checkpoint.
	SlackFactor = 4
	// HardDiskFactor lengthens the timeouts of hard disks.
	HardDiskFactor = 4
	// WaitMaxNs is the longest that load may delay an acknowledgement.
	WaitMaxNs = 30 * second

	// A disk is slow at slowFactor times the service time of its peers. Under a full load, writes
	// wait that many times as long by then. Other request sizes can explain a factor of three.
	slowFactor = 4
	// A hard disk's service time varies more, because it depends on the seeks of its load.
	hardSlowFactor = 10
	// A quicker write is never late. The limit is bestFactor times the disk's best, within these
	// bounds.
	bestFactor           = 10
	lateMinNs, lateMaxNs = 20 * ms, 50 * ms
	// serviceMaxNs corresponds to 1 MB/s. A common pause would otherwise excuse any large write.
	serviceMaxNs = 32 * ms
	saturatedNs  = 100 * ms // a longer write shows the disk's limit, and is remembered
	graceMemory  = 2        // a grace period lasts longer than other peaks: write-back pauses

	verdictNs    = second      // until a disk is slow or hung
	persistentNs = 30 * second // until volumes with spare redundancy stop using it
	// probationNs is how long a disk must be fast before any volume takes it back. It does not
	// grow, because a volume may have no redundancy meanwhile.
	probationNs = 5 * second
	forgivenNs  = 3600 * second // until the next exclusion is short again

	speedLifeNs = 5 * second // an idle disk's speed is unknown after this
	probeNs     = 250 * ms
	pauseNs     = 500 * ms // between two steps: the process was paused, not the disk
)

// exclusions are the times for which a disk must be fast until it no longer counts as persistently
// slow. Only volumes with spare redundancy wait that long.
var exclusions = backoff.New(60*second, 960*second)

// Reference returns the speed to expect of a disk, given those of its peers; zero if there are
// none. It is that of the second slowest. The slowest may be failing too, and the faster ones may
// have too little load to show their limits.
func Reference(peers []raid.DiskSpeed) raid.DiskSpeed {
	if len(peers) == 0 {
		return raid.DiskSpeed{}
	}
	i := max(len(peers)-2, 0)
	slices.SortFunc(peers, func(a, b raid.DiskSpeed) int { return cmp.Compare(a.WriteNs, b.WriteNs) })
	writeNs := peers[i].WriteNs
	slices.SortFunc(peers, func(a, b raid.DiskSpeed) int { return cmp.Compare(a.ServiceNs, b.ServiceNs) })
	return raid.DiskSpeed{WriteNs: writeNs, ServiceNs: peers[i].ServiceNs}
}

// Judge decides whether one disk is working, slow or hung. The zero value is ready for use.
type Judge struct {
	raid.DiskHealth
	// For operators: how long a write takes on average, at best, and on the disk's peers.
	AverageNs, BestNs, PeersNs int64

	nowNs, wokeNs, probedNs int64
	hardDisk                bool

	last                  Writes // the newest that have ended
	lastNs                int64
	recent                Writes // a moving sum: a single small write says little
	write, service, grace Peak

	blockedNs   int64
	lateNs      int64 // rises while writes are late, and falls while they are not
	failingNs   int64 // how long it has been slow or hung since it became suspect
	failedNs    int64 // when it last was
	exclusionNs int64
	stalls      stallLog
}

// Suspect reports whether some volumes may still refuse the disk, so that it gets only probes.
func (j *Judge) Suspect() bool { return j.Probation || j.Persistent }

// Step updates the verdict, several times a second. It reports whether the disk should make an
// empty journal write, because volumes may not give it any.
func (j *Judge) Step(nowNs int64, s Sample, peers raid.DiskSpeed) (probe bool) {
	elapsedNs := nowNs - j.nowNs
	j.nowNs = nowNs
	j.hardDisk = s.HardDisk
	if elapsedNs > pauseNs {
		j.wokeNs = nowNs
		return false
	}
	s.InFlight.Ns = min(s.InFlight.Ns, nowNs-j.wokeNs)
	s.Ended.Ns = min(s.Ended.Ns, nowNs-j.wokeNs)
	j.blockedNs += elapsedNs
	if !s.Blocked || s.Ended.Count > 0 {
		j.blockedNs = 0
	}
	j.PeersNs = cmp.Or(peers.WriteNs, j.PeersNs)
	j.measure(&s)
	j.extendGrace(&s, peers)
	j.decide(&s, peers, elapsedNs)
	j.followProbation(elapsedNs)
	if (j.lateNs == 0 && !j.Suspect()) || s.InFlight.Count > 0 || nowNs-max(j.probedNs, j.lastNs) < probeNs {
		return false
	}
	j.probedNs = nowNs
	return true
}

// measure updates the speed that other disks are compared with.
func (j *Judge) measure(s *Sample) {
	if s.Ended.Count > 0 {
		j.last = s.Ended
		j.lastNs = j.nowNs
		j.recent.blend(&s.Ended)
		ns := max(j.last.meanNs(), 1)
		j.BestNs = min(cmp.Or(j.BestNs, ns), ns)
		j.AverageNs = (3*cmp.Or(j.AverageNs, ns) + ns) / 4
	}
	for _, w := range []*Writes{&s.Ended, &s.InFlight} {
		if w.meanNs() >= saturatedNs {
			j.write.Add(w.meanNs(), j.nowNs)
			j.service.Add(min(w.serviceNs(), serviceMaxNs), j.nowNs)
		}
	}
	j.DiskSpeed = raid.DiskSpeed{}
	if j.nowNs-j.lastNs < speedLifeNs || s.InFlight.Count > 0 || s.Blocked {
		j.WriteNs = max(j.last.meanNs(), j.write.At(j.nowNs), j.blockedNs)
		j.ServiceNs = max(min(j.recent.serviceNs(), serviceMaxNs), j.service.At(j.nowNs))
	}
}

// late reports whether writes have taken longer than load can explain. A cloud disk is fast until
// it reaches its cap, so the comparison with less busy peers is not enough.
func (j *Judge) late(w *Writes, peers raid.DiskSpeed) bool {
	compared := peers.WriteNs > 0 || j.Suspect()
	noticeable := w.meanNs() >= min(max(bestFactor*j.BestNs, lateMinNs), lateMaxNs)
	factor := int64(slowFactor)
	if j.hardDisk {
		factor = hardSlowFactor
	}
	// Peers may stall too. But their long writes do not excuse a disk that only gets probes.
	unusual := w.meanNs() > SlackFactor*peers.WriteNs || (j.Suspect() && peers.ServiceNs < serviceMaxNs)
	outlier := w.serviceNs() > factor*peers.ServiceNs && unusual
	throttled := w.Ns <= w.throttledNs()
	return compared && noticeable && outlier && !throttled
}

// extendGrace counts only time that load explains, so a failing disk cannot earn its own grace.
func (j *Judge) extendGrace(s *Sample, peers raid.DiskSpeed) {
	explainedNs := min(max(s.InFlight.Ns, j.blockedNs), max(s.InFlight.units()*peers.ServiceNs, peers.WriteNs))
	if !j.late(&s.Ended, peers) {
		explainedNs = max(explainedNs, s.Ended.meanNs())
	}
	j.grace.Add(min(SlackFactor*explainedNs, WaitMaxNs), j.nowNs/graceMemory)
	j.GraceNs = j.grace.At(j.nowNs / graceMemory)
}

func (j *Judge) decide(s *Sample, peers raid.DiskSpeed, elapsedNs int64) {
	limitNs := verdictNs
	if s.HardDisk {
		limitNs *= HardDiskFactor
	}
	stuck := j.late(&s.InFlight, peers)
	backlogged := j.late(&s.Backlog[0], peers) || j.late(&s.Backlog[1], peers)
	if stuck || backlogged || j.late(&j.last, peers) {
		j.lateNs = min(j.lateNs+elapsedNs, 2*limitNs)
	} else {
		j.lateNs = max(j.lateNs-elapsedNs, 0)
	}
	switch {
	case stuck && s.InFlight.Ns > limitNs, max(s.InFlight.Ns, j.blockedNs) > max(limitNs, j.GraceNs):
		j.Verdict = raid.DiskHung
	case j.lateNs >= limitNs:
		j.Verdict = raid.DiskSlow
	default:
		j.Verdict = raid.DiskWorking
	}
}

func (j *Judge) followProbation(elapsedNs int64) {
	fastForNs := j.nowNs - j.failedNs
	if j.Verdict == raid.DiskWorking {
		j.Probation = j.Probation && fastForNs < probationNs
		j.Persistent = j.Persistent && fastForNs < j.exclusionNs
		return
	}
	if fastForNs > forgivenNs {
		j.exclusionNs = 0
	}
	if !j.Probation || fastForNs > verdictNs { // the verdict may flicker during one stall
		j.stalls.add(j.nowNs)
	}
	if !j.Suspect() {
		j.failingNs = 0
	}
	j.Probation = true
	j.GraceNs = 0
	j.failedNs = j.nowNs
	j.failingNs += elapsedNs
	if j.failingNs >= persistentNs && !j.Persistent {
		j.Persistent = true
		j.exclusionNs = exclusions.Next(j.exclusionNs)
	}
}
