package store_test

import (
	"syscall"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
	"clade/store/disktest"
)

// aheadDevice notes what is read before anybody has said that it will be.
type aheadDevice struct {
	*disktest.Device
	said map[int64]bool
	cold int // reads in place of which nothing was said
	told int
	full bool // its queue: it reads nothing by itself
}

func (d *aheadDevice) EndedReads(out []*device.Read) []*device.Read {
	out = d.Device.EndedReads(out)
	for _, r := range out {
		if d.full {
			r.Err = syscall.EAGAIN
		}
	}
	return out
}

func (d *aheadDevice) Prefetch(off, n int64) {
	d.told++
	for at := off; at < off+n; at += raid.BlockBytes {
		d.said[at] = true
	}
}

func (d *aheadDevice) ReadAt(p []byte, off int64) (int, error) {
	if !d.said[off] {
		d.cold++
	}
	return d.Device.ReadAt(p, off)
}

// Before a Step reads anything in place, the device learns of all that the Step will read there, and of nothing else.
func TestReadsOfAStepAreUnderWayTogether(t *testing.T) {
	u := newNowDisk(t)
	rec := &raid.Record{Epoch: 1, Seq: 1, BID: 1, Parts: raid.DiskSet{3}}
	for no := range uint32(40) {
		rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: 2 * no, Data: make([]byte, raid.BlockBytes)})
	}
	stream := raid.Stream(1)
	request := func(r raid.DiskRequest) raid.DiskRequest {
		r.Env().Vol, r.Env().Disk, r.Env().From, r.Env().Epoch, r.Env().Stream = 7, 3, 1, 1, stream
		return r
	}
	u.Step(1, []raid.DiskRequest{request(&raid.ReqPrepare{Rec: rec}), request(&raid.ReqCommit{Commit: 1})})
	u.SyncAll()
	for now := int64(1e9); u.Status().Applied == 0 || u.Status().Checkpoints < 2; now += 1e9 {
		if _, err := u.Background(now); err != nil || now > 1e11 {
			t.Fatal(now, err, u.Status())
		}
		u.SyncAll()
	}
	dev := &aheadDevice{Device: u.dev.Device, said: map[int64]bool{}}
	u.Disk = store.MustOpen(t, dev, store.Config{})
	step := func(reqs ...raid.DiskRequest) []raid.DiskReply {
		out := u.Step(2, reqs)
		return append(out, u.SyncAll()...)
	}
	stream++
	step(request(&raid.ReqStart{}))
	read := func(no uint32) raid.DiskRequest {
		return request(&raid.ReqRead{S: 1, Gen: 1, First: no, Count: 1})
	}
	step(read(0)) // the region's page is known from now on
	dev.cold = 0
	var reqs []raid.DiskRequest
	for no := range uint32(60) { // every other one was never written
		reqs = append(reqs, read(no+2))
	}
	reqs = append(reqs, read(1<<20)) // there is none
	if out := step(reqs...); len(out) != len(reqs) || out[0].Kind != raid.RepRead {
		t.Fatalf("%d answers to %d Reads: %+v", len(out), len(reqs), out[0])
	}
	if dev.cold > 0 || dev.told != 30 {
		t.Errorf("%d blocks were read without a word before, %d were told of; of 30", dev.cold, dev.told)
	}

	u.ReadAsync(0)
	dev.full, dev.told = true, 0
	clear(dev.said)
	out := step(reqs...)
	for i := 0; i < 100 && u.Reading(); i++ { // a runner collects only while the disk is reading
		out = append(out, u.EndReads()...)
	}
	if u.Reading() {
		t.Error("the disk still reports reads in flight")
	}
	if len(out) != len(reqs) || dev.cold > 1 || dev.told < 29 { // the last one ends alone
		t.Errorf("the device's queue is full: %d answers, %d blocks were read without a word before, %d were told of; of 30", len(out), dev.cold, dev.told)
	}
}
