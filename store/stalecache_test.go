//go:build linux

package store

import (
	"bytes"
	"testing"

	"clade/raid"
	"clade/store/device"
)

// staleDevice is a Device that keeps what was read, also when it is overwritten, until that is dropped: as Linux does with a block device
// that its own AIO writes while somebody else reads.
type staleDevice struct {
	device.Device
	kept map[int64][]byte
}

func (d *staleDevice) ReadAt(p []byte, off int64) (int, error) {
	n, err := d.Device.ReadAt(p, off)
	for at := 0; at+pageBytes <= n && off%pageBytes == 0; at += pageBytes {
		k := off + int64(at)
		if d.kept[k] == nil {
			d.kept[k] = bytes.Clone(p[at : at+pageBytes])
		}
		copy(p[at:], d.kept[k])
	}
	return n, err
}

func (d *staleDevice) Uncache(off, n int64) {
	for k := off; k < off+n; k += pageBytes {
		delete(d.kept, k)
	}
}

// A block whose kept copy is an old one is not damaged: it is read again.
func TestStaleCopiesAreReadAgain(t *testing.T) {
	dev := &staleDevice{Device: mustOpenFile(t, CreateTempFile(t, 64<<20)), kept: map[int64][]byte{}}
	MustFormat(t, dev, Identity{UUID: [16]byte{2}, Disk: 3}, FormatOptions{JournalBytes: 8 << 20, Force: true})
	clear(dev.kept)
	d := MustOpen(t, dev, Config{})
	defer func() { _ = d.Close() }()
	ask := func(r raid.DiskRequest) []raid.DiskReply {
		r.Env().Vol, r.Env().Disk, r.Env().From, r.Env().Epoch = 7, 3, 1, 1
		out := d.Step(0, []raid.DiskRequest{r})
		return append(out, d.SyncAll()...)
	}
	ask(&raid.ReqShards{Shards: []raid.ShardRef{{Gen: 1, Regions: 4}}})
	ask(&raid.ReqFence{})
	ask(&raid.ReqStart{Envelope: raid.Envelope{Stream: 1}})
	for n := raid.Seq(1); n <= 3; n++ {
		ask(&raid.ReqPrepare{Envelope: raid.Envelope{Stream: 1}, Commit: n - 1, Rec: &raid.Record{Epoch: 1, Seq: n, Prev: n - 1, BID: uint64(n),
			Parts: raid.DiskSet{3}, Blocks: []raid.Block{{Gen: 1, No: 5, Data: bytes.Repeat([]byte{byte(n)}, raid.BlockBytes)}}}})
		ask(&raid.ReqCommit{Envelope: raid.Envelope{Stream: 1}, Commit: n})
		for i := range 3 { // only then is the disk idle
			if _, err := d.Background(int64(n)*1e9 + int64(i)*1e8); err != nil {
				t.Fatal(err)
			}
		}
		out := ask(&raid.ReqRead{Envelope: raid.Envelope{Stream: 1}, S: n, Gen: 1, First: 4, Count: 3})
		if len(out) != 1 || len(out[0].Blocks) != 3 || out[0].Blocks[1] == nil || out[0].Blocks[1][0] != byte(n) {
			t.Fatalf("after record %d the block is not read", n)
		}
	}
	if s := d.Status(); s.Applied != 3 || s.BadBlocks != 0 {
		t.Fatalf("%+v", s)
	}
}
