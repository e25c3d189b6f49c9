package disktest

import (
	"bytes"
	"errors"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// aside returns the job that writes in place what may be.
func (r *rig) aside() *store.SyncJob {
	r.t.Helper()
	for range 3 { // only then is the disk idle
		r.now += 3_000_000_000
		_, job, err := r.disk.BeginBackground(r.now)
		if err != nil {
			r.t.Fatal(err)
		}
		if job != nil && job.Applies() {
			return job
		}
	}
	r.t.Fatal("nothing is written in place")
	return nil
}

// Who reads as of a time before a record whose blocks are just being written in place gets what was there, or what is there and an answer that
// says so, but is not told that the block is damaged (B: C14).
func TestReadWhileApplied(t *testing.T) { readWhileApplied(t) }

func readWhileApplied(t testing.TB) {
	for _, written := range []bool{false, true} {
		r := rigWithVolume(t, memory())
		r.write(1, 1, 5, 1, 0)
		r.commit(1, 1)
		r.rest()
		r.write(1, 2, 5, 1, 1)
		r.commit(1, 2)
		job := r.aside()
		if written {
			_ = job.Run()
		}
		r.expect(1, 2, 5, 2)
		rep := r.want(&raid.ReqRead{Envelope: raid.Envelope{Vol: 1}, S: 1, Gen: 1, First: 5, Count: 1}, raid.RepRead)
		if b := rep.Blocks[0]; b == nil || rep.R < 2 && !bytes.Equal(b, data(1, 1, 5)) || rep.R >= 2 && !bytes.Equal(b, data(1, 2, 5)) {
			t.Fatalf("written %v: as of 1 the block is bad (%v) or wrong, r %d", written, b == nil, rep.R)
		}
		r.disk.EndSync(job, job.Run())
		r.expect(1, 2, 5, 2)
		if n := r.disk.Status().BadBlocks; n != 0 {
			t.Fatalf("written %v: %d blocks are called bad", written, n)
		}
	}
}

// While records are written in place the disk takes others, of the same blocks too, and a power cut at any of these moments takes nothing.
func TestWritesWhileApplied(t *testing.T) {
	for cut := range 3 {
		dev := memory()
		r := rigWithVolume(t, dev)
		for n := raid.Seq(1); n <= 20; n++ {
			r.write(1, n, uint32(n), 1, n-1)
		}
		r.commit(1, 20)
		job := r.aside()
		r.write(1, 21, 3, 2, 20)
		if cut > 0 {
			_ = job.Run()
		}
		r.write(1, 22, 4, 1, 21)
		if cut > 1 {
			r.disk.EndSync(job, job.Run())
		}
		dev.Crash()
		r.open()
		if _, st := r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 22}}, 22); st.Damaged || st.EndSeq != 22 {
			t.Fatalf("cut %d: %+v", cut, st)
		}
		for no := uint32(1); no <= 20; no++ {
			want := raid.Seq(no)
			switch no {
			case 3:
				want = 21
			case 4:
				want = 22
			}
			r.expect(1, 22, no, want)
		}
	}
}

// A disk that cannot write in place has failed, and has lost nothing when it can again.
func TestFailureWhileApplied(t *testing.T) {
	dev := device.NewFaultDevice(memory())
	r := rigWithVolume(t, dev)
	r.write(1, 1, 5, 1, 0)
	r.commit(1, 1)
	job := r.aside()
	dev.Set(device.Faults{Write: errors.New("no sector left")})
	r.disk.EndSync(job, job.Run())
	if !errors.Is(r.disk.Failed(), store.ErrFailed) {
		t.Fatalf("failed: %v", r.disk.Failed())
	}
	if out := r.post(&raid.ReqRead{Envelope: raid.Envelope{Vol: 1}, S: 1, Gen: 1, First: 5, Count: 1}); len(out) != 1 || out[0].Nack != raid.NackGone {
		t.Fatalf("%+v", out)
	}
	dev.Set(device.Faults{})
	r.open()
	r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 1}}, 1)
	r.expect(1, 1, 5, 1)
}

// A Read as of a record whose block was left out for that of a later one finds what is older than both in place: then r says that it is not
// what was asked for (A.3 Read, B: C14).
func TestReadAsOfWhatWasLeftOut(t *testing.T) {
	r := newRig(t, New(256<<20, 1))
	if err := store.Format(r.dev, ID, store.FormatOptions{JournalBytes: 64 << 20, Force: true}); err != nil {
		t.Fatal(err)
	}
	r.open()
	r.create(1)
	r.write(1, 1, 5, 1, 0)
	r.commit(1, 1)
	r.rest()
	const last = 9
	r.write(1, 2, 5, 200, 1)
	for seq := raid.Seq(3); seq < last; seq++ { // so many that the last one is of another piece
		r.write(1, seq, 256+uint32(seq%3)*256, 200, seq-1)
	}
	r.write(1, last, 5, 1, last-1)
	r.commit(1, last)
	job := r.aside()
	r.disk.EndSync(job, job.Run())
	rep := r.want(&raid.ReqRead{Envelope: raid.Envelope{Vol: 1}, S: 2, Gen: 1, First: 5, Count: 1}, raid.RepRead)
	if rep.R <= 2 && !bytes.Equal(rep.Blocks[0], data(1, 2, 5)) {
		t.Fatalf("as of 2 and with r %d the block is not that of record 2, but of record 1: %v", rep.R, bytes.Equal(rep.Blocks[0], data(1, 1, 5)))
	}
}
