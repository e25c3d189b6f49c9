package restore

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
)

func TestAClusterThatCannotRestoreGetsNoPlan(t *testing.T) {
	for want, change := range map[string]func(*fake){
		"finished upgrade": func(f *fake) { f.FeatureLevel-- },
		"switched off":     func(f *fake) { f.Problems = []report.Problem{{Key: report.SiteOffKey}} },
	} {
		f := newFake()
		change(f)
		_, err := NewPlan(t.Context(), Cluster{f, f, f, f, f, fakeBackups{f}}, scheduledGroup())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestEveryDifferenceFromTheOriginalIsListed(t *testing.T) {
	original := func(s settings) func(*fake, *Request) {
		return func(_ *fake, q *Request) { s.Address, s.Slot = "e7.5", 5; *q.original() = s }
	}
	copyOf := func(s settings) func(*fake, *Request) {
		return func(f *fake, q *Request) { original(s)(f, q); q.Jobs[0].Members[0].Name = "copy" }
	}
	backedUp := settings{Backups: []api.BackupSchedule{{Repository: "nas", Volume: "db"}}}
	runScenarios(t, func() Request { return requestFor(Volumes, backupOf("db", "e7.5", 1, settings{})) },
		map[string]scenario{
			"none": {nil, "open id:1|!it is|!its |!it has|!limit|!snapshots|!group|!serial numbers"},
			"the same settings": {original(settings{UnitBytes: 4096, MACs: 2, Layout: "2+1", FailureDomain: "node"}),
				"!instead"},
			"another domain": {original(settings{Layout: "2+1", FailureDomain: "rack"}),
				"instead of 2+1 across racks"},
			"thick":             {original(settings{Thick: true}), "original was thick"},
			"a clone":           {original(settings{CloneOf: "base"}), "a clone of base"},
			"replicated":        {original(settings{Replicated: true}), "it is not replicated"},
			"a copy of that":    {copyOf(settings{Replicated: true}), "!replicated|!address differs"},
			"a bandwidth limit": {original(settings{MBps: 5}), "limit id:1"},
			"backed up":         {original(backedUp), "its backup schedule is not restored|!back up"},
			"a copy needs none": {copyOf(backedUp), "!backup schedule"},
			"nor the original site": {func(f *fake, q *Request) { original(backedUp)(f, q); f.Cluster = "old" },
				"!backup schedule|db e7.1"},
			"out of its group": {func(_ *fake, q *Request) { q.Jobs[0].Backup.Volumes[0].Group = "pg" },
				"not in group pg"},
			"strict since": {func(_ *fake, q *Request) {
				q.Series[0].Backups = append(q.Series[0].Backups, backupOf("db", "e7.5", 2, settings{Strict: true}))
			}, "strict=true"},
			"but at another site": {func(_ *fake, q *Request) {
				later := backupOf("db", "e7.5", 2, settings{Strict: true})
				later.Cluster = "other"
				q.Series[0].Backups = append(q.Series[0].Backups, later)
			}, "strict=false"},
			"chosen access": {func(f *fake, q *Request) {
				original(attachedTo("a"))(f, q)
				q.Chosen.Access = api.AccessOpen
			}, "e7.5 open|!attach"},
		})
}

func TestASiteGetsBackOnlyTheSettingsThatItLacks(t *testing.T) {
	runScenarios(t, func() Request {
		q := scheduledGroup()
		q.Jobs[0].Backup.Site.DefaultStrict = true
		return q
	}, map[string]scenario{
		"a part of it": {func(_ *fake, q *Request) { q.Scope = PartOfSite },
			"only --all restores|serial numbers|!default |!hosts and attachments"},
		"all of it": {nil, "default nobody\ndefault \n|hosts and attachments are not restored|!register"},
		"it has them": {func(f *fake, _ *Request) { f.DefaultAccess, f.DefaultStrict = api.AccessNobody, true },
			"!default "},
		"a renamed group": {func(_ *fake, q *Request) { q.Jobs[0].Group = "copy" }, "group copy [db wal]|!daily"},
		"the group has other members": {func(f *fake, _ *Request) {
			f.Groups = append(f.Groups, api.Group{Name: "pg", Volumes: []string{"db"}})
		}, "exists with other members|!create"},
		"another group has them": {func(f *fake, _ *Request) {
			f.Groups = append(f.Groups, api.Group{Name: "other", Volumes: []string{"x"}})
		}, "open id:2|!error"},
		"one member fails": {func(f *fake, _ *Request) {
			f.repositories = []api.BackupRepository{{Name: "nas", URL: "/nas"}}
			f.fault = failAt("create wal", errKilled)
		}, "killed|back up all volumes|!write |!back up group"},
	})
}

func TestOneFailureStopsOtherVolumesOnlyIfTheyWouldFailToo(t *testing.T) {
	for name, s := range map[string]scenario{
		"a refusal": {func(f *fake, _ *Request) { f.fault = failAt("write run1", errKilled) },
			"db is incomplete|open id:2"},
		"damage": {func(f *fake, _ *Request) { f.fault = failAt("write run1", backup.ErrDamaged) },
			"open id:2|!open id:1"},
		"an outage": {func(f *fake, _ *Request) { f.fault = failAt("write run1", errNoAnswer) },
			"has stopped|!write run2"},
		"unmounted": {func(f *fake, _ *Request) { f.fault = failAt("write run1", backup.ErrNoRepository) },
			"!write run2"},
		"no volumes": {func(f *fake, _ *Request) { f.fault = failAt("create db", errNoAnswer) },
			"has stopped|!create web"},
		"a host": {func(f *fake, q *Request) { q.Hosts, f.fault = true, failAt("register a", errKilled) },
			"host a|!create"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				q := requestFor(WholeSite, backupOf("db", "e7.1", 1, settings{}),
					backupOf("web", "e7.2", 2, settings{}))
				s.change(f, &q)
				f.expect(t, q, strings.Split(s.want, "|")...)
			})
		})
	}
}

// Hosts may have written to it since.
func TestAFinishedVolumeIsNeverWrittenAgain(t *testing.T) {
	first, second := backupOf("db", "e7.1", 1, settings{IOPS: 1}), backupOf("db", "e7.1", 2, settings{})
	const untouched = "!write |!open id|!limit|!create"
	for name, s := range map[string]scenario{
		"the same backup": {func(f *fake, _ *Request) { f.freeBytes = 0 }, untouched + "|!error"},
		"as a rollback":   {func(_ *fake, q *Request) { q.Exclusive = true }, untouched + "|volume db exists"},
		"a newer backup": {func(_ *fake, q *Request) {
			*q = requestFor(Volumes, second)
			q.Newest, q.Series[0].Backups = true, []backup.Backup{first, second}
		}, untouched + "|volume db exists"},
	} {
		t.Run(name, func(t *testing.T) {
			f, q := newFake(), requestFor(Volumes, first)
			f.expect(t, requestFor(Volumes, first), "open id:1")
			s.change(f, &q)
			f.expect(t, q, strings.Split(s.want, "|")...)
		})
	}
}

func TestAnAbortedTransferIsNoSuccess(t *testing.T) {
	for name, meanwhile := range map[string]func(*fake){
		"discarded":                func(f *fake) { f.receiving[1] = &wire.Receiving{Discarded: true} },
		"replaced by another copy": func(f *fake) { clear(f.receiving); f.Volumes[0].CopyOf = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			f.fault = func(request string) error {
				if request != "write run1 block 2" {
					return nil
				}
				meanwhile(f)
				return errKilled
			}
			f.expect(t, requestFor(Volumes, backupOf("db", "e7.1", 1, settings{})), "is incomplete", "!open id")
		})
	}
}

func TestAHostIsAttachedOnlyIfItIsStillTheSameMachine(t *testing.T) {
	runScenarios(t, func() Request {
		q := requestFor(PartOfSite, backupOf("db", "e7.1", 1, attachedTo("a")))
		q.Hosts = true
		return q
	}, map[string]scenario{
		"only needed hosts": {nil, "register a|attach id:1 a|!register b|!NVMe key"},
		"removed since": {func(_ *fake, q *Request) { q.Jobs[0].Backup.Site.Hosts = nil },
			"has been removed|!attach id"},
		"no NVMe listener": {func(_ *fake, q *Request) { q.original().Attachments[0].NVMe = true },
			"listens|!attach id"},
		"masked since": {func(_ *fake, q *Request) {
			later := attachedTo("a")
			later.Masked = true
			q.Series[0].Backups = append(q.Series[0].Backups, backupOf("db", "e7.1", 2, later))
		}, "nobody|!attach id"},
		"it has a key": {func(_ *fake, q *Request) { q.Jobs[0].Backup.Site.Hosts[0].NQN = "nqn.2026-01.test:a" },
			"gets a new NVMe key|!--from"},
	})
}

func TestANewSitesOwnBackupsAreIgnoredOnlyWhileItRestoresAnother(t *testing.T) {
	old, own := backupOf("db", "e7.1", 1, settings{}), backupOf("web", "e7.2", 2, settings{})
	own.Cluster = "new"
	all := []backup.Series{{ID: "db", Backups: []backup.Backup{old}}, {ID: "web", Backups: []backup.Backup{own}}}
	restored := report.VolumeStatus{CopyOf: markOf(old, &old.Volumes[0]).String()}
	web := report.VolumeStatus{Serial: "web"}
	for name, c := range map[string]struct {
		volumes []report.VolumeStatus
		ignored bool
	}{
		"it has restored a volume": {[]report.VolumeStatus{restored, web}, true},
		"it has restored none":     {[]report.VolumeStatus{web}, false},
		"it has lost its own":      {[]report.VolumeStatus{restored}, false},
	} {
		got := WithoutOwnBackups(all, &report.Status{Cluster: "new", Volumes: c.volumes})
		if slices.ContainsFunc(got, func(s backup.Series) bool { return s.ID == "web" }) == c.ignored {
			t.Errorf("%s: ignored: %t", name, !c.ignored)
		}
	}
}
