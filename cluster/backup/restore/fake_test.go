package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/blocks"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

const dataBytes = 4 * backup.BlockBytes

// fake is a cluster with shelf 7 that offers only the layout 2+1, and a repository.
type fake struct {
	report.Status
	receiving    map[uint64]*wire.Receiving
	offer        *api.VolumeOffer
	foreignShelf int
	repositories []api.BackupRepository
	schedules    []api.BackupSchedule

	snapshotSchedule *wire.Schedule // of every volume
	groupSchedule    api.Schedule   // of every group

	fault func(request string) error
	log   []string // the requests that have succeeded
}

func newFake() *fake {
	return &fake{Status: report.Status{Cluster: "new", FeatureLevel: membership.MinServingLevel,
		Shelves: []api.Shelf{{Number: 7, State: api.ShelfActive, Slots: &api.SlotRange{}}}},
		receiving: map[uint64]*wire.Receiving{}, offer: &api.VolumeOffer{FreeBytes: 1 << 30},
		fault: func(string) error { return nil }}
}

func (f *fake) do(format string, args ...any) error {
	request := fmt.Sprintf(format, args...)
	err := f.fault(request)
	if err == nil {
		f.log = append(f.log, request)
	}
	return err
}

func (f *fake) status(context.Context) (*report.Status, error) {
	return new(f.Status), f.fault("status")
}

func (f *fake) snapshots(_ context.Context, volume uint64) (*wire.SnapshotReply, error) {
	reply := &wire.SnapshotReply{Receiving: f.receiving[volume], Schedule: f.snapshotSchedule}
	if reply.Receiving == nil {
		reply.ClonedFrom = f.Volumes[volume-1].CopyOf
	}
	return reply, f.fault("inspect")
}

func (f *fake) CapacityFor(context.Context, api.CapacityOptions) (*api.Capacity, error) {
	return &api.Capacity{NewVolume: f.offer}, f.fault("capacity")
}

func (f *fake) CreateVolume(_ context.Context, spec api.VolumeSpec) (*api.Volume, error) {
	v := &api.Volume{Layout: "2+1", FailureDomain: "node", Access: cmp.Or(spec.Access, api.AccessOpen)}
	switch err := cmp.Or(service.CheckVolumeSpec(spec), f.fault("check "+spec.Layout+" "+spec.Class)); {
	case err != nil:
		return nil, err
	case cmp.Or(spec.Layout, v.Layout) != v.Layout, spec.Class == "tape", spec.UnitBytes == 8192, spec.MACs == 4:
		return nil, &api.Error{Refused: true, Code: api.CodeTooFewNodes, Message: "too few disks"}
	case spec.DryRun:
		return v, nil
	case slices.ContainsFunc(f.Volumes, func(v report.VolumeStatus) bool { return int(v.Slot) == *spec.Slot }):
		return nil, &api.Error{Refused: true, Code: api.CodeExists, Message: "the slot is taken"}
	}
	v.ID, v.Address = uint64(len(f.Volumes)+1), report.SlotsOf(&f.Status).Address(*spec.Slot)
	if err := f.do("create %s %s %s strict=%t class=%s", spec.Name, v.Address, v.Access, spec.Strict,
		spec.Class); err != nil {
		return nil, err
	}
	f.Volumes = append(f.Volumes, report.VolumeStatus{ID: raid.VolumeID(v.ID), Name: spec.Name, Access: v.Access,
		Slot: membership.Slot(*spec.Slot), Address: v.Address, CopyOf: spec.Receives})
	f.receiving[v.ID] = &wire.Receiving{}
	return v, nil
}

func (f *fake) UpdateVolume(_ context.Context, volume string, change api.VolumeUpdate) (*api.Volume, error) {
	return nil, f.do("limit %s %d", volume, *change.Limit.IOPS)
}

func (f *fake) SetSchedule(_ context.Context, name string, x api.Schedule) (*api.Schedule, error) {
	return nil, f.do("snapshots %s daily=%d", name, x.Daily)
}

func (f *fake) CreateHost(_ context.Context, spec api.HostSpec) (*api.Host, error) {
	return nil, f.do("register %s nvme=%t", spec.Name, spec.NVMe != nil)
}

func (f *fake) Attach(_ context.Context, volume, host string, _ api.AttachOptions) (*api.Attachment, error) {
	return nil, f.do("attach %s %s", volume, host)
}

func (f *fake) Create(_ context.Context, spec api.GroupSpec) (*api.Group, error) {
	return &api.Group{Schedule: f.groupSchedule}, f.do("group %s %v", spec.Name, spec.Volumes)
}

func (f *fake) Add(_ context.Context, spec api.ShelfSpec) (*api.Shelf, error) {
	if err := f.do("claim %d", *spec.Number); err != nil {
		return nil, err
	}
	shelf := api.Shelf{Number: *spec.Number, State: api.ShelfRejected}
	if shelf.Number != f.foreignShelf {
		shelf.State, shelf.Slots = api.ShelfActive, &api.SlotRange{}
	}
	others := slices.DeleteFunc(slices.Clone(f.Shelves), func(x api.Shelf) bool { return x.Number == shelf.Number })
	f.Shelves = append(others, shelf)
	return &shelf, nil
}

func (f *fake) Update(_ context.Context, change api.Settings) (*api.Settings, error) {
	others := "strict=" + change.DefaultStrict + " shelves=" + change.AutoShelves
	return nil, f.do("default %s", cmp.Or(change.DefaultAccess, others))
}

type fakeBackups struct{ *fake }

func (f fakeBackups) Repositories(context.Context) ([]api.BackupRepository, error) {
	return f.repositories, f.fault("repositories")
}

func (f fakeBackups) Schedules(context.Context) ([]api.BackupSchedule, error) {
	return f.schedules, f.fault("schedules")
}

func (f fakeBackups) SetSchedule(_ context.Context, x api.BackupSchedule, _ api.ActionOptions) (*api.Result, error) {
	return nil, f.do("back up %s to %s", subject(x), x.Repository)
}

func (fakeBackups) UpdateSeries(context.Context, string, api.BackupSeriesUpdate) (*api.BackupSeries, error) {
	return &api.BackupSeries{}, nil
}

type fakeWriter struct {
	*fake
	volume uint64
}

func (f *fake) begin(_ context.Context, t blocks.Transfer) (writer, bool, error) {
	err := f.fault("begin")
	return fakeWriter{f, t.Volume}, f.receiving[t.Volume] == nil, err
}

func (w fakeWriter) Write(_ context.Context, spans []blocks.Span, run []byte) error {
	return w.do("write %s block %d", run, spans[0].Offset/backup.BlockBytes)
}

func (w fakeWriter) Checkpoint(_ context.Context, doneBytes uint64) error {
	w.receiving[w.volume].AtBytes = doneBytes
	return w.fault("checkpoint")
}

func (w fakeWriter) Finish(context.Context) error {
	delete(w.receiving, w.volume)
	return w.do("open id:%d", w.volume)
}

func (f *fake) List(context.Context, string) ([]backup.Series, error) { return nil, f.fault("list") }

func (*fake) Restore(ctx context.Context, b backup.Backup, _ string, to backup.Target) (_ []backup.Span, err error) {
	for at := to.ResumeAt; at < dataBytes && err == nil; at += backup.BlockBytes {
		if err = to.Write(ctx, []backup.Span{{Offset: at}}, []byte(b.Run)); err == nil && to.Checkpoint != nil {
			err = to.Checkpoint(ctx, at+backup.BlockBytes)
		}
	}
	return nil, err
}

// backupOf returns a backup of some day, from a site with the shelves 7 and 8.
func backupOf(name, address string, day int, s backup.Settings) backup.Backup {
	at, _ := volref.ParseAddress(address)
	s.Address, s.Slot = address, int(membership.SlotOn(int(at.Shelf)-7, at.Slot))
	return backup.Backup{Manifest: backup.Manifest{Series: name, Run: fmt.Sprint("run", day), Cluster: "old",
		Time:    time.Date(1999, 1, day, 0, 0, 0, 0, time.UTC),
		Volumes: []backup.Volume{{Name: name, Serial: name, Size: 1 << 20, DataBytes: dataBytes, Settings: s}},
		Site: &backup.SiteSettings{Repository: "nas", Shelves: []backup.Shelf{{Number: 7}, {Number: 8}},
			Hosts: []backup.Host{{Name: "a", MACs: []string{"02:00:00:00:00:0a"}}, {Name: "b"}}}}}
}

// requestFor restores the backups under their names.
func requestFor(scope Scope, backups ...backup.Backup) Request {
	q := Request{Scope: scope, Repository: Location{URL: "/nas"}}
	for _, b := range backups {
		j := &Job{Backup: b, Group: b.Group}
		for i, v := range b.Volumes {
			j.Add(&b.Volumes[i], v.Name)
		}
		q.Jobs = append(q.Jobs, j)
		q.Series = append(q.Series, backup.Series{ID: b.Series, Backups: []backup.Backup{b}})
	}
	return q
}

func (f *fake) plan(t *testing.T, q Request) (*Plan, error) {
	return NewPlan(t.Context(), Cluster{f, f, f, f, f, fakeBackups{f}}, q)
}

// expect runs a restore, and looks for texts in its requests, results, warnings and errors. A text
// that begins with ! must be absent.
func (f *fake) expect(t *testing.T, q Request, texts ...string) {
	t.Helper()
	f.log = nil
	p, err := f.plan(t, q)
	if err != nil || f.log != nil {
		t.Fatalf("the plan: %v, with the changes %q", err, f.log)
	}
	said := p.Warnings
	say := func(text string) { said = append(said, text) }
	err = p.Run(t.Context(), f, Hooks{Warn: say, Progress: func(p backup.Progress) { say("waiting: " + p.Waiting) }})
	for _, j := range p.Jobs {
		if err := errors.Join(j.Err, err); err != nil {
			say("error: " + err.Error())
		}
		for _, m := range j.Members {
			say(fmt.Sprintf("%s: %s %v skipped=%t", m.Name, m.Address, m.Hosts, m.Skipped))
			said = append(said, m.Differences...)
		}
	}
	all := strings.Join(slices.Compact(slices.Concat(f.log, said)), "\n")
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(all, text) == absent {
			t.Errorf("%q (absent: %t) in:\n%s", text, absent, all)
		}
	}
}
