package restore

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
)

func TestAClusterThatCannotRestoreGetsNoPlan(t *testing.T) {
	for want, change := range map[string]func(*fake){
		"no quorum":       func(f *fake) { f.fault = failAt("status", errNoAnswer) },
		"no repositories": func(f *fake) { f.fault = failAt("repositories", errors.New("no repositories")) },
		"no schedules":    func(f *fake) { f.fault = failAt("schedules", errors.New("no schedules")) },
		"switched off":    func(f *fake) { f.Problems = []report.Problem{{Key: report.SiteOffKey}} },
	} {
		f := newFake()
		change(f)
		_, err := f.plan(t, scheduledGroup())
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
	inTrash := func(serial string) func(*fake, *Request) {
		return func(f *fake, _ *Request) {
			f.Volumes = []report.VolumeStatus{{Name: "deleted", Serial: serial, Trash: &api.Trash{Name: serial}}}
		}
	}
	backedUp := settings{Backups: []api.BackupSchedule{{Repository: "nas", Volume: "db"}}}
	runScenarios(t, func() Request { return requestFor(Volumes, backupOf("db", "e7.5", 1, settings{})) },
		map[string]scenario{
			"none": {nil, "open id:1|!it is|!its |!it has|!limit|!snapshots|!group|!serial numbers"},
			"the same settings": {original(settings{UnitBytes: 4096, MACs: 2, Layout: "2+1", FailureDomain: "node"}),
				"!instead"},
			"another domain": {original(settings{Layout: "2+1", FailureDomain: "rack"}),
				"instead of 2+1 across racks"},
			"another stripe unit": {original(settings{UnitBytes: 8192, MACs: 2}), "default stripe unit|!MAC"},
			"fewer MAC addresses": {original(settings{UnitBytes: 4096, MACs: 4}), "instead of 4|!stripe unit"},
			"a chosen class":      {func(_ *fake, q *Request) { q.Chosen.Class = "ssd" }, "class=ssd|!instead"},
			"in the trash":        {inTrash("db"), "still in the trash"},
			"another is":          {inTrash("web"), "!trash"},
			"thick":               {original(settings{Thick: true}), "original was thick"},
			"a clone":             {original(settings{CloneOf: "base"}), "a clone of base"},
			"replicated":          {original(settings{Replicated: true}), "it is not replicated"},
			"a copy of that":      {copyOf(settings{Replicated: true}), "!replicated|!address differs"},
			"a bandwidth limit":   {original(settings{MBps: 5}), "limit id:1"},
			"backed up":           {original(backedUp), "its backup schedule is not restored|!back up"},
			"a copy needs none":   {copyOf(backedUp), "!backup schedule"},
			"nor the original site": {func(f *fake, q *Request) { original(backedUp)(f, q); f.Cluster = "old" },
				"!backup schedule|db e7.1"},
			"out of its group": {func(_ *fake, q *Request) { q.Jobs[0].Backup.Volumes[0].Group = "pg" },
				"not in group pg"},
			"strict since": {func(_ *fake, q *Request) {
				q.Series[0].Backups = append(q.Series[0].Backups, backupOf("db", "e7.5", 2, settings{Strict: true}))
			}, "strict=true"},
			"strict until then": {func(f *fake, q *Request) {
				original(settings{Strict: true})(f, q)
				q.Series[0].Backups = append(q.Series[0].Backups, backupOf("db", "e7.5", 2, settings{}))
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
			"chosen hosts": {func(f *fake, q *Request) {
				original(attachedTo("a"))(f, q)
				q.Chosen.Hosts = []string{"c"}
			}, "!nobody|!attach"},
			"chosen to be closed": {func(_ *fake, q *Request) { q.Chosen.Access = api.AccessNobody }, "nobody|!it is"},
			"in its group": {func(_ *fake, q *Request) {
				q.Jobs[0].Backup.Volumes[0].Group, q.Jobs[0].Members[0].Group = "pg", "pg"
			}, "!not in group"},
		})
}

func TestASiteGetsBackOnlyTheSettingsThatItLacks(t *testing.T) {
	autoShelves := func(_ *fake, q *Request) { q.Jobs[0].Backup.Site.AutoShelves = true }
	runScenarios(t, func() Request {
		q := scheduledGroup()
		q.Jobs[0].Backup.Site.DefaultStrict = true
		return q
	}, map[string]scenario{
		"a part of it": {func(_ *fake, q *Request) { q.Scope = PartOfSite },
			"only --all restores|serial numbers|!default |!hosts and attachments"},
		"all of it": {nil,
			"default nobody\ndefault strict=on|!shelves=on|hosts and attachments are not restored|!register"},
		"it had none": {func(_ *fake, q *Request) {
			site := q.Jobs[0].Backup.Site
			site.DefaultAccess, site.DefaultStrict = "", false
		}, "!default "},
		"automatic shelves": {autoShelves, "shelves=on"},
		"it has these too": {func(f *fake, q *Request) { autoShelves(f, q); f.AutoShelves = true },
			"!shelves=on"},
		"or must add none": {func(f *fake, q *Request) { autoShelves(f, q); q.NoShelves = true },
			"!shelves=on"},
		"the group has a schedule": {func(f *fake, _ *Request) { f.groupSchedule.Hourly = 1 }, "!daily"},
		"the original had none": {func(_ *fake, q *Request) { q.original().GroupSnapshots = api.Schedule{} },
			"group pg|!daily"},
		"the group exists": {func(f *fake, _ *Request) {
			f.Groups = append(f.Groups, api.Group{Name: "pg", Volumes: []string{"wal", "db"}})
		}, "open id:2|!error"},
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
			"open id:2|!open id:1|--salvage"},
		"an outage": {func(f *fake, _ *Request) { f.fault = failAt("write run1", errNoAnswer) },
			"has stopped|!write run2"},
		"unmounted": {func(f *fake, _ *Request) { f.fault = failAt("write run1", backup.ErrNoRepository) },
			"!write run2"},
		"no volumes": {func(f *fake, _ *Request) { f.fault = failAt("create db", errNoAnswer) },
			"has stopped|!create web"},
		"a host": {func(f *fake, q *Request) { q.Hosts, f.fault = true, failAt("register a", errKilled) },
			"host a|!create"},
		"a refused host": {func(f *fake, q *Request) { q.Hosts, f.fault = true, failAt("register a", errKilled) },
			"register b"},
		"an outage at a host": {func(f *fake, q *Request) {
			q.Hosts, f.fault = true, failAt("register a", errNoAnswer)
		},
			"host a|!register b"},
		"the only volume": {func(f *fake, q *Request) { q.Jobs, f.fault = q.Jobs[:1], failAt("write", errNoAnswer) },
			"db is incomplete|!has stopped"},
		"with a setting to follow": {func(f *fake, q *Request) {
			q.Jobs, f.fault = q.Jobs[1:], failAt("write", errNoAnswer)
			q.Jobs[0].Backup.Site.DefaultStrict = true
		}, "has stopped"},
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
		"the same backup": {func(f *fake, _ *Request) { f.offer.FreeBytes = 0 }, untouched + "|!error"},
		"its state is unknown": {func(f *fake, _ *Request) { f.fault = failAt("inspect", errKilled) },
			untouched + "|killed"},
		"the owner is away": {func(f *fake, _ *Request) { f.fault = failAt("begin", errKilled) },
			untouched + "|!error|skipped=true"},
		"as a rollback": {func(_ *fake, q *Request) { q.Exclusive = true }, untouched + "|volume db exists"},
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
		"in an unknown state":      func(f *fake) { clear(f.receiving); f.fault = failAt("inspect", errKilled) },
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
		"only needed hosts": {nil, "register a nvme=false|db: e7.1 [a]|!register b|!NVMe key|!it is"},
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
			"gets a new NVMe key|!--from|register a nvme=true"},
		"and a network": {func(_ *fake, q *Request) {
			q.Jobs[0].Backup.Site.Hosts[0] = backup.Host{Name: "a", NQN: "nqn.2026-01.test:a", From: "10.0.0.0/24"}
		}, "--from 10.0.0.0/24"},
		"another has its MAC address": {func(f *fake, _ *Request) {
			f.Hosts = []report.HostStatus{{Name: "c", MACs: []aoe.MAC{{2, 0, 0, 0, 0, 10}}}}
		}, "host c has its address|!register|!attach id"},
		"it has got an NQN since": {func(f *fake, _ *Request) {
			f.Hosts = []report.HostStatus{{Name: "a", MACs: []aoe.MAC{{2, 0, 0, 0, 0, 10}}, NQN: "nqn.2026-01.test:a"}}
		}, "attach id:1 a"},
		"an unrelated host": {func(f *fake, _ *Request) { f.Hosts = []report.HostStatus{{Name: "c"}} },
			"register a|attach id:1 a"},
		"no SAN": {func(f *fake, _ *Request) {
			f.Nodes = []report.NodeStatus{{NoSAN: true, NVMe: []string{"127.0.0.1:4420"}}}
		},
			"no node has a SAN|!attach id"},
		"the attachment fails": {func(f *fake, _ *Request) { f.fault = failAt("attach", errKilled) },
			"the data is restored, but|db: e7.1 []"},
	})
}

func TestANewSitesOwnBackupsAreIgnoredOnlyWhileItRestoresAnother(t *testing.T) {
	old, own := backupOf("db", "e7.1", 1, settings{}), backupOf("web", "e7.2", 2, settings{})
	newer := backupOf("db", "e7.1", 3, settings{})
	own.Cluster = "new"
	all := []backup.Series{{ID: "db", Backups: []backup.Backup{old, newer}}, {ID: "web", Backups: []backup.Backup{own}}}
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
