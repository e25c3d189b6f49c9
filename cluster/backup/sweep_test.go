package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"clade/raid/clustertime"
)

func TestWhichBackupsAreSurplus(t *testing.T) {
	noon := time.Date(2001, 1, 1, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		keep    Keep
		edit    func(list []Retained) // of a, b, c and d, which were taken in one day
		surplus string
	}{
		"between the first and the newest": {Keep{Daily: 1}, func([]Retained) {}, "b c"},
		"no retention":                     {Keep{Timezone: "UTC"}, func([]Retained) {}, ""},
		"a manual one":                     {Keep{Daily: 1}, func(l []Retained) { l[1].Manual = true }, "c"},
		"which stands for no period":       {Keep{Daily: 1}, func(l []Retained) { l[0].Manual = true }, "c"},
		"the last of a volume":             {Keep{Daily: 1}, func(l []Retained) { l[2].Final = true }, "b"},
		"the first is damaged":             {Keep{Daily: 1}, func(l []Retained) { l[0].Damaged = true }, "c"},
		"an earlier day":                   {Keep{Daily: 1}, func(l []Retained) { l[0].Time = noon.Add(-day) }, "a c"},
	} {
		var list []Retained
		for i, run := range strings.Fields("a b c d") {
			list = append(list, Retained{Run: run, Time: noon.Add(time.Duration(i) * time.Minute)})
		}
		c.edit(list)
		got := c.keep.surplus(list, clustertime.Clock{NowMs: noon.UnixMilli()})
		if strings.Join(got, " ") != c.surplus {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestASurplusBackupStaysForADay(t *testing.T) {
	now := time.Date(2001, 1, 1, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct{ expired, want time.Time }{
		"just expired":           {time.Time{}, now},
		"an hour ago":            {now.Add(-time.Hour), now.Add(-time.Hour)},
		"a day ago":              {now.Add(-day), time.Time{}},
		"the clock was set back": {now.Add(2 * day), now},
	} {
		list := []Retained{{Run: "a", Time: now.Add(-9 * day), Expired: c.expired}, {Run: "b", Time: now}}
		got := Keep{Daily: 1}.apply(list, clustertime.Clock{NowMs: now.UnixMilli()})
		if kept := len(got) == 2; kept == c.want.IsZero() || !got[0].Expired.Equal(c.want) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// withThreeBackups returns a series whose backups share no data, and their runs.
func withThreeBackups(t *testing.T) (f *fixture, runs []string) {
	f = inMemory(t, 8)
	for range 3 {
		f.write(0, 8)
		runs = append(runs, f.backUp().Run)
	}
	return f, runs
}

func TestADeletionThatIsRefusedOrInDoubtDeletesNothing(t *testing.T) {
	refusing := func(request, part string) func(*fixture, *Job, []string) {
		return func(f *fixture, _ *Job, _ []string) { f.memory.hook = failing(request, part, errInjected) }
	}
	for name, c := range map[string]struct {
		forget int
		state  func(f *fixture, job *Job, runs []string)
	}{
		"the newest backup":     {2, func(*fixture, *Job, []string) {}},
		"a restore reads":       {0, func(_ *fixture, job *Job, _ []string) { job.Pinned = true }},
		"nothing is committed":  {0, func(_ *fixture, job *Job, _ []string) { job.Committed = "" }},
		"another run has begun": {0, func(f *fixture, _ *Job, _ []string) { f.row.Number++ }},
		"the listing fails":     {0, refusing("list", "")},
		"the upload fails":      {0, refusing("put", "")},
		"a deletion fails":      {0, refusing("delete", "manifest")},
		"a kept manifest is gone": {0, func(f *fixture, _ *Job, runs []string) {
			delete(f.memory.data, testSeries+"/"+manifestName(runs[1]))
		}},
		"a manifest that repeats the newest backup": {0, func(f *fixture, job *Job, runs []string) {
			_, err := f.Forget(t.Context(), *job, runs[:1])
			must(t, err)
			*job, runs[0] = f.job(), f.row.Committed
		}},
		"the origin of the newest manifest": {2, func(f *fixture, job *Job, runs []string) {
			_, err := f.Forget(t.Context(), *job, runs[:1])
			must(t, err)
			*job = f.job()
		}},
	} {
		f, runs := withThreeBackups(t)
		job := f.job()
		c.state(f, &job, runs)
		before := f.memory.names("")
		result, err := f.Forget(t.Context(), job, runs[c.forget:][:1])
		if err == nil && result.SweepError == nil {
			t.Errorf("%s: the deletion succeeds", name)
		}
		gone := slices.DeleteFunc(before, func(name string) bool { return f.memory.data[name] != nil })
		if len(gone) > 0 {
			t.Errorf("%s: %v are deleted", name, gone)
		}
	}
}

func TestReclaimingSparesWhatARestoreOrARetentionNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		keep   Keep
		pinned bool
		left   int
	}{
		"surplus backups": {Keep{Monthly: 1}, false, 2},
		"a restore reads": {Keep{Monthly: 1}, true, 3},
		"all are kept":    {Keep{}, false, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, runs := withThreeBackups(t)
				job := f.job()
				job.Keep, job.Pinned = c.keep, c.pinned
				_, err := f.Reclaim(t.Context(), job, job.Number)
				must(t, err)
				f.restoreAll(c.left)
				if committed := f.row.Committed != runs[2]; committed != (c.left < 3) {
					t.Errorf("a run is committed: %t", committed)
				}
			})
		})
	}
}

func TestALockedBackupKeepsItsData(t *testing.T) {
	f, runs := withThreeBackups(t)
	f.memory.locks[testSeries+"/"+manifestName(runs[0])] = time.Now().Add(day)
	wantError(t, f.DeleteSeries(t.Context(), testSeries), ErrLocked)
	f.restoreAll(1)
}

// afterCommit makes a job call f between its commit and its sweep.
func afterCommit(job Job, f func()) Job {
	commit := job.Commit
	job.Commit = func(ctx context.Context, r *Result) error {
		defer f()
		return commit(ctx, r)
	}
	return job
}

// failing returns a hook that fails one kind of request for the names that contain part.
func failing(request, part string, err error) func(string, string) error {
	return func(r, name string) error {
		if r == request && strings.Contains(name, part) {
			return err
		}
		return nil
	}
}

func TestASweepThatMeetsTroubleSaysSoAndKeepsTheData(t *testing.T) {
	for name, c := range map[string]struct {
		trouble func(f *fixture)
		want    error
	}{
		"the listing fails": {func(f *fixture) { f.memory.hook = failing("list", "", errInjected) }, errInjected},
		"a part stays":      {func(f *fixture) { f.memory.hook = failing("delete", "part", errInjected) }, errInjected},
		"a part is locked":  {func(f *fixture) { f.memory.hook = failing("delete", "part", ErrLocked) }, ErrLocked},
		"another cluster writes": {func(f *fixture) {
			f.memory.data[testSeries+"/"+manifestName(newRun(2))] = []byte{1}
		}, ErrDiverged},
	} {
		f, runs := withThreeBackups(t)
		parts := f.memory.names("part")
		result, err := f.Forget(t.Context(), afterCommit(f.job(), func() { c.trouble(f) }), runs[:1])
		must(t, err)
		if left := f.memory.names("part"); !errors.Is(result.SweepError, c.want) || !slices.Equal(left, parts) {
			t.Errorf("%s: the sweep ends with %v and leaves %v", name, result.SweepError, left)
		}
	}
}

// An expired backup can still be restored, or be revived by a corrected schedule.
func TestOnlyAnExpiredBackupWhoseManifestIsGoneLosesItsDataEarly(t *testing.T) {
	for name, c := range map[string]struct {
		damage func(objects map[string][]byte, manifest string)
		stays  bool
	}{
		"intact":     {func(map[string][]byte, string) {}, true},
		"unreadable": {func(objects map[string][]byte, manifest string) { objects[manifest][40] ^= 1 }, true},
		"gone":       {func(objects map[string][]byte, manifest string) { delete(objects, manifest) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, runs := withThreeBackups(t)
				f.row.Keep = Keep{Monthly: 1}
				f.snapshot()
				_, err := f.Run(t.Context(), afterCommit(f.job(), func() {
					c.damage(f.memory.data, testSeries+"/"+manifestName(runs[1]))
				}))
				must(t, err)
				if left := f.memory.names(runs[1] + "/part"); (len(left) > 0) != c.stays {
					t.Errorf("its parts are %v", left)
				}
			})
		})
	}
}

func TestReclaimingDeletesTheUploadsThatNoRunCanResume(t *testing.T) {
	for name, c := range map[string]struct {
		pending uint64 // the failed run is the fourth
		hook    func(request, name string) error
		want    error
		stay    bool
	}{
		"their snapshot is gone": {5, nil, nil, false},
		"their snapshot remains": {4, nil, nil, true},
		"they are locked":        {5, failing("delete", "", ErrLocked), nil, true},
		"the deletion fails":     {5, failing("delete", "", errInjected), errInjected, true},
		"the listing fails":      {5, failing("list", "", errInjected), errInjected, true},
	} {
		f, _ := withThreeBackups(t)
		f.write(0, 8)
		f.snapshot()
		f.memory.hook = failing("put", "manifest", errInjected)
		_, err := f.Run(t.Context(), f.job())
		wantError(t, err, errInjected)
		f.memory.hook = c.hook
		_, err = f.Reclaim(t.Context(), f.job(), c.pending)
		if parts := len(f.memory.names("part")); !errors.Is(err, c.want) || (parts == 4) != c.stay {
			t.Errorf("%s: %v, and %d parts are left", name, err, parts)
		}
		f.memory.hook = nil
		f.restoreAll(3)
	}
}

func TestASeriesIsDeletedAsFarAsPossible(t *testing.T) {
	for name, c := range map[string]struct {
		state func(f *fixture, manifest string)
		want  error
		parts int
	}{
		"all of it": {func(*fixture, string) {}, nil, 0},
		"the listing fails": {func(f *fixture, _ string) { f.memory.hook = failing("list", "", errInjected) },
			errInjected, 3},
		"a locked manifest is damaged": {func(f *fixture, manifest string) {
			f.memory.locks[manifest] = time.Now().Add(day)
			f.memory.data[manifest][40] ^= 1
		}, ErrLocked, 0},
		"one part is locked": {func(f *fixture, _ string) {
			f.memory.locks[f.memory.names("part")[0]] = time.Now().Add(day)
		}, ErrLocked, 1},
	} {
		f, runs := withThreeBackups(t)
		c.state(f, testSeries+"/"+manifestName(runs[0]))
		err := f.DeleteSeries(t.Context(), testSeries)
		if parts := f.memory.names("part"); !errors.Is(err, c.want) || len(parts) != c.parts {
			t.Errorf("%s: %v, and %v are left", name, err, parts)
		}
	}
}
