package owner_test

import (
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

func init() {
	stories = append(stories, story{"GRACE", aDiskGetsTheTimeThatLoadExplains},
		story{"GRACE_LINK", aDiskGetsTheTimeThatLoadExplains}, story{"SLOW_DELAYS", aSlowDiskStaysOutUntilItIsFast},
		story{"PROBATION", aSlowDiskStaysOutUntilItIsFast}, story{"SLOW_AVOIDED", eachVolumeDecidesByItsRedundancy},
		story{"GRACE_FENCE", aTakeoverWaitsForASaturatedDisk})
}

func judgedTrace(t testing.TB, m int) (*trace, *tracedOwner) {
	tr := newTrace(t, Layout{K: 2, M: m, UnitBytes: BlockBytes})
	tr.scheduler = &Scheduler{}
	w := tr.serve()
	w.write(0, 1)
	return tr, w
}

func verdictOnC(h DiskHealth) *Activity {
	h.Disk = diskC
	return &Activity{Disks: []DiskHealth{h}}
}

// hear lets time pass, while another node repeats a report.
func (tr *trace) hear(a *Activity, ns int64) {
	for range ns / (50 * ms) {
		tr.scheduler.PeerActivity(tr.now, a)
		tr.pass(50 * ms)
	}
}

func aDiskGetsTheTimeThatLoadExplains(t testing.TB) {
	prompt, stuck := []DiskHealth{{Disk: diskC}}, []DiskHealth{{Disk: diskC, DiskSpeed: DiskSpeed{WriteNs: second}}}
	for name, c := range map[string]struct {
		report *Activity
		wantNs int64
	}{
		"no verdict":     {&Activity{Bytes: 16 << 20}, second},
		"saturated disk": {verdictOnC(DiskHealth{GraceNs: 7 * second}), 7 * second},
		"upper limit":    {verdictOnC(DiskHealth{GraceNs: 50 * second}), 30 * second},
		"saturated link": {&Activity{Bytes: 16 << 20, Disks: prompt}, 12 * second},
		"idle link":      {&Activity{Disks: prompt}, second},
		"stuck disk":     {&Activity{Bytes: 16 << 20, Disks: stuck}, second},
	} {
		tr, w := judgedTrace(t, 1)
		for _, delayNs := range []int64{600 * ms, 60 * second} { // the first delay must earn nothing
			untilNs := tr.now + delayNs
			w.mute = func(r *DiskReply) bool {
				tr.scheduler.PeerActivity(tr.now, c.report)
				return r.Disk == diskC && tr.now < untilNs
			}
			if ns, wantNs := w.waits(0, 2), min(delayNs, c.wantNs); ns < wantNs-100*ms || ns > wantNs+100*ms {
				t.Fatalf("%s: a write has waited for %d ms", name, ns/ms)
			}
		}
	}
}

func aTakeoverWaitsForASaturatedDisk(t testing.TB) {
	for graceNs, stays := range map[int64]bool{4 * second: false, 6 * second: true} {
		tr, w := judgedTrace(t, 1)
		w.kill()
		w = tr.takeover()
		untilNs := tr.now + 5*second
		w.mute = func(r *DiskReply) bool { return r.Disk == diskC && tr.now < untilNs }
		tr.hear(verdictOnC(DiskHealth{GraceNs: graceNs}), 4500*ms)
		if w.o.Admitting() == stays {
			t.Fatalf("with a grace of %d ms, the takeover waits: %t", graceNs/ms, !stays)
		}
		if stays {
			tr.hear(verdictOnC(DiskHealth{GraceNs: graceNs}), second)
			w.mustKeepAllDisks()
		}
	}
}

func aSlowDiskStaysOutUntilItIsFast(t testing.TB) {
	tr, w := judgedTrace(t, 1)
	slow := verdictOnC(DiskHealth{Verdict: DiskSlow, Probation: true})
	w.mute = w.queued(700*ms, diskC)
	for i := range 20 {
		w.begin(2*i, 2)
		tr.hear(slow, 50*ms)
	}
	w.mustKeepAllDisks()
	if tr.hear(slow, 1500*ms); !tr.inSync(diskA, diskB) {
		t.Fatalf("the slow disk has not been dropped: %+v", w.o.Status())
	}
	w.mute = nil
	if tr.hear(verdictOnC(DiskHealth{Probation: true}), 5*second); !tr.inSync(diskA, diskB) {
		t.Fatal("the disk has rejoined during its probation")
	}
	if tr.hear(verdictOnC(DiskHealth{}), 3*second); !tr.inSync(diskA, diskB, diskC) {
		t.Fatal("the disk has not rejoined after its probation")
	}
}

func eachVolumeDecidesByItsRedundancy(t testing.TB) {
	slow := verdictOnC(DiskHealth{Verdict: DiskSlow, Probation: true, Persistent: true})
	for m := 1; m <= 2; m++ {
		tr, w := judgedTrace(t, m)
		w.mute = w.queued(60*ms, diskC)
		tr.hear(slow, 50*ms)
		w.begin(0, 2)
		if tr.hear(slow, 5*second); tr.v.InSync().Has(diskC) != (m == 1) {
			t.Fatalf("2+%d: in sync are %v", m, tr.v.InSync())
		}
		tr.lose(diskA)
		if tr.hear(slow, 5*second); !tr.v.InSync().Has(diskC) {
			t.Fatalf("2+%d: the slow disk is not used although another one has failed", m)
		}
	}
}
