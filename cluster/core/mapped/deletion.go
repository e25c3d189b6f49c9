package mapped

import "clade/raid/rule"

// deletionPace schedules the steps that free the blocks of deleted snapshots. Deletion has to keep
// up with the hosts' writes, so on an idle volume each step starts when the previous one commits.
// A step delays the host requests that arrive during it. Such a step is therefore followed by a
// pause of the same length, so that hosts run undisturbed for half of the time.
type deletionPace struct {
	beganNs  int64 // when the current step began; 0: none is running
	delaying bool  // a host request has arrived since then
	ready    bool  // the previous step made progress, so the next one has work to do
	resumeNs int64 // the end of the pause
}

// deletionPauseMaxNs bounds a pause: a step may have spent its time waiting for a missing disk.
const deletionPauseMaxNs = 100 * ms

// continueDeletion starts the next step if the previous one has committed.
func (v *Volume) continueDeletion(nowNs int64) {
	m, p := v.Map, &v.Map.upkeep.deletion
	if m.Blocks.Snapshots.Advanced() {
		if p.beganNs != 0 && p.delaying && !m.short() && !rule.Off("DELETE_PAUSE") {
			p.resumeNs = nowNs + min(nowNs-p.beganNs, deletionPauseMaxNs)
		}
		p.beganNs, p.ready = 0, true
	}
	if p.ready && !v.front.HandingOff() && !v.Owner.Crowded() && !rule.Off("DELETE_PACE") {
		v.deletionStep(nowNs)
	}
}

// deletionStep frees the next blocks of deleted snapshots, unless it is time for a pause.
func (v *Volume) deletionStep(nowNs int64) {
	d, p := v.Conf.Data, &v.Map.upkeep.deletion
	if nowNs < p.resumeNs {
		return
	}
	if p.beganNs == 0 {
		p.beganNs, p.delaying = nowNs, false
	}
	p.ready = false
	v.Map.Blocks.Snapshots.Step(len(d.InSync()) == len(d.Members))
}
