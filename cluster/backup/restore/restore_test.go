package restore

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
)

type settings = backup.Settings

var (
	errNoAnswer = &api.Error{Code: api.CodeNoAnswer, Message: "no quorum"}
	errKilled   = errors.New("killed")
)

// scenario changes a cluster and a request, and lists the texts to expect, separated by |.
type scenario struct {
	change func(*fake, *Request)
	want   string
}

func runScenarios(t *testing.T, request func() Request, scenarios map[string]scenario) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			f, q := newFake(), request()
			if s.change != nil {
				s.change(f, &q)
			}
			f.expect(t, q, strings.Split(s.want, "|")...)
		})
	}
}

func (q *Request) original() *settings { return &q.Jobs[0].Backup.Volumes[0].Settings }

func failAt(prefix string, err error) func(string) error {
	return func(request string) error {
		if strings.HasPrefix(request, prefix) {
			return err
		}
		return nil
	}
}

func TestProperties(t *testing.T) {
	runScenarios(t, func() Request {
		return requestFor(Volumes, backupOf("db", "e7.5", 1, settings{Layout: "2+1", FailureDomain: "node",
			Class:  "hdd",
			Strict: true, IOPS: 9, Snapshots: api.Schedule{Daily: 3}}))
	}, map[string]scenario{
		"all fit": {nil, "create db e7.5 open strict=true class=hdd|limit id:1 9\nopen|daily=3|!instead|!error"},
		"layout falls back": {func(_ *fake, q *Request) { q.original().Layout = "8+2" },
			"strict=true class=hdd|2+1 across nodes, instead of 8+2"},
		"class falls back": {func(_ *fake, q *Request) { q.original().Class = "tape" },
			"class=\n|instead of tape"},
		"a chosen layout does not": {func(_ *fake, q *Request) { q.Chosen.Layout = "8+2" },
			"too few disks|!create"},
		"nor after silence": {func(f *fake, q *Request) {
			q.original().Layout = "8+2"
			f.fault = failAt("check  hdd", errNoAnswer)
		}, "error: no quorum|!create"},
		"a copy": {func(_ *fake, q *Request) { q.Jobs[0].Members[0].Name = "copy" },
			"copy e7.1 open strict=true|!daily"},
		"a name like a slot": {func(f *fake, q *Request) {
			f.Volumes = []report.VolumeStatus{{Name: "other", Slot: 1}}
			q.Jobs[0].Members[0].Name = "1"
		}, "would be mistaken|!delete"},
		"the name is taken": {func(f *fake, _ *Request) { f.Volumes = []report.VolumeStatus{{Name: "db"}} },
			"volume db exists|!write "},
	})
}

func TestAddressesAndSpace(t *testing.T) {
	runScenarios(t, func() Request {
		return requestFor(WholeSite, backupOf("deleted", "e7.1", 1, settings{}), backupOf("far", "e8.1", 2, settings{}),
			backupOf("db", "e7.2", 3, settings{}), backupOf("web", "e7.1", 4, settings{}))
	}, map[string]scenario{
		"a new site":          {nil, "far e8.1|db e7.2|web e7.1|deleted e7.3|volume web had it last"},
		"another first shelf": {func(f *fake, _ *Request) { f.Shelves[0].Number = 8 }, "far e8.1|db e7.2|web e7.1"},
		"the original site":   {func(f *fake, _ *Request) { f.Cluster = "old" }, "db e7.2|web e7.1"},
		"without shelves": {func(_ *fake, q *Request) { q.NoShelves = true },
			"far e7.4|db e7.2|web e7.1|e8.1: the cluster lacks that shelf"},
		"a shelf is in use": {func(f *fake, _ *Request) { f.foreignShelf = 8 },
			"far e7.4|db e7.2|web e7.1|shelf 8 was not added"},
		"a slot is in use": {func(f *fake, _ *Request) { f.TakenSlots = []int{2} },
			"db e7.4|web e7.1|it is in use"},
		"the others come later": {func(_ *fake, q *Request) { q.Scope, q.Jobs = Volumes, q.Jobs[:1] },
			"deleted e7.3"},
		"backups of an older release": {func(_ *fake, q *Request) {
			for _, j := range q.Jobs {
				*j.Backup.Site = backup.SiteSettings{}
				j.Backup.Volumes[0].Settings.Address = ""
			}
		}, "far e7.4|db e7.2|web e7.1|slot 257|an older release"},
		"the free space is unknown": {func(f *fake, _ *Request) { f.offer = nil }, "create web|!error"},
		"or for another layout": {func(f *fake, _ *Request) { f.offer = &api.VolumeOffer{Refusal: "too few disks"} },
			"create web|!error"},
		"or is not told": {func(f *fake, _ *Request) { f.fault = failAt("capacity", errKilled) }, "killed|!create"},
		"space for three": {func(f *fake, _ *Request) { f.offer.FreeBytes = 4*dataBytes - 1 },
			"create db|not enough space for web|!create web"},
	})
}

func attachedTo(hosts ...string) settings {
	s := settings{Restricted: true}
	for _, host := range hosts {
		s.Attachments = append(s.Attachments, backup.Attachment{Host: host})
	}
	return s
}

func TestNoVolumeOpensToMoreHosts(t *testing.T) {
	changed := func(then, later settings) func(*fake, *Request) {
		return func(_ *fake, q *Request) {
			*q.original() = then
			q.Series[0].Backups = append(q.Series[0].Backups, backupOf("db", "e7.1", 2, later))
		}
	}
	runScenarios(t, func() Request {
		q := requestFor(WholeSite, backupOf("db", "e7.1", 1, attachedTo("a")))
		q.Hosts = true
		return q
	}, map[string]scenario{
		"restored": {nil, "register a|register b|nobody|open id:1\nattach id:1 a|!id:1 b"},
		"only offered": {func(_ *fake, q *Request) { q.Hosts = false },
			"nobody|not attached to a; --hosts|!register|!attach id"},
		"moved since":      {changed(attachedTo("a"), attachedTo("b")), "nobody|!attach id|has changed"},
		"restricted since": {changed(settings{}, attachedTo("b")), "nobody|attach id:1 b"},
		"opened since":     {changed(attachedTo("a"), settings{}), "nobody|attach id:1 a"},
		"unmasked since":   {changed(settings{Masked: true}, settings{}), "nobody|!attach id"},
		"masked":           {func(_ *fake, q *Request) { q.original().Masked = true }, "nobody|!attach id|mask list"},
		"a copy from an older release": {func(_ *fake, q *Request) {
			*q.original() = attachedTo()
			q.Jobs[0].Members[0].Name = "copy"
		}, "nobody|!attach id|without its hosts"},
		"open without a SAN": {func(_ *fake, q *Request) {
			*q.original() = settings{}
			q.Jobs[0].Backup.Site.NoSAN = true
		}, "nobody"},
		"the same host exists": {func(f *fake, _ *Request) {
			f.Hosts = []report.HostStatus{{Name: "a", MACs: []aoe.MAC{{2, 0, 0, 0, 0, 10}}}}
		}, "!register a|attach id:1 a"},
		"another has its name": {func(f *fake, _ *Request) {
			f.Hosts = []report.HostStatus{{Name: "a", MACs: []aoe.MAC{{2, 0, 0, 0, 0, 99}}}}
		}, "!attach id|a different host"},
	})
}

func scheduledGroup() Request {
	b := backupOf("db", "e7.1", 1, settings{GroupSnapshots: api.Schedule{Daily: 5}, IOPS: 1,
		Backups: []api.BackupSchedule{{Repository: "nas", Group: "pg"}}})
	b.Group = "pg"
	b.Volumes = append(b.Volumes, backupOf("wal", "e7.2", 1, settings{}).Volumes...)
	b.Site.Backups = []api.BackupSchedule{{Repository: "nas", All: true}}
	b.Site.DefaultAccess = api.AccessNobody
	return requestFor(WholeSite, b)
}

func TestSchedules(t *testing.T) {
	renamed := []api.BackupRepository{{Name: "old", URL: "/nas/"}}
	runScenarios(t, scheduledGroup, map[string]scenario{
		"restored": {func(f *fake, _ *Request) { f.repositories = renamed },
			"group pg [db wal]|snapshots pg daily=5|back up group pg to old|back up all volumes to old|default nobody"},
		"one exists": {func(f *fake, _ *Request) {
			f.repositories, f.schedules = renamed, []api.BackupSchedule{{Repository: "old", All: true}}
		}, "back up group|!back up all"},
		"another server has the same bucket": {func(f *fake, q *Request) {
			f.repositories = []api.BackupRepository{{Name: "east", URL: "s3://b", Endpoint: "https://east"},
				{Name: "west", URL: "s3://b", Endpoint: "https://west", LockDays: 1}}
			q.Repository = Location{URL: "s3://b", Endpoint: "https://west"}
			q.Jobs[0].Backup.LockedUntil = time.Now()
		}, "to west|!to east|!--lock"},
		"object lock is forgotten": {func(f *fake, q *Request) {
			f.repositories = renamed
			q.Jobs[0].Backup.LockedUntil = time.Now()
		}, "repository set old --lock"},
		"a schedule of each kind": {func(f *fake, q *Request) {
			f.repositories = []api.BackupRepository{{Name: "old", URL: "/nas"}, {Name: "cloud"}}
			q.original().Backups = []api.BackupSchedule{{Repository: "cloud", Volume: "db"}}
			q.Jobs[0].Backup.Site.Backups = []api.BackupSchedule{{Repository: "nas", Label: "gold"}}
		}, "back up volume db to cloud|back up label gold to old|!--lock"},
		"a renamed group": {func(f *fake, q *Request) { f.repositories, q.Jobs[0].Group = renamed, "copy" },
			"group pg does not cover it|!back up group"},
		"another directory": {func(f *fake, q *Request) {
			f.repositories = []api.BackupRepository{{Name: "nas", URL: "/other"}}
			q.Jobs[0].Backup.LockedUntil = time.Now()
		}, "!back up|!--lock"},
		"a drill with object lock": {func(f *fake, q *Request) {
			f.repositories = []api.BackupRepository{{URL: "/nas", ReadOnly: true}}
			q.Jobs[0].Backup.LockedUntil = time.Now()
		}, "!--lock"},
		"no repository": {nil, "!back up|add repository nas"},
		"a drill": {func(f *fake, _ *Request) {
			f.repositories = []api.BackupRepository{{URL: "/nas", ReadOnly: true}}
		},
			"!back up|read-only"},
	})
}

func TestARepeatedRestoreContinues(t *testing.T) {
	first, second := backupOf("db", "e7.1", 1, settings{}), backupOf("db", "e7.1", 2, settings{})
	for name, s := range map[string]scenario{
		"the same backup": {func(_ *fake, q *Request) { *q = requestFor(Volumes, first) },
			"!create|!block 1|run1 block 2|open id:1"},
		"a newer one exists": {func(_ *fake, q *Request) { q.Newest = true }, "!block 1|run1 block 2|continues with"},
		"a volume of that name was created": {func(f *fake, q *Request) {
			q.Newest, f.Volumes[0].CopyOf, f.fault = true, "", failAt("inspect", errKilled)
		}, "volume db exists|!block"},
		"it was deleted": {func(f *fake, q *Request) { q.Newest, f.Volumes = true, nil }, "run2 block 0|!run1"},
		"a host was attached meanwhile": {func(f *fake, q *Request) {
			*q = requestFor(Volumes, backupOf("db", "e7.1", 1, attachedTo("a")))
			q.Hosts, f.Volumes[0].Access, f.Volumes[0].Attached = true, api.AccessHosts, []string{"b"}
		}, "attach id:1 a"},
		"another one is named": {func(*fake, *Request) {}, "volume db exists|!block"},
		"the series is not listed": {func(_ *fake, q *Request) { q.Newest, q.Series = true, nil },
			"volume db exists|!block"},
		"its progress is unknown": {func(f *fake, q *Request) {
			q.Newest, f.fault = true, failAt("inspect", errKilled)
		},
			"killed|!block|!continues"},
		"another backup lacks the volume": {func(_ *fake, q *Request) {
			q.Newest, q.Series[0].Backups = true, []backup.Backup{backupOf("web", "e7.2", 1, settings{}), second, first}
		}, "run1 block 2|!run2"},
		"it is the newest": {func(_ *fake, q *Request) { *q = requestFor(Volumes, first); q.Newest = true },
			"run1 block 2|!continues"},
		"it must not be finished yet": {func(_ *fake, q *Request) {
			*q = requestFor(Volumes, first)
			q.Exclusive = true
		},
			"open id:1"},
		"its blocks are allocated": {func(f *fake, q *Request) {
			*q = requestFor(Volumes, first)
			f.Volumes[0].AllocatedBytes, f.fault = dataBytes, failAt("capacity", errKilled)
		}, "open id:1"},
		"begun by an older release": {func(f *fake, _ *Request) {
			f.Volumes[0].CopyOf = legacyMark(&first.Volumes[0]).String()
			f.receiving[1].AtBytes = 0
			f.fault = failAt("checkpoint", errKilled)
		}, "block 0|open id:1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake()
			f.fault = failAt("write run1 block 2", errKilled)
			f.expect(t, requestFor(Volumes, first), "closed to hosts", "!open id")
			f.fault = failAt("", nil)
			q := requestFor(Volumes, second)
			q.Series[0].Backups = []backup.Backup{first, second}
			s.change(f, &q)
			f.expect(t, q, strings.Split(s.want, "|")...)
		})
	}
}

func TestARepeatedRestoreKeepsAHostFenced(t *testing.T) {
	request := func(hosts bool) Request {
		q := requestFor(WholeSite, backupOf("db", "e7.1", 1, attachedTo("a", "b")))
		q.Hosts = hosts
		return q
	}
	f := newFake()
	f.expect(t, request(false), "!attach id")
	f.expect(t, request(true), "attach id:1 a", "attach id:1 b")
	f.Volumes[0].Attached = []string{"b"}
	f.expect(t, request(true), "!attach id", "a, which may have been detached")
}

func TestAnotherCommandFinishesTheSameRestore(t *testing.T) {
	f := newFake()
	f.fault = func(request string) error {
		if request != "write run1 block 2" {
			return nil
		}
		clear(f.receiving)
		return errors.New("the transfer was aborted")
	}
	f.expect(t, requestFor(Volumes, backupOf("db", "e7.1", 1, settings{})), "block 1", "!open id", "!error")
}

func TestEveryStepSurvivesAnOutageAndAKill(t *testing.T) {
	for request := range strings.FieldsSeq("create begin write checkpoint limit open group snapshots") {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			back := time.Now().Add(10 * time.Minute)
			f.fault = func(x string) error {
				if time.Now().After(back) {
					return nil
				}
				return failAt(request, errNoAnswer)(x)
			}
			f.expect(t, scheduledGroup(), "waiting: no quorum", "open id:2", "snapshots pg", "!error")

			f = newFake()
			f.fault = failAt(request, errKilled)
			f.expect(t, scheduledGroup(), "killed")
			f.fault = failAt("", nil)
			if f.expect(t, scheduledGroup(), "snapshots pg", "!error"); len(f.receiving) > 0 || len(f.Volumes) != 2 {
				t.Errorf("after a kill at %s: %d volumes, %d closed", request, len(f.Volumes), len(f.receiving))
			}
		})
	}
}
