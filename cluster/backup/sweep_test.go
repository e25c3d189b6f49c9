package backup

import (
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
	errDown := errors.New("the server refuses")
	failing := func(request, part string) func(*fixture, *Job, []string) {
		return func(f *fixture, _ *Job, _ []string) {
			f.memory.hook = func(r, name string) error {
				if r == request && strings.Contains(name, part) {
					return errDown
				}
				return nil
			}
		}
	}
	for name, c := range map[string]struct {
		forget int
		state  func(f *fixture, job *Job, runs []string)
	}{
		"the newest backup":     {2, func(*fixture, *Job, []string) {}},
		"a restore reads":       {0, func(_ *fixture, job *Job, _ []string) { job.Pinned = true }},
		"nothing is committed":  {0, func(_ *fixture, job *Job, _ []string) { job.Committed = "" }},
		"another run has begun": {0, func(f *fixture, _ *Job, _ []string) { f.row.Number++ }},
		"the listing fails":     {0, failing("list", "")},
		"the upload fails":      {0, failing("put", "")},
		"a deletion fails":      {0, failing("delete", "manifest")},
		"a kept manifest is gone": {0, func(f *fixture, _ *Job, runs []string) {
			delete(f.memory.data, testSeries+"/"+manifestName(runs[1]))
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
