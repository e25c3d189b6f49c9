package ctl

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/blocks"
	"clade/cluster/client"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// restorer turns backups into new volumes.
type restorer struct {
	t        *Target
	catalog  *catalog
	chosen   api.VolumeSpec // the layout, class and access that override a backup's
	salvage  bool
	warn     func(string)
	progress func(title string) (report func(backup.Progress), finish func())
	space    restoreSpace
}

// restoreJob restores volumes of one backup. They open to hosts only when all are complete (B17).
type restoreJob struct {
	backup  backup.Backup
	group   string // to create; may be empty
	members []*restoreMember
	single  bool // a finished volume is an error, because the user may expect it to be rolled back
	err     error
}

type restoreMember struct {
	restoredVolume
	source   *backup.Volume
	contents [16]byte // marks the volume as this restore's
	spec     api.VolumeSpec
	planned  *api.Volume // what spec would create; nil if the volume exists
	volume   *api.Volume // nil until it exists
	need     uint64      // free space; unknown for a volume that has part of its data
	writer   *blocks.Writer
}

func (j *restoreJob) add(v *backup.Volume, name string) {
	sum := sha256.Sum256([]byte("restore " + v.Serial + " " + v.Snapshot))
	m := &restoreMember{restoredVolume: restoredFrom(j.backup, v), source: v, contents: [16]byte(sum[:])}
	m.Name = name
	m.Group = j.group
	j.members = append(j.members, m)
}

func (j *restoreJob) names() []string {
	return cli.Texts(j.members, func(m *restoreMember) string { return m.Name })
}

// volumeJob returns the job that restores one volume under a name.
func (r *restorer) volumeJob(q backup.Query, name string) (*restoreJob, error) {
	b, err := r.catalog.find(q, r.warn)
	if err != nil {
		return nil, err
	}
	j := &restoreJob{backup: b, single: true}
	j.add(b.Volume(q.Volume), name)
	return j, nil
}

// restoreOne restores a volume for the backup agent, or finishes doing so.
func (t *Target) restoreOne(ctx context.Context, from *backup.Repository, b backup.Backup, volume, name string,
	progress func(backup.Progress)) error {
	if err := b.Err(); err != nil {
		return err
	}
	r := &restorer{t: t, catalog: &catalog{Repository: from}, warn: func(text string) { warn(t.cmd, text) },
		progress: func(string) (func(backup.Progress), func()) { return progress, func() {} }}
	j := &restoreJob{backup: b}
	j.add(b.Volume(volume), name)
	if err := r.check(ctx, j); err != nil {
		return err
	}
	defer t.pinBackup(ctx, b)()
	return r.run(ctx, j)
}

// check settles how to create each volume, and changes nothing.
func (r *restorer) check(ctx context.Context, j *restoreJob) error {
	if j.group != "" {
		g, err := askGroups(r.t, func(c client.Groups) (*api.Group, error) { return c.Get(ctx, j.group) })
		if err != nil && refusal.CodeOf(err) != refusal.NotFound {
			return err
		}
		members := slices.Sorted(slices.Values(j.names()))
		if err == nil && !slices.Equal(slices.Sorted(slices.Values(g.Volumes)), members) {
			return refusal.Refuse(refusal.Exists, "Choose another name.", "group %s exists with other members", j.group)
		}
	}
	for _, m := range j.members {
		if err := r.checkMember(ctx, j, m); err != nil {
			return err
		}
	}
	return r.space.reserve(ctx, r.t, j.members)
}

func (r *restorer) checkMember(ctx context.Context, j *restoreJob, m *restoreMember) error {
	status, err := r.t.Status(ctx, m.Name)
	if err != nil {
		return err
	}
	switch {
	case status.FeatureLevel < int(membership.CapBackups):
		return refusal.Refuse(refusal.NeedsUpgrade, "Upgrade all nodes, then run: clade upgrade finish",
			"a restore needs a finished upgrade; until then, clade backup extract can write an image")
	case siteIsOff(status):
		return refusal.Fail(refusal.Refused, "To switch it on: clade site on", "the site is switched off")
	}
	v, err := findVolume(status, m.Name)
	if err != nil {
		// In the same cluster, a host may still know the old address as the original volume.
		return r.fit(ctx, m, m.Name == m.Source && status.Cluster != j.backup.Cluster)
	}
	exists := refusal.Refuse(refusal.Exists, "A restore never overwrites a volume. Choose another name, or delete it.",
		"volume %s exists", m.Name)
	if v.CopyOf != hex.EncodeToString(m.contents[:]) {
		return exists
	}
	has, err := r.t.snapshots(ctx, v)
	if err != nil {
		return err
	}
	if m.Skipped = has.Receiving == nil; m.Skipped && j.single {
		return exists
	}
	m.volume, err = ask(r.t, func(c *client.Client) (*api.Volume, error) { return c.Volume(ctx, byID(v)) })
	return err
}

// fit specifies a new volume with those of the original's settings that this cluster can provide.
func (r *restorer) fit(ctx context.Context, m *restoreMember, keepSlot bool) error {
	old := m.source.Settings
	m.spec = api.VolumeSpec{Name: m.Name, SizeBytes: m.SizeBytes, Thin: true, Labels: m.source.Labels,
		Receives: hex.EncodeToString(m.contents[:]), Exclusive: true,
		Layout: r.chosen.Layout, Class: r.chosen.Class, Access: r.chosen.Access, Hosts: r.chosen.Hosts,
		NVMe: r.chosen.NVMe}
	if old.Restricted && m.spec.Access == "" && len(m.spec.Hosts) == 0 {
		m.spec.Access = api.AccessNobody
	}
	var failure error
	try := func(change func(*api.VolumeSpec)) bool {
		spec := m.spec
		change(&spec)
		spec.DryRun = true
		v, err := ask(r.t, func(c *client.Client) (*api.Volume, error) { return c.CreateVolume(ctx, spec) })
		if failure = err; err == nil {
			m.planned = v
			change(&m.spec)
		}
		return err == nil
	}
	oldLayout := func(s *api.VolumeSpec) {
		s.Layout = cmp.Or(s.Layout, old.Layout)
		s.FailureDomain = old.FailureDomain
	}
	if !try(oldLayout) {
		if refusal.CodeOf(failure) == refusal.NoAnswer || !try(func(*api.VolumeSpec) {}) {
			return failure
		}
		r.warn(fmt.Sprintf("%s: layout %s across %ss does not fit this cluster, so it gets %s across %ss",
			m.Name, old.Layout, old.FailureDomain, m.planned.Layout, m.planned.FailureDomain))
	}
	if old.Class != "" && m.spec.Class == "" && !try(func(s *api.VolumeSpec) { s.Class = old.Class }) {
		r.warn(fmt.Sprintf("%s: disk class %s is not available, so it gets the default", m.Name, old.Class))
	}
	if keepSlot {
		try(func(s *api.VolumeSpec) { s.Slot = &old.Slot })
	}
	return nil
}

// run does a job that check has accepted.
func (r *restorer) run(ctx context.Context, j *restoreJob) error {
	c, err := r.t.client()
	if err != nil {
		return err
	}
	for _, m := range j.members {
		if m.volume == nil {
			m.need = m.DataBytes
			if m.volume, err = createInAnySlot(ctx, c, m.spec); err != nil {
				return r.t.explain(err)
			}
		}
		m.Address = m.volume.Address
		m.Layout = m.volume.Layout
		m.Access = m.volume.Access
		if err := r.fill(ctx, c, j.backup, m); err != nil {
			next := "To try again, restore the backup of " + m.Time + " under the same name. Or delete the volume."
			if errors.Is(err, backup.ErrDamaged) {
				next = salvageAdvice
			}
			return refusal.Fail(refusal.Failed, next, "volume %s is incomplete, and closed to hosts: %w", m.Name, err)
		}
	}
	for _, m := range j.members {
		if err := m.finish(ctx, c); err != nil {
			return r.t.explain(err)
		}
	}
	if j.group == "" {
		return nil
	}
	return r.t.explain(errorOf(c.Groups().Create(ctx, api.GroupSpec{Name: j.group, Volumes: j.names()})))
}

// createInAnySlot gives up the preferred slot if an earlier volume of the restore has taken it.
func createInAnySlot(ctx context.Context, c *client.Client, spec api.VolumeSpec) (*api.Volume, error) {
	v, err := c.CreateVolume(ctx, spec)
	if spec.Slot != nil && api.HasCode(err, api.CodeExists) {
		spec.Slot = nil
		return c.CreateVolume(ctx, spec)
	}
	return v, err
}

func (r *restorer) fill(ctx context.Context, c *client.Client, b backup.Backup, m *restoreMember) (err error) {
	if !m.Skipped {
		m.writer, m.Skipped, err = blocks.Begin(ctx, c, m.volume.ID, m.contents, m.SizeBytes, m.need)
	}
	if err != nil || m.Skipped {
		return err
	}
	write := func(ctx context.Context, spans []backup.Span, data []byte) error {
		converted := make([]blocks.Span, len(spans))
		for i, s := range spans {
			converted[i] = blocks.Span{Offset: s.Offset, Bytes: s.Bytes}
		}
		return m.writer.Write(ctx, converted, data)
	}
	report, finish := r.progress("restoring " + m.Name)
	defer finish()
	m.Gaps, err = r.catalog.Restore(ctx, b, m.Source, backup.Target{Write: write, Salvage: r.salvage, Progress: report})
	return err
}

// finish sets the QoS limit, and opens the volume to hosts.
func (m *restoreMember) finish(ctx context.Context, c *client.Client) error {
	if m.Skipped {
		return nil
	}
	if old := m.source.Settings; old.IOPS != 0 || old.MBps != 0 {
		change := api.VolumeUpdate{Limit: &api.LimitUpdate{IOPS: &old.IOPS, MBps: &old.MBps}}
		if _, err := c.UpdateVolume(ctx, api.VolumeByID(m.volume.ID), change); err != nil {
			return err
		}
	}
	return m.writer.Finish(ctx)
}

// pinBackup keeps this cluster from deleting a backup until release is called (B18). Failures are
// ignored: the series may be another cluster's, and a deleted object only fails the restore.
func (t *Target) pinBackup(ctx context.Context, b backup.Backup) (release func()) {
	update := func(change api.BackupSeriesUpdate) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
		defer cancel()
		if c, err := t.client(); err == nil {
			_, _ = c.Backups().UpdateSeries(ctx, b.Series, change)
		}
	}
	update(api.BackupSeriesUpdate{Pin: b.Run})
	renewing, stop := context.WithCancel(ctx)
	go func() {
		for poll.Pause(renewing, time.Hour) == nil {
			update(api.BackupSeriesUpdate{Pin: b.Run})
		}
	}()
	return func() {
		stop()
		update(api.BackupSeriesUpdate{Unpin: b.Run})
	}
}
