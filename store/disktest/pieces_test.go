package disktest

import (
	"testing"

	"clade/raid"
)

// What a checkpoint in pieces covers does not count as durable because a group is: the power fails while nobody empties the device's cache.
func TestGroupsCoverNothingElse(t *testing.T) { groupsCover(t) }

func groupsCover(t testing.TB) {
	dev := memory()
	r := rigWithVolume(t, dev)
	newest := map[uint32]raid.Seq{}
	for n := raid.Seq(1); n <= 1200; n++ {
		no := uint32(n * 37 % 1000)
		newest[no], newest[no+1] = n, n
		r.post(&raid.ReqPrepare{Envelope: raid.Envelope{Vol: 1}, Rec: r.record(1, n, no, 2), Commit: n - 1})
		job := r.disk.BeginSync()
		r.disk.EndSync(job, job.Run())
		r.background()
		if n%100 > 0 {
			continue
		}
		cut := *r
		cut.dev, cut.epoch = dev.Clone(uint64(n)), map[raid.VolumeID]raid.Epoch{1: 1}
		cut.strm, cut.prev = map[raid.VolumeID]raid.Stream{}, map[raid.VolumeID]raid.Seq{}
		cut.dev.(*Device).Crash()
		cut.open()
		if rep, _ := cut.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: n}}, n); rep.Damaged {
			t.Fatalf("damaged after %d", n)
		}
		for no, seq := range newest {
			cut.expect(1, n, no, seq)
		}
	}
}
