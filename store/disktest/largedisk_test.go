package disktest

import (
	"testing"

	"clade/raid"
)

// A checkpoint goes through all chunks when it begins, and when its group is durable. On a large
// disk, the node's core must do neither.
func TestCoreLeavesLargeCheckpoints(t *testing.T) {
	h := newHardRig(t, 64<<20, 1)
	h.disk.SetHardDisk(false) // which asks for a checkpoint
	made := h.disk.Status().Checkpoints
	h.disk.Hurry(true)
	h.post(&raid.ReqPrepare{Rec: h.record(1, 1, 0, 1)})
	if h.disk.SyncWanted() || !h.disk.Left() {
		t.Fatal("the core is to begin the checkpoint")
	}
	h.disk.Hurry(false)
	job := h.disk.BeginSync()
	h.disk.Hurry(true)
	if out := h.disk.EndSync(job, job.Run()); len(out) > 0 || !h.disk.Left() {
		t.Fatal("the core has ended the checkpoint's group")
	}
	h.disk.Hurry(false)
	out := append(h.disk.Step(h.now, nil), h.sync()...)
	if len(out) != 1 || out[0].Seq != 1 || h.disk.Status().Checkpoints != made+1 {
		t.Errorf("replies %+v, status %+v", out, h.disk.Status())
	}
}

func TestUsageVersionChangesOnlyWithWrites(t *testing.T) {
	h := newHardRig(t, 64<<20, 1)
	h.offer(1, 3, scattered())
	h.commit(1, 1)
	logged := h.disk.UsageVersion()
	h.rest()
	written := h.disk.UsageVersion()
	if written == logged || h.disk.Usage().WrittenMiB != 3 {
		t.Errorf("version %v after %v, with %+v", written, logged, h.disk.Usage())
	}
	h.verify()
	h.rest()
	if h.disk.UsageVersion() != written {
		t.Error("a disk that was only read has to be counted again")
	}
}
