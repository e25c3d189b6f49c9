package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/blocks"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/membership"
)

// SalvageAdvice is the next step after a restore or an extract has met damage.
const SalvageAdvice = "Choose another backup, or add --salvage to get the remaining data.\n" +
	"To find all damage and have the next backup repair it: clade backup verify"

// Hooks tell the caller what a restore is doing. Warn and Progress are required.
type Hooks struct {
	Warn     func(text string)
	Progress func(backup.Progress) // of the current volume, and of any wait

	Say   func(text string) // about changes to the site
	Ended func(*Job)        // for each job that has begun, also if it has failed
	// Transfer replaces Progress for the data of one volume.
	Transfer func(*Member) (progress func(backup.Progress), finish func())
}

// One restores a volume of a backup under a name, or finishes doing so. Without a volume, it
// restores the whole group.
func One(ctx context.Context, c *client.Client, from Source, b backup.Backup, volume, name string, hooks Hooks) error {
	if err := b.Err(); err != nil {
		return err
	}
	j := &Job{Backup: b}
	if volume == "" {
		j.Group = name
		j.AddAll("")
	} else {
		j.Add(b.Volume(volume), name)
	}
	q := Request{Jobs: []*Job{j}}
	var err error
	if q.Series, err = from.List(hooks.waitOutOutages(ctx), b.Series); err != nil {
		return err
	}
	p, err := NewPlan(ctx, Into(c), q)
	if err != nil {
		return err
	}
	for _, m := range j.Members {
		for _, text := range m.Differences {
			hooks.Warn(m.Name + ": " + text)
		}
	}
	err = p.Run(ctx, from, hooks)
	return cmp.Or(j.Err, err)
}

func (h Hooks) waitOutOutages(ctx context.Context) context.Context {
	return backup.WaitOutOutages(ctx, func(cause string) { h.Progress(backup.Progress{Waiting: cause}) })
}

func (h Hooks) say(format string, args ...any) {
	if h.Say != nil {
		h.Say(fmt.Sprintf(format, args...))
	}
}

type runner struct {
	*Plan
	hooks Hooks
	from  Source
}

// retry sends an idempotent request to the cluster, and waits out an outage.
func retry[In, Out any](ctx context.Context, send func(context.Context, In) (Out, error), in In) (out Out, err error) {
	err = backup.Retry(ctx, func() error {
		out, err = send(ctx, in)
		return err
	})
	return out, err
}

// Run executes the plan. A job that fails gets its Err, and the others continue. The returned error
// concerns the site as a whole.
func (p *Plan) Run(ctx context.Context, from Source, hooks Hooks) error {
	r := &runner{p, hooks, from}
	ctx = hooks.waitOutOutages(ctx)
	for j := range p.viableJobs() {
		defer p.cluster.Pin(ctx, j.Backup)()
	}
	if err := r.addShelves(ctx); err != nil {
		return err
	}
	if err := r.apply(ctx, p.before); err != nil { // a host's name may now stand for another machine
		return err
	}
	// The data may take days, during which nothing else must take the names and addresses.
	for j, m := range p.members() {
		if j.Err = r.create(ctx, m); r.halts(ctx, j) {
			return r.stopped()
		}
	}
	for j := range p.viableJobs() {
		j.Err = r.runJob(ctx, j)
		if hooks.Ended != nil {
			hooks.Ended(j)
		}
		if r.halts(ctx, j) {
			return r.stopped()
		}
	}
	return r.apply(ctx, p.after)
}

// halts reports whether the remaining jobs would only fail likewise, each after its own long wait.
func (r *runner) halts(ctx context.Context, j *Job) bool {
	return j.Err != nil && (ctx.Err() != nil || backup.Temporary(j.Err) || errors.Is(j.Err, backup.ErrNoRepository))
}

// stopped returns an error if more than the failed job is left undone.
func (r *runner) stopped() error {
	if len(r.Jobs) == 1 && len(r.after) == 0 {
		return nil
	}
	return errors.New("the restore has stopped, so any remaining volumes and schedules are not restored yet")
}

func (r *runner) apply(ctx context.Context, steps []step) (failures error) {
	for _, s := range steps {
		if s.needs != nil && s.needs.Err != nil {
			continue
		}
		err := backup.Retry(ctx, func() error { return s.apply(ctx) })
		if err == nil {
			r.hooks.say("restored %s", s.what)
			continue
		}
		failures = errors.Join(failures, refusal.Fail(refusal.Failed, "", "cannot restore %s: %w", s.what, err))
		if backup.Temporary(err) {
			break
		}
	}
	return failures
}

// create can be repeated: the cluster accepts an existing volume only if it has the same mark.
func (r *runner) create(ctx context.Context, m *Member) error {
	const slotAttempts = 32
	if m.id != 0 {
		return nil
	}
	v, err := retry(ctx, r.cluster.CreateVolume, m.spec)
	// Another new volume may have taken the slot since the plan was made.
	for i := 0; i < slotAttempts && api.HasCode(err, api.CodeExists) && !m.ownAddress; i++ {
		if r.addresses.assignNew(m, r.Scope == Volumes) == nil {
			v, err = retry(ctx, r.cluster.CreateVolume, m.spec)
		}
	}
	if err != nil {
		return err
	}
	if v.Layout != m.Layout {
		m.differs("the cluster has changed since the preview, so it has got layout %s", v.Layout)
	}
	m.id, m.Address, m.Layout = v.ID, v.Address, v.Layout
	m.Access, m.Hosts = v.Access, v.Hosts
	return nil
}

func (r *runner) runJob(ctx context.Context, j *Job) error {
	for _, m := range j.Members {
		if err := r.fill(ctx, j.Backup, m); err != nil && !r.overtaken(ctx, m, err) {
			next := "To continue, repeat the restore. Or delete the volume."
			if errors.Is(err, backup.ErrDamaged) {
				next = SalvageAdvice
			}
			return refusal.Fail(refusal.Failed, next, "volume %s is incomplete, and closed to hosts: %w", m.Name, err)
		}
	}
	for _, m := range j.Members {
		if err := backup.Retry(ctx, func() error { return r.open(ctx, m) }); err != nil {
			return err
		}
	}
	err := backup.Retry(ctx, func() error { return r.configure(ctx, j) })
	if err != nil {
		return refusal.Fail(refusal.Failed, "",
			"the data is restored, but a group, schedule or attachment is not: %w", err)
	}
	return nil
}

// overtaken reports whether a transfer has failed because another command has finished the same
// restore meanwhile. The volume is then skipped.
func (r *runner) overtaken(ctx context.Context, m *Member, failure error) bool {
	if backup.Temporary(failure) || errors.Is(failure, backup.ErrDamaged) {
		return false
	}
	has, err := r.cluster.snapshots(ctx, m.id)
	m.Skipped = err == nil && has.Receiving == nil && has.ClonedFrom == m.mark.String()
	return m.Skipped
}

// fill transfers the data of a volume.
func (r *runner) fill(ctx context.Context, b backup.Backup, m *Member) error {
	if m.Skipped {
		return nil
	}
	transfer := blocks.Transfer{Volume: m.id, ID: m.mark, SizeBytes: m.SizeBytes, DataBytes: m.DataBytes,
		ResumeAt: m.ResumeAt}
	err := backup.Retry(ctx, func() (err error) {
		m.writer, m.Skipped, err = r.cluster.begin(ctx, transfer)
		return err
	})
	if err != nil || m.Skipped {
		return err
	}
	to := backup.Target{Write: m.write, Salvage: r.Salvage, Progress: r.hooks.Progress, ResumeAt: m.ResumeAt}
	if m.mark != legacyMark(m.source) {
		to.Checkpoint = m.checkpoint
	}
	if r.hooks.Transfer != nil {
		progress, finish := r.hooks.Transfer(m)
		defer finish()
		to.Progress = progress
	}
	m.Gaps, err = r.from.Restore(ctx, b, m.Source, to)
	return err
}

func (m *Member) write(ctx context.Context, spans []backup.Span, data []byte) error {
	converted := make([]blocks.Span, len(spans))
	for i, s := range spans {
		converted[i] = blocks.Span{Offset: s.Offset, Bytes: s.Bytes}
	}
	return backup.Retry(ctx, func() error { return m.writer.Write(ctx, converted, data) })
}

func (m *Member) checkpoint(ctx context.Context, doneBytes uint64) error {
	return backup.Retry(ctx, func() error { return m.writer.Checkpoint(ctx, doneBytes) })
}

// open sets the QoS limit, and opens the volume to hosts.
func (r *runner) open(ctx context.Context, m *Member) error {
	if m.Skipped {
		return nil
	}
	if old := m.source.Settings; old.IOPS != 0 || old.MBps != 0 {
		change := api.VolumeUpdate{Limit: &api.LimitUpdate{IOPS: &old.IOPS, MBps: &old.MBps}}
		if _, err := r.cluster.UpdateVolume(ctx, api.VolumeByID(m.id), change); err != nil {
			return err
		}
	}
	return m.writer.Finish(ctx)
}

// configure restores what needs complete volumes. It includes skipped ones, because an earlier
// command may have been killed at this point.
func (r *runner) configure(ctx context.Context, j *Job) error {
	if err := r.createGroup(ctx, j); err != nil {
		return err
	}
	for _, m := range j.Members {
		volume := api.VolumeByID(m.id)
		if m.snapshots != (api.Schedule{}) {
			if _, err := r.cluster.SetSchedule(ctx, volume, m.snapshots); err != nil {
				return err
			}
		}
		for _, x := range m.attachments {
			opt := api.AttachOptions{NVMe: x.NVMe} // the first host may open the volume before the second is attached
			opt.Shared = len(m.attachments) > 1 && membership.CapShared.At(r.status.FeatureLevel)
			if _, err := r.cluster.Attach(ctx, volume, x.Host, opt); err != nil {
				return err
			}
			if !slices.Contains(m.Hosts, x.Host) {
				m.Access, m.Hosts = api.AccessHosts, append(m.Hosts, x.Host)
			}
		}
	}
	return nil
}

func (r *runner) createGroup(ctx context.Context, j *Job) error {
	if j.Group == "" {
		return nil
	}
	g, err := r.cluster.groups.Create(ctx, api.GroupSpec{Name: j.Group, Volumes: j.names()})
	if err != nil || j.Group != j.Backup.Group || g.Schedule != (api.Schedule{}) {
		return err
	}
	if old := j.Members[0].source.Settings.GroupSnapshots; old != (api.Schedule{}) {
		_, err = r.cluster.groups.SetSchedule(ctx, j.Group, old)
	}
	return err
}
