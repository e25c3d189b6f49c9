package store

import (
	"bytes"
	"cmp"
	"testing"

	"clade/raid"
)

// smallDisk has the started volumes 7 and 8, with two regions each. Requests are for volume 7
// unless they name another one.
type smallDisk struct {
	*Disk
	t      *testing.T
	medium *flawedDevice
	config Config
}

var (
	smallIdentity = Identity{Cluster: [16]byte{1}, UUID: [16]byte{2}, Disk: 3}
	twoRegions    = []raid.ShardRef{{Gen: 1, Regions: 2}}
)

func newSmallDisk(t *testing.T, config Config) *smallDisk {
	d := &smallDisk{t: t, medium: newFlawedDevice(20 << 20), config: config}
	MustFormat(t, d.medium, smallIdentity, FormatOptions{})
	d.Disk = MustOpen(t, d.medium, config)
	for vol := raid.VolumeID(7); vol <= 8; vol++ {
		d.post(&raid.ReqShards{Envelope: raid.Envelope{Vol: vol}, Shards: twoRegions})
		d.do(&raid.ReqStart{Envelope: raid.Envelope{Vol: vol}})
	}
	return d
}

// post executes a request without a sync. Its epoch and stream default to 1.
func (d *smallDisk) post(q raid.DiskRequest) []raid.DiskReply {
	e := q.Env()
	e.Vol, e.Epoch, e.Stream = cmp.Or(e.Vol, 7), cmp.Or(e.Epoch, 1), cmp.Or(e.Stream, 1)
	return d.Step(d.clockNs, []raid.DiskRequest{q})
}

func (d *smallDisk) do(q raid.DiskRequest) []raid.DiskReply { return append(d.post(q), d.SyncAll()...) }

func (d *smallDisk) volume() *volume { return d.vols.find(7) }

// next returns the next batch, already committed. It fills blocks with its seq.
func (d *smallDisk) next(first, count uint32) *raid.ReqPrepare {
	prev := d.volume().endseq()
	rec := &raid.Record{Epoch: 1, Seq: prev + 1, Prev: prev}
	for i := range count {
		rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: first + i, Data: filled(byte(rec.Seq))})
	}
	return &raid.ReqPrepare{Rec: rec, Commit: rec.Seq}
}

func filled(value byte) []byte { return bytes.Repeat([]byte{value}, raid.BlockBytes) }

func (d *smallDisk) write(first, count uint32) { d.do(d.next(first, count)) }

// reopen opens the disk again, and starts volume 7.
func (d *smallDisk) reopen() {
	d.t.Helper()
	d.Disk = MustOpen(d.t, d.medium, d.config)
	d.do(&raid.ReqStart{})
}

// idle lets the disk finish its background work.
func (d *smallDisk) idle() {
	d.t.Helper()
	for range 8 {
		if _, err := d.Background(d.clockNs + checkpointNs); err != nil {
			d.t.Fatal(err)
		}
		d.SyncAll()
	}
}

func (d *smallDisk) checkpoint() {
	d.t.Helper()
	if err := d.saved.make(d.clockNs); err != nil {
		d.t.Fatal(err)
	}
}

// read returns the newest version of a block, or nil if it is bad.
func (d *smallDisk) read(no uint32) []byte {
	return d.post(&raid.ReqRead{S: d.volume().endseq(), Gen: 1, First: no, Count: 1})[0].Blocks[0]
}

// expect checks that the volume is undamaged, and which batch has written a block.
func (d *smallDisk) expect(no uint32, seq byte) {
	d.t.Helper()
	if got := d.read(no); !bytes.Equal(got, filled(seq)) || d.volume().damaged {
		d.t.Errorf("block %d begins with %v, want %d; damaged: %t", no, got[:min(len(got), 1)], seq, d.volume().damaged)
	}
}

// pageCopies returns the place of both copies of the checksums of volume 7's first region.
func (d *smallDisk) pageCopies() []byte {
	return d.medium.b[d.super.pageOffset(d.volume().shards[0].at(0), 0):][:2*pageBytes]
}

// fill returns a Fill of the first blocks of region 0 as of the newest batch.
func (d *smallDisk) fill(count uint32, value byte) *raid.ReqFill {
	q := &raid.ReqFill{S: d.volume().endseq(), R: d.volume().endseq(), Gen: 1}
	for no := range count {
		q.Blocks = append(q.Blocks, raid.Block{Gen: 1, No: no, Data: filled(value)})
	}
	return q
}
