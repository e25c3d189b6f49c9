package owner

import "testing"

// jobShare returns the share of the time in which a job's steps run beside a host that sends one
// request after the other. With blocks, the host's requests make no progress during a step.
func jobShare(job Job, stepNs, requestNs int64, blocks bool) float64 {
	var p Scheduler
	q := queue{scheduler: &p, reads: []*request{{host: true}}}
	var endStep func(int64)
	var stepEndNs, sentNs, leftNs, busyNs int64
	totalNs := max(100*stepNs, 60*second)
	for now := second; now < second+totalNs; now += ms {
		p.advance(now)
		q.noteWaitingHosts(now)
		if endStep != nil && now >= stepEndNs {
			endStep(now)
			endStep = nil
		}
		if leftNs <= 0 {
			q.hosts.served(sentNs, &p)
			q.hosts.admitted(now, &p)
			sentNs, leftNs = now, requestNs
		}
		if endStep == nil && now > second+2*hostStreak*requestNs {
			endStep, _ = p.BeginStep(now, job, 128)
			stepEndNs = now + stepNs
		}
		if endStep != nil {
			busyNs += ms
		}
		if endStep == nil || !blocks {
			leftNs -= ms
		}
	}
	return float64(busyNs) / float64(totalNs)
}

func TestJobsYieldToHostsAndStillAdvance(t *testing.T) {
	for _, c := range []struct {
		name              string
		job               Job
		stepNs, requestNs int64
		blocks            bool
		most              float64
	}{
		{"a deletion that stops the host", ReclaimJob, 2 * ms, ms, true, 0.35},
		{"a deletion that costs nothing", ReclaimJob, 2 * ms, ms, false, 0.55},
		{"a scrub that costs nothing", scrubJob, 2 * ms, ms, false, 0.35},
		{"a scrub of slow disks", scrubJob, second, 50 * ms, true, 0.4},
		{"a scrub beside long queues", scrubJob, 100 * ms, 1500 * ms, false, 0.3},
	} {
		if share := jobShare(c.job, c.stepNs, c.requestNs, c.blocks); share > c.most || share < 0.1 {
			t.Errorf("%s runs for %.2f of the time", c.name, share)
		}
	}
}

func TestVolumesTakeTurnsToScrub(t *testing.T) {
	var p Scheduler
	end, _ := p.beginScrub(second, 0)
	_, simultaneous := p.beginScrub(second, 0)
	end(second + ms)
	_, again := p.beginScrub(second+ms, second)
	if _, next := p.beginScrub(second+ms, 0); simultaneous || again || !next {
		t.Errorf("two at a time: %t; the first volume again: %t; then the other: %t", simultaneous, again, next)
	}
}
