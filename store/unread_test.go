package store_test

import (
	"errors"
	"strings"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
	"clade/store/disktest"
)

// TestReadsFailForAWhile: a cable is loose. What is written meanwhile, and what the owner wants to repair, must not cost the regions whose checksums
// cannot be read just then. Only if that lasts they are given up, and what is in them is damage until it is written.
func TestReadsFailForAWhile(t *testing.T) {
	for _, lasts := range []bool{false, true} {
		u, dev := unreadable(t)
		u.prepare(7, 1, 1, rec(2, 2, 1, 1))
		u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, Commit: 2, Touch: 2})
		now := int64(1e12)
		step := func(ns int64) {
			now += ns
			u.d.Step(now, []raid.DiskRequest{&raid.ReqVerify{Envelope: raid.Envelope{Vol: 7, Disk: 3, Epoch: 2}}})
			for i := range int64(3) { // the first one sees only that it is idle
				u.background(now + (i+1)*1e9)
			}
		}
		step(0)
		repair := []raid.Block{{Gen: 1, No: 2, Data: fillBlock(9)}}
		if out := u.do(&raid.ReqFill{Envelope: raid.Envelope{Epoch: 2, Stream: 1, ID: 5}, S: 2, R: 2, Gen: 1, Blocks: repair}); len(out) != 1 || out[0].Kind != raid.RepNack {
			t.Fatalf("a repair: %+v", out)
		}
		if lasts {
			for range 4 {
				step(10e9)
			}
		}
		dev.Set(device.Faults{})
		step(2e9)
		u.quiesce()
		b := u.read(7, 2, 2, 1, 3)
		if b[0] == nil || b[0][4] != 2 {
			t.Errorf("lasts %v: what was written meanwhile is %v", lasts, b[0] != nil)
		}
		if (b[1] == nil) != lasts || (b[2] == nil) != lasts {
			t.Errorf("lasts %v: what was there before is damage: %v, %v", lasts, b[1] == nil, b[2] == nil)
		}
	}
}

// TestAWholeRegionNeedsNoChecksums: what a resync brings replaces a region, so it need not wait until the region's checksums can be read.
func TestAWholeRegionNeedsNoChecksums(t *testing.T) {
	u, dev := unreadable(t)
	var region []raid.Block
	for no := range uint32(raid.BlocksPerRegion) {
		region = append(region, raid.Block{Gen: 1, No: no, Data: fillBlock(9)})
	}
	fill := &raid.ReqFill{Envelope: raid.Envelope{Epoch: 2, Stream: 1, ID: 5}, S: 1, R: 1, Gen: 1, Blocks: region}
	if out := u.do(fill); len(out) != 1 || out[0].Kind != raid.RepFilled {
		t.Fatalf("%+v", out)
	}
	dev.Set(device.Faults{})
	u.quiesce()
	u.open()
	u.takeover(7, 3, 2, []raid.HistRange{{From: 1, To: 1, End: 1}, {From: 2, To: 2, End: 1}}, 1)
	for no, b := range u.read(7, 3, 1, 0, raid.BlocksPerRegion) {
		if b == nil || b[0] != 9 {
			t.Fatalf("block %d is lost", no)
		}
	}
}

// TestAFullJournalDoesNotWaitForChecksums: records have to go in place then, whether or not the checksums there can be read.
func TestAFullJournalDoesNotWaitForChecksums(t *testing.T) {
	u, dev := unreadable(t)
	dev.Set(device.Faults{})
	at := pagesAt(t, dev, []byte("CLPG"))[0]
	dev.Set(device.Faults{Read: errors.New("bad sectors"), From: at, To: at + 8192})
	n := raid.Seq(2)
	for before := u.d.Status().Checkpoints; u.d.Status().Checkpoints == before; n++ {
		if out := u.prepare(7, n-1, n-1, rec(2, n, n-1, 1)); len(out) != 1 || out[0].Kind != raid.RepAck || n > 1e5 {
			t.Fatalf("seq %d: %+v", n, out)
		}
	}
	dev.Set(device.Faults{})
	b := u.read(7, 2, n-2, 1, 2)
	if b[0] == nil || b[0][4] != byte(n-2) {
		t.Error("what was written meanwhile is lost")
	}
	if b[1] != nil {
		t.Error("what cannot be vouched for is not damage")
	}
}

// TestAnOutageCostsNoBlocks: while nothing can be read a disk that is written to takes what its journal has room for, and no more. It gives up no checksums
// for that.
func TestAnOutageCostsNoBlocks(t *testing.T) {
	u, dev := unreadable(t)
	now, n := int64(1e12), raid.Seq(2)
	for refused := false; !refused; n++ {
		out := u.prepare(7, n-1, n-1, rec(2, n, n-1, 8+uint32(n)%1000)) // none is soon overwritten
		refused = len(out) == 1 && out[0].Kind == raid.RepNack
		if !refused && (len(out) != 1 || out[0].Kind != raid.RepAck) || n > 1e5 {
			t.Fatalf("seq %d: %+v", n, out)
		}
		if n%100 == 0 {
			now += 1e6
			u.background(now)
		}
	}
	if s := u.d.Status(); s.JournalBytes < s.JournalSize/2 {
		t.Errorf("refused with %d of %d bytes in use", s.JournalBytes, s.JournalSize)
	}
	dev.Set(device.Faults{})
	last := n - 2
	for range 4 {
		now += 1e9
		u.background(now)
	}
	for region := range uint32(4) {
		for i, b := range u.read(7, 2, last, region*raid.BlocksPerRegion, raid.BlocksPerRegion) {
			if b == nil {
				t.Fatalf("block %d of region %d is lost", i, region)
			}
		}
	}
	if out := u.prepare(7, last, last, rec(2, last+1, last, 1)); len(out) != 1 || out[0].Kind != raid.RepAck {
		t.Errorf("afterwards: %+v", out)
	}
}

// TestAnAnswerSaysWhyItGoesWithoutABlock: whether a drive has to be replaced depends on that.
func TestAnAnswerSaysWhyItGoesWithoutABlock(t *testing.T) {
	read := &raid.ReqRead{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, S: 1, Gen: 1, First: 1, Count: 6}
	why := func(u *user, want string) {
		t.Helper()
		if out := u.do(read); len(out) != 1 || out[0].Kind != raid.RepRead || !strings.Contains(out[0].Err, want) || (want == "") != (out[0].Err == "") {
			t.Errorf("%q instead of %q", out[0].Err, want)
		}
	}
	u, dev := unreadable(t)
	dev.Set(device.Faults{})
	why(u, "")
	at := pagesAt(t, dev, rec(1, 1, 0, 3).Blocks[0].Data)
	place := at[len(at)-1] // before it comes the journal
	dev.Set(device.Faults{Read: errors.New("bad sector"), From: place, To: place + 1})
	why(u, "block 3 cannot be read")
	dev.Set(device.Faults{})
	if _, err := dev.WriteAt([]byte{0xFF}, place+7); err != nil {
		t.Fatal(err)
	}
	why(u, "block 3 has checksum")
	why(newWithoutChecksums(t), "the checksums of region 0 are lost")
}

// newWritten returns a disk with a volume of which some blocks are in place.
func newWritten(t *testing.T, dev device.Device, blocks ...uint32) *user {
	u := newVolume(t, dev)
	u.prepare(7, 0, 0, rec(1, 1, 0, blocks...))
	u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: 1, Touch: 1})
	u.quiesce()
	return u
}

// unreadable returns a disk with a volume of blocks 1 to 3 in epoch 2, and nothing in its caches, that cannot read.
func unreadable(t *testing.T) (*user, *device.FaultDevice) {
	dev := device.NewFaultDevice(disktest.New(64<<20, 1))
	u := newWritten(t, dev, 1, 2, 3)
	u.open()
	u.takeover(7, 2, 1, []raid.HistRange{{From: 1, To: 1, End: 1}}, 1)
	dev.Set(device.Faults{Read: errors.New("no answer")})
	return u, dev
}

// TestEachOutageIsWaitedFor: a page that could not be read for a moment an hour ago is not given up at once when that happens again.
func TestEachOutageIsWaitedFor(t *testing.T) {
	u, dev := unreadable(t)
	at := func(now int64, r raid.DiskRequest) []raid.DiskReply {
		r.Env().Vol, r.Env().Disk, r.Env().From = 7, 3, 1
		out := u.d.Step(now, []raid.DiskRequest{r})
		return append(out, u.d.SyncAll()...)
	}
	read := func(now int64) [][]byte {
		return at(now, &raid.ReqRead{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, S: 1, Gen: 1, First: 1, Count: 3})[0].Blocks
	}
	read(1e12)          // fails
	read(1e12 + 3600e9) // an hour later, again for a moment
	dev.Set(device.Faults{})
	for i, b := range read(1e12 + 3601e9) {
		if b == nil {
			t.Errorf("block %d is given up", i+1)
		}
	}
}

// TestAnIdleDiskDoesNotWriteForEver what it cannot note the checksum of, but gives the region up in the end, though nobody asks it for anything.
func TestAnIdleDiskDoesNotWriteForEver(t *testing.T) {
	u, dev := unreadable(t)
	mem := dev.Device.(*disktest.Device)
	u.prepare(7, 1, 1, rec(2, 2, 1, 1))
	u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 2, Stream: 1}, Commit: 2, Touch: 2})
	before := mem.Ops()
	for ms := int64(1); ms <= 120_000; ms++ { // two minutes
		u.background(ms * 1e6)
	}
	if n := mem.Ops() - before; n > 1000 {
		t.Errorf("%d writes of one block", n)
	}
	if n := u.d.Status().Applied; n == 0 {
		t.Error("not given up after two minutes")
	}
}

// TestChecksumsThatAreJustNotReadableAreNotMadeAnew: both copies of them would be written at once, and a power cut could tear both (S5).
func TestChecksumsThatAreJustNotReadableAreNotMadeAnew(t *testing.T) {
	slowAndAlone(t)
	for _, asked := range []bool{false, true} {
		lost := 0
		for seed := uint64(1); seed <= 300; seed++ {
			mem := disktest.New(64<<20, seed)
			dev := device.NewFaultDevice(mem)
			u := newWritten(t, dev, 1, 100, 200)
			u.read(7, 1, 1, 1, 3)
			if asked {
				dev.Set(device.Faults{Read: errors.New("no answer")})
				u.do(&raid.ReqRegions{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, S: 1, Gen: 1})
				dev.Set(device.Faults{})
			}
			u.prepare(7, 1, 1, rec(1, 2, 1, 600)) // another region
			u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: 2, Touch: 2})
			mem.CrashAt(1 + int(seed%8))
			for i := range int64(20) {
				if _, err := u.d.Background(1e9 * (i + 100)); err != nil {
					break
				}
			}
			mem.PowerOn()
			u.open()
			u.takeover(7, 2, 1, []raid.HistRange{{From: 1, To: 1, End: 2}}, 2)
			for _, b := range u.read(7, 2, 2, 1, 1) {
				if b == nil {
					lost++
				}
			}
		}
		if lost > 0 {
			t.Errorf("asked %v: the region is damage after %d of 300 power cuts", asked, lost)
		}
	}
}

// TestAPatientOpen refuses a disk rather than take for damage what may be readable soon: checksums that the journal changes, or the journal.
func TestAPatientOpen(t *testing.T) {
	for _, what := range []string{"checksums", "journal"} {
		for _, patient := range []bool{true, false} {
			dev := device.NewFaultDevice(disktest.New(64<<20, 1))
			u := newWritten(t, dev, 1, 2, 3)
			u.prepare(7, 1, 1, rec(1, 2, 1, 1))
			u.do(&raid.ReqCommit{Envelope: raid.Envelope{Epoch: 1, Stream: 1}, Commit: 2, Touch: 2})
			areas := store.MustAreas(t, dev)
			a := areas.Pages
			if what == "journal" {
				a = areas.Journal
			}
			dev.Set(device.Faults{Read: errors.New("no answer"), From: a.Offset, To: a.Offset + a.Bytes})
			if _, err := store.Open(dev, store.Config{Patient: patient}); errors.Is(err, store.ErrUnread) != patient || !patient && err != nil {
				t.Fatalf("%s, patient %v: %v", what, patient, err)
			}
			dev.Set(device.Faults{})
			u.open()
			rep, _ := u.takeover(7, 2, 1, []raid.HistRange{{From: 1, To: 1, End: 2}}, 2)
			if lost := rep.Damaged || u.read(7, 2, 2, 2, 1)[0] == nil; lost == patient {
				t.Errorf("%s, patient %v: lost %v", what, patient, lost)
			}
		}
	}
}

// One bad superblock is no outage: the disk still makes space in its journal.
func TestABadSuperblockIsNoOutage(t *testing.T) {
	for _, bad := range []int64{0, 4096} {
		medium := disktest.New(64<<20, 1)
		dev := device.NewFaultDevice(medium)
		u := newWritten(t, dev, 1, 2, 3)
		u.open()
		u.takeover(7, 2, 1, []raid.HistRange{{From: 1, To: 1, End: 1}}, 1)
		medium.Latent(pagesAt(t, dev, []byte("CLPG"))[0], 8192)
		dev.Set(device.Faults{Read: errors.New("bad sector"), From: bad, To: bad + 4096})
		for n, before := raid.Seq(2), u.d.Status().Applied; u.d.Status().Applied == before; n++ {
			out := u.prepare(7, n-1, n-1, rec(2, n, n-1, 8+uint32(n)%200))
			if len(out) != 1 || out[0].Kind != raid.RepAck {
				t.Fatalf("superblock at %d, seq %d: %+v", bad, n, out)
			}
		}
	}
}
