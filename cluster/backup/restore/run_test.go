package restore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
)

// once calls an action before the next request that begins with prefix.
func (f *fake) once(prefix string, action func()) {
	f.fault = func(request string) error {
		if strings.HasPrefix(request, prefix) {
			f.fault = failAt("", nil)
			action()
		}
		return nil
	}
}

// all combines the changes of scenarios.
func all(changes ...func(*fake, *Request)) func(*fake, *Request) {
	return func(f *fake, q *Request) {
		for _, change := range changes {
			change(f, q)
		}
	}
}

// Hosts may be writing to the volume already.
func TestAVolumeThatIsFinishedAfterThePlanIsNotWritten(t *testing.T) {
	f := newFake()
	f.once("begin", func() { clear(f.receiving) })
	f.expect(t, requestFor(Volumes, backupOf("db", "e7.1", 1, settings{})),
		"skipped=true", "!write ", "!open id", "!error")
}

func TestDamageIsReportedAlthoughASalvageHasFinishedTheVolume(t *testing.T) {
	f := newFake()
	f.once("checkpoint", func() {
		clear(f.receiving)
		f.fault = failAt("write", backup.ErrDamaged)
	})
	f.expect(t, requestFor(Volumes, backupOf("db", "e7.1", 1, settings{})), "--salvage", "skipped=false")
}

func TestARepeatedRestoreKeepsWhatWasChangedSince(t *testing.T) {
	request := func() Request {
		s := attachedTo("a")
		s.Snapshots.Daily, s.Thick = 3, true
		q := requestFor(PartOfSite, backupOf("db", "e8.1", 1, s))
		q.Hosts = true
		return q
	}
	for name, s := range map[string]scenario{
		"killed before the schedule": {func(f *fake, _ *Request) { f.snapshotSchedule = &wire.Schedule{} },
			"daily=3|!thick|!serial numbers|!differs"},
		"another schedule": {func(f *fake, _ *Request) { f.snapshotSchedule = &wire.Schedule{Hourly: 1} }, "!daily"},
		"it is refused":    {func(f *fake, _ *Request) { f.fault = failAt("snapshots", errKilled) }, "killed"},
		"attached":         {func(f *fake, _ *Request) { f.Volumes[0].Attached = []string{"a"} }, "!attach"},
		"opened to all":    {func(f *fake, _ *Request) { f.Volumes[0].Access = api.AccessOpen }, "!attach"},
		"on another shelf": {func(f *fake, _ *Request) {
			f.Shelves, f.Volumes[0].Slot, f.Volumes[0].Address = f.Shelves[:1], 3, "e7.3"
		}, "!claim|db: e7.3|original's, e8.1"},
	} {
		t.Run(name, func(t *testing.T) {
			f, q := newFake(), request()
			f.expect(t, request(), "open id:1")
			s.change(f, &q)
			f.expect(t, q, strings.Split(s.want, "|")...)
		})
	}
}

func TestTheOriginalSiteKnowsBestWhoMayUseAVolume(t *testing.T) {
	original := func(trash *api.Trash) func(*fake, *Request) {
		return func(f *fake, _ *Request) {
			f.Volumes = []report.VolumeStatus{{Name: "renamed", Serial: "db", Access: api.AccessNobody, Trash: trash}}
		}
	}
	here := func(f *fake, _ *Request) { f.Cluster = "old" }
	runScenarios(t, func() Request { return requestFor(Volumes, backupOf("db", "e7.5", 1, settings{})) },
		map[string]scenario{
			"restricted since":    {all(here, original(nil)), "nobody|was open to all hosts"},
			"closed by the trash": {all(here, original(&api.Trash{})), "!nobody"},
			"at another site":     {original(nil), "!nobody"},
			"an unreadable backup": {func(_ *fake, q *Request) {
				later := backupOf("db", "e7.5", 2, attachedTo())
				later.Unreadable = true
				q.Series[0].Backups = append(q.Series[0].Backups, later)
			}, "!nobody"},
			"neither site has a SAN": {func(f *fake, q *Request) {
				f.Nodes = []report.NodeStatus{{NoSAN: true, NVMe: []string{"127.0.0.1:4420"}}}
				q.Jobs[0].Backup.Site.NoSAN = true
			}, "!nobody"},
			"a copy without hosts": {func(_ *fake, q *Request) {
				q.original().Restricted, q.Jobs[0].Members[0].Name = true, "copy"
			}, "nobody|!older release|!not open"},
		})
}

func TestNamesOfAGroupsVolumes(t *testing.T) {
	for name, c := range map[string]struct{ group, prefix, want string }{
		"the same group": {"pg", "", "db wal"},
		"a new group":    {"copy", "", "copy-db copy-wal"},
		"a prefix":       {"copy", "old_", "old_db old_wal"},
	} {
		j := &Job{Backup: scheduledGroup().Jobs[0].Backup, Group: c.group}
		j.AddAll(c.prefix)
		if got := strings.Join(j.names(), " "); got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestHooksFollowARestore(t *testing.T) {
	f := newFake()
	p, err := f.plan(t, scheduledGroup())
	if err != nil {
		t.Fatal(err)
	}
	var said []string
	say := func(text string) { said = append(said, strings.Fields(text)[0]) }
	err = p.Run(t.Context(), f, Hooks{Say: say, Ended: func(*Job) { say("ended") },
		Transfer: func(m *Member) (func(backup.Progress), func()) { return nil, func() { say(m.Name) } }})
	if want := []string{"adding", "db", "wal", "ended", "restored"}; err != nil || !slices.Equal(said, want) {
		t.Errorf("%q: %v", said, err)
	}
}

func TestACancelledRestoreBeginsNoFurtherVolume(t *testing.T) {
	f := newFake()
	p, err := f.plan(t,
		requestFor(Volumes, backupOf("db", "e7.1", 1, settings{}), backupOf("web", "e7.2", 2, settings{})))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	f.once("begin", func() {
		cancel()
		f.fault = failAt("write", errKilled)
	})
	if err := p.Run(ctx, f, Hooks{}); err == nil || p.Jobs[0].Err == nil || p.Jobs[1].Err != nil {
		t.Errorf("the restore ends with %v, and its jobs with %v and %v", err, p.Jobs[0].Err, p.Jobs[1].Err)
	}
}

func TestARestoreOfOneBackupNeedsItsSeries(t *testing.T) {
	f, b := newFake(), backupOf("db", "e7.1", 1, settings{})
	f.fault = failAt("list", errKilled)
	if err := One(t.Context(), nil, f, b, "", "pg", Hooks{}); !errors.Is(err, errKilled) {
		t.Errorf("without a listing: %v", err)
	}
	b.Unreadable = true
	if err := One(t.Context(), nil, f, b, "db", "db", Hooks{}); err == nil || errors.Is(err, errKilled) {
		t.Errorf("without a manifest: %v", err)
	}
}
