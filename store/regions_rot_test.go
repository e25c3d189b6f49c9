package store_test

import (
	"bytes"
	"encoding/binary"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// A checksum page that rots while memory has it is written anew when somebody asks what has changed, as scrubbing does: else a whole region
// would be worth nothing after the next start.
func TestARottenPageIsWrittenAnew(t *testing.T) {
	u := newNowDisk(t)
	stream := raid.Stream(1)
	ask := func(r raid.DiskRequest) []raid.DiskReply {
		r.Env().Vol, r.Env().Disk, r.Env().From, r.Env().Epoch, r.Env().Stream = 7, 3, 1, 1, stream
		return append(u.Step(1, []raid.DiskRequest{r}), u.SyncAll()...)
	}
	now := int64(1e9)
	write := func(seq raid.Seq, no uint32) { // and has a checkpoint made
		ask(&raid.ReqPrepare{Commit: seq - 1, Rec: &raid.Record{Epoch: 1, Seq: seq, Prev: seq - 1, BID: uint64(seq), Parts: raid.DiskSet{3},
			Blocks: []raid.Block{{Gen: 1, No: no, Data: bytes.Repeat([]byte{byte(seq)}, raid.BlockBytes)}}}})
		ask(&raid.ReqCommit{Commit: seq})
		for before := u.Status().Checkpoints; u.Status().Applied < uint64(seq) || u.Status().Checkpoints == before; now += 1e9 {
			if _, err := u.Background(now); err != nil || now > 1e12 {
				t.Fatal(now, err, u.Status())
			}
			u.SyncAll()
		}
	}
	write(1, 1)
	areas := store.MustAreas(t, u.dev)
	u.dev.Rot(areas.Pages.Offset, 512)
	ask(&raid.ReqRegions{Gen: 1, S: 1})
	write(2, raid.BlocksPerRegion) // of another region
	u.Disk = store.MustOpen(t, u.dev, store.Config{})
	stream++
	ask(&raid.ReqStart{})
	if b := ask(&raid.ReqRead{Gen: 1, S: 2, First: 1, Count: 1})[0].Blocks[0]; len(b) == 0 || b[0] != 1 {
		t.Error("the region is lost")
	}
}

// A page of which a part has rotted still says when its region changed last, as long as the first sectors of both copies are good. Else the region
// counts as changed just now, and so does each time that somebody is resynced what was whole.
func TestARottenPageSaysWhenItsRegionChanged(t *testing.T) {
	for _, c := range []struct {
		sector int64 // of the newer copy
		want   raid.Seq
	}{{3, 2}, {0, 3}} {
		u := newWritten(t, disktest.New(64<<20, 1), 1)
		now := int64(1e12)
		apply := func(seq raid.Seq, no uint32) { // and has a checkpoint made
			u.prepare(7, seq-1, seq-1, rec(1, seq, seq-1, no))
			u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: seq, Touch: seq})
			for before := u.d.Status().Checkpoints; u.d.Status().Checkpoints == before; now += 1e9 {
				if _, err := u.d.Background(now); err != nil || now > 2e12 {
					t.Fatal(now, err)
				}
				u.do(&raid.ReqVerify{Envelope: raid.Envelope{Epoch: 1}})
			}
		}
		apply(2, 2)
		apply(3, raid.BlocksPerRegion) // of another region
		areas := store.MustAreas(t, u.dev)
		versions := make([]byte, 8192)
		if _, err := u.dev.ReadAt(versions, areas.Pages.Offset); err != nil {
			t.Fatal(err)
		}
		at := areas.Pages.Offset
		if binary.LittleEndian.Uint64(versions[8:]) < binary.LittleEndian.Uint64(versions[4096+8:]) {
			at += 4096
		}
		if dev := u.dev.(*disktest.Device); c.sector > 0 {
			dev.Rot(at+512*c.sector, 1)
		} else {
			dev.Erase(at, 512)
		}
		u.open()
		hist := []raid.HistRange{{From: 1, To: 1, End: 3}}
		u.takeover(7, 2, 1, hist, 3)
		ask := func(epoch raid.Epoch, s, want raid.Seq) {
			t.Helper()
			out := u.do(&raid.ReqRegions{Envelope: raid.Envelope{Epoch: epoch, Stream: 1}, S: s, Gen: 1})
			if len(out) != 1 || out[0].Kind != raid.RepRegions || out[0].Regions[0] != want {
				t.Errorf("sector %d: %+v, want %d", c.sector, out, want)
			}
		}
		ask(2, 3, c.want)
		if b := u.read(7, 2, 3, 1, 1)[0]; b != nil {
			t.Errorf("sector %d: what has no checksum is believed", c.sector)
		}
		repair := []raid.Block{{Gen: 1, No: 1, Data: fillBlock(9)}}
		u.do(&raid.ReqFill{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, S: 3, R: 1, Gen: 1, Blocks: repair}) // it makes the page anew
		ask(2, 3, c.want)
	}
}
