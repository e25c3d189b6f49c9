package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"clade/raid/clustertime"
)

func wantError(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

// failAfter makes one request of a kind fail, after count have succeeded.
func (m *memory) failAfter(kind string, count int) {
	m.hook = func(request, _ string) error {
		if request != kind {
			return nil
		}
		if count--; count == -1 {
			return errInjected
		}
		return nil
	}
}

func TestCompactionIsBounded(t *testing.T) {
	f := inMemory(t, 80)
	f.write(0, 80)
	f.backUp()
	// Each part becomes half dead, and then all of them cross the threshold together.
	for _, step := range []struct{ first, count, read int }{{0, 4, 40}, {4, 1, 10 + 9}, {0, 0, 6}} {
		for part := range 10 {
			f.write(8*part+step.first, step.count)
		}
		if got := int(f.backUp().ReadBytes / BlockBytes); got != step.read {
			t.Fatalf("%+v: read %d blocks", step, got)
		}
	}
	f.row.NoCompact = true
	if got := f.backUp(); got.ReadBytes != 0 || got.Full {
		t.Fatalf("%+v", got)
	}
	f.restoreAll(5)
}

func TestSmallPartsAreMerged(t *testing.T) {
	p := newPlan(&blockSet{}, partBlocksMax, true)
	for i := range uint64(100) {
		p.keep([]part{{Data: extents{i, 1}}}, func(Object) bool { return false })
	}
	if p.dataBlocks != smallPartsMax || p.read.GetCardinality() != 100-smallPartsMax {
		t.Fatalf("kept %d, read %v", p.dataBlocks, p.read)
	}
}

func TestAnInterruptedRunIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inMemory(t, 80)
		f.write(0, 80)
		f.snapshot()
		dies := time.Now().Add(20 * time.Minute)
		f.memory.hook = func(request, name string) error {
			if request == "put" && strings.Contains(name, "part") {
				time.Sleep(3 * time.Minute)
			}
			if time.Now().After(dies) {
				return errInjected
			}
			return nil
		}
		_, err := f.Run(t.Context(), f.job())
		wantError(t, err, errInjected)
		f.memory.hook = nil
		f.restoreAll(0)
		result, err := f.Run(t.Context(), f.job())
		must(t, err)
		data := f.series().Newest().Volumes[0].DataBytes
		if result.ReadBytes != 48*BlockBytes || data != 80*BlockBytes {
			t.Fatalf("read %d of %d bytes, although four parts were indexed", result.ReadBytes, data)
		}
		f.restoreAll(1)
	})
}

func TestALateSweepDeletesNothingAdopted(t *testing.T) {
	f := inMemory(t, 32)
	first := f.backUp()
	f.backUp()
	f.write(0, 32)
	f.snapshot()
	f.memory.failAfter("put", 2)
	_, err := f.Run(t.Context(), f.job())
	wantError(t, err, errInjected)
	job := f.job()
	commit := job.Commit
	job.Commit = func(ctx context.Context, r *Result) error {
		must(t, commit(ctx, r))
		_, err := f.Run(ctx, f.job())
		return err
	}
	_, err = f.Forget(t.Context(), job, []string{first.Run})
	must(t, err)
	f.restoreAll(2)
}

func TestAnInterruptedDeletionLeavesWholeBackups(t *testing.T) {
	f := inMemory(t, 16)
	for i := range 4 {
		f.write(4*i, 4)
		f.backUp()
	}
	f.memory.failAfter("delete", 3)
	wantError(t, f.DeleteSeries(t.Context(), testSeries), errInjected)
	must(t, f.restore(f.series().Newest()))
	must(t, f.DeleteSeries(t.Context(), testSeries))
	if left := f.memory.names(""); !slices.Equal(left, []string{markerName}) {
		t.Fatal(left)
	}
}

func TestARewoundClusterMustStartANewSeries(t *testing.T) {
	f := inMemory(t, 8)
	f.backUp()
	old := f.row
	f.backUp()
	must(t, f.CheckSeries(t.Context(), testSeries, 2, f.row.Committed))
	wantError(t, f.CheckSeries(t.Context(), testSeries, 3, newRun(3)), ErrDiverged)
	f.row = old
	_, err := f.Run(t.Context(), f.job())
	wantError(t, err, ErrDiverged)
	f.restoreAll(2)
	f.memory.data[testSeries+"/"+newRun(2)+"/part-000001"] = []byte{1}
	wantError(t, f.CheckSeries(t.Context(), testSeries, 2, old.Committed), ErrDiverged)
}

func TestRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inMemory(t, 8)
		f.row.Keep = Keep{Daily: 1}
		for i, want := range []int{1, 2, 2, 3, 2} { // one is kept, and one is in its day of grace
			f.row.Pinned = i == 3
			f.write(0, 8)
			if kept := f.backUp().Backups; kept != 1 {
				t.Fatalf("%d are kept", kept)
			}
			f.restoreAll(want)
			time.Sleep(day)
		}
	})
}

func TestRetentionCountsPeriodsThatHaveBackups(t *testing.T) {
	var list []Retained
	take := func(at time.Time, manual bool) (kept []string) {
		list = append(list, Retained{Run: at.Format("06-01-02T15"), Time: at, Manual: manual})
		list = Keep{Hourly: 1, Daily: 2, Weekly: 2, Monthly: 3}.apply(list, clustertime.Clock{NowMs: at.UnixMilli()})
		for _, b := range list {
			if b.Expired.IsZero() {
				kept = append(kept, b.Run)
			}
		}
		return kept
	}
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for i := range 199 {
		take(at, i == 5)
		at = at.Add(12 * time.Hour)
	}
	for _, want := range []string{
		"26-01-03T12 26-02-01T00 26-03-01T00 26-03-30T00 26-04-01T00 26-04-06T00 26-04-09T00 26-04-10T00 26-04-10T12",
		"26-01-03T12 26-03-01T00 26-04-01T00 26-04-06T00 26-04-10T00 36-04-10T12", // the clock has jumped
	} {
		if got := strings.Join(take(at, false), " "); got != want {
			t.Fatalf("got  %s\nwant %s", got, want)
		}
		at = at.AddDate(10, 0, 0)
	}
}

func TestLocksFollowRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inMemory(t, 32)
		f.lock = 8 * day
		f.row.Keep = Keep{Daily: 2, Monthly: 1}
		f.write(0, 32)
		for range 25 {
			f.write(0, 8)
			needed := nameSet{}
			for _, b := range f.manifest(f.backUp().Run).Retained {
				if b.Expired.IsZero() {
					needed.add(f.manifest(b.Run))
				}
			}
			for name := range needed {
				if left := time.Until(f.memory.locks[testSeries+"/"+name]); left < 8*day || left > 10*day {
					t.Fatalf("%s is locked for %v", name, left)
				}
			}
			time.Sleep(day)
		}
		wantError(t, f.DeleteSeries(t.Context(), testSeries), ErrLocked)
		f.restoreAll(9)
	})
}

func TestUploadsKeepToTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inMemory(t, 256)
		f.limiter.SetLimit(burstBytes)
		f.write(0, 256)
		start := time.Now()
		if f.backUp(); time.Since(start) < 3*time.Second || time.Since(start) > 5*time.Second {
			t.Fatalf("four bursts took %v", time.Since(start))
		}
	})
}

func TestACorrectedScheduleRevivesBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inMemory(t, 8)
		for _, hourly := range []int{9, 9, 1, 9, 9} {
			f.row.Keep = Keep{Hourly: hourly}
			f.backUp()
			time.Sleep(20 * time.Hour)
		}
		f.restoreAll(5)
	})
}

func TestARepairOutlivesItsDay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := twoBackups(t)
		f.row.Keep = Keep{Monthly: 1}
		delete(f.memory.data, f.memory.names("part")[0])
		repair := f.backUp().Run
		for range 3 {
			time.Sleep(day)
			f.backUp()
		}
		must(t, f.restore(Backup{Manifest: *f.manifest(repair)}))
	})
}

func TestAVolumeThatLeavesAGroupKeepsABackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inMemory(t, 8)
		f.row.Group = "pg"
		f.row.Keep = Keep{Daily: 1}
		f.snapshot()
		wal := f.row.Members[0]
		wal.Name, wal.Serial = "wal", "2"
		f.row.Members = append(f.row.Members, wal)
		_, err := f.Run(t.Context(), f.job())
		must(t, err)
		for range 3 {
			time.Sleep(day)
			f.backUp()
		}
		chosen, _, err := Site([]Series{f.series()}, Query{}, time.Time{})
		if err != nil || len(chosen) != 2 || chosen[0].Name() != "pg" || chosen[1].Name() != "wal" {
			t.Fatalf("%+v, %v", chosen, err)
		}
	})
}

func TestDeletionWorksInAFullRepository(t *testing.T) {
	f := twoBackups(t)
	quota := len(f.memory.data)
	f.memory.hook = func(request, _ string) error {
		if request == "put" && len(f.memory.data) >= quota {
			return ErrFull
		}
		return nil
	}
	_, err := f.Forget(t.Context(), f.job(), []string{f.series().Backups[0].Run})
	must(t, err)
	f.restoreAll(1)
}

// unreadable is a fully written snapshot of that size.
type unreadable uint64

func (size unreadable) Changes(_ context.Context, _ string, add func(Span)) error {
	add(Span{0, uint64(size)})
	return nil
}

func (unreadable) Read(context.Context, []Span, []byte) error { return errInjected }

func TestAnOversizedGroupFailsBeforeAnyRead(t *testing.T) {
	f := inMemory(t, 1)
	size := f.partBlocks * BlockBytes * backupPartsMax
	for serial, want := range []string{"injected", "100 TiB"} {
		v := Volume{Serial: fmt.Sprint(serial), Snapshot: "s", Size: size}
		f.row.Members = append(f.row.Members, Member{Volume: v, Source: unreadable(size)})
		if _, err := f.Run(t.Context(), f.job()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAJumpOfTheClockNeitherExpiresNorDeletesBackups(t *testing.T) {
	start := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	later := start.AddDate(1, 0, 0)
	list := []Retained{{Run: "expired", Time: start.Add(-2 * day), Expired: start},
		{Run: "yesterday", Time: start.Add(-day)}, {Run: "today", Time: start}, {Run: "jumped", Time: later}}
	clock := clustertime.Clock{NowMs: later.UnixMilli()}
	if got := (Keep{Daily: 2}).apply(list, clock); len(got) != 3 || got[0].Expired.IsZero() {
		t.Errorf("after a real year: %v", got)
	}
	clock.Jumps = []clustertime.Jump{{AtMs: clock.NowMs, SkippedMs: later.Sub(start).Milliseconds(), Steps: 1}}
	if got := (Keep{Daily: 2}).apply(list, clock); !slices.Equal(got, list) {
		t.Errorf("after a jump: %v", got)
	}
	clock.NowMs = start.AddDate(-1, 0, 0).UnixMilli()
	if got := (Keep{Daily: 2}).apply(list, clock); len(got) != 4 {
		t.Errorf("after a jump back: %v", got)
	}
}

func TestRetentionCountsTheDaysOfItsZone(t *testing.T) {
	// 01:30 in Berlin falls twice on one day in UTC when daylight saving time begins.
	first := time.Date(2027, 3, 28, 0, 30, 0, 0, time.UTC)
	list := []Retained{{Run: "28", Time: first}, {Run: "29", Time: first.Add(23 * time.Hour)},
		{Run: "30", Time: first.Add(47 * time.Hour)}}
	for zone, want := range map[string][]string{"": {"29"}, "Europe/Berlin": nil} {
		if got := (Keep{Daily: 7, Timezone: zone}).surplus(list, new(Job).clock()); !slices.Equal(got, want) {
			t.Errorf("in %q, %v are surplus", zone, got)
		}
	}
}
