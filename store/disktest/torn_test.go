package disktest

import (
	"bytes"
	"testing"

	"clade/raid"
	"clade/store"
)

// The newer copy of a region's checksums has rotted, and a power cut tears the checkpoint that makes both anew: of what it has written one sector is there. The
// older copy is whole, but knows nothing of a block that was written after it.
func TestATornPageInPlaceOfARottenOne(t *testing.T) {
	dev := memory()
	r := rigWithVolume(t, dev)
	for n := range raid.Seq(2) { // each into another copy
		r.write(1, n+1, 5+uint32(n), 1, n)
		r.commit(1, n+1)
		r.rest()
	}
	areas := r.areas()
	for copies := range int64(2) {
		at := areas.Pages.Offset + 4096*copies
		whole := dev.Clone(1)
		whole.Rot(at, sectorBytes)
		q := *r
		q.dev = whole
		q.open()
		q.strm[1]++
		q.prev[1] = q.want(&raid.ReqStart{}, raid.RepStarted).EndSeq
		q.write(1, 3, 9, 1, 2)
		q.commit(1, 3)
		torn, sector := whole.Clone(1), make([]byte, sectorBytes)
		q.rest()
		if _, err := whole.ReadAt(sector, at); err != nil {
			t.Fatal(err)
		}
		if _, err := torn.WriteThrough(sector, at); err != nil {
			t.Fatal(err)
		}
		q.dev = torn
		q.open()
		q.strm[1]++
		q.want(&raid.ReqStart{}, raid.RepStarted)
		q.expect(1, 3, 9, 3)
		if b := q.read(1, 3, 6); b != nil && !bytes.Equal(b, data(1, 2, 6)) {
			t.Errorf("copy %d: block 6 reads %x...", copies, b[:8])
		}
	}
}

// A power cut leaves the first page of a group, and in a block's place what lay there one round of the journal before: that is no whole group, though all
// blocks have the same checksum (B: C33).
func TestATornGroupIsNotWhole(t *testing.T) { tornGroup(t) }

func tornGroup(t testing.TB) {
	dev := New(testBytes, 1)
	r := rigWithVolume(t, dev)
	n := raid.Seq(0)
	for r.disk.Status().Checkpoints < 8 { // the journal has been written several times
		n++
		r.write(1, n, 5, 1, n-1)
	}
	before := dev.Clone(1)
	n++
	r.write(1, n, 5, 1, n-1)
	areas := r.areas()
	at, b := areas.Journal.Offset, make([]byte, raid.BlockBytes)
	for ; !bytes.Equal(b, data(1, n, 5)); at += raid.BlockBytes {
		if _, err := dev.ReadAt(b, at); err != nil {
			t.Fatal(err)
		}
	}
	at -= raid.BlockBytes
	if _, err := before.ReadAt(b, at); err != nil || raid.ChecksumOf(b) != raid.ChecksumOf(data(1, n, 5)) {
		t.Fatalf("no block lay there before (%v)", err)
	}
	if _, err := dev.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
	r.open()
	if rep, _ := r.takeover(1, 1, []raid.HistRange{{From: 1, To: 1, End: n - 1}}, n-1); rep.EndSeq != n-1 {
		t.Fatalf("record %d counts, with a block of another one", rep.EndSeq)
	}
}

// A disk has been idle for long, and its newest checkpoint has rotted unnoticed. A power cut in the midst of the next one does not cost the other, too: that
// would be the disk.
func TestACheckpointInPlaceOfARottenOne(t *testing.T) {
	if testing.Short() {
		t.Skip("takes many seconds")
	}
	for i := range int64(40) {
		place := i % 4
		for n := 1; ; n++ {
			dev := New(testBytes, uint64(i))
			r := rigWithVolume(t, dev)
			r.write(1, 1, 5, 1, 0)
			r.commit(1, 1)
			r.rest()
			at := place * 4096
			if place > 1 {
				image := r.areas().Image
				at = image.Offset + (place-2)*image.Bytes/2
			}
			dev.Rot(at, sectorBytes)
			r.now += 3600_000_000_000
			r.write(1, 2, 6, 1, 1)
			dev.CrashAt(n)
			for range 10 {
				r.now += 3_000_000_000
				_, _ = r.disk.Background(r.now)
				r.sync()
			}
			if !dev.Crashed() {
				break
			}
			dev.PowerOn()
			if _, err := store.Open(dev, store.Config{}); err != nil {
				t.Errorf("rotten at %d, cut at operation %d: %v", at, n, err)
			}
		}
	}
}
