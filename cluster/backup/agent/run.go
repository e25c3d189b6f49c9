package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/blocks"
	"clade/cluster/poll"
	"clade/membership"
	"clade/raid/clustertime"
)

// errQueued ends a backup whose lane is full. The cluster offers it again later.
var errQueued = errors.New("other backups of a similar size are running")

// run is one run of a series.
type run struct {
	lowlevel.DueRun // with the row as of the claim
	agent           *Agent
	work            *lowlevel.BackupWork
	offered         time.Time // when work arrived
	repository      *backup.Repository
	ref             membership.RunRef
	committed       atomic.Bool
	damage          atomic.Pointer[membership.BackupDamage] // nil: the run has not looked
	slicesRead      atomic.Int64
}

// try claims the run and executes it.
func (x *run) try(ctx context.Context, r *repository) (claimed bool) {
	a := x.agent
	var err error
	if x.repository, err = r.openFor(ctx, x.DueRun); err != nil {
		return false
	}
	log := a.Log.With("repository", r.name, "name", x.Name, "series", x.Series.ID, "kind", x.Kind)
	x.ref = membership.RunRef{Series: x.Series.ID, Number: x.Series.Number + 1}
	begin := &membership.BackupBegin{RunRef: x.ref, Committed: x.Series.Committed, Agent: a.id, Kind: x.Kind}
	contradiction := x.inspect(ctx, r, begin)
	x.Series = nil
	switch err := a.report(ctx, begin, &x.Series); {
	case err == nil && begin.Diverged:
		log.Warn("starting a new series", "err", contradiction)
		return true
	case err != nil || x.Series == nil || x.Series.Number != x.ref.Number: // another agent was faster
		return false
	}
	w := watch{every: renewUnwatched, renew: x.renew}
	if x.Series.Request.Open() {
		w.every = renewWatched
	}
	began := time.Now()
	w.end = func(err error) {
		if errors.Is(err, errQueued) {
			log.Info("the backup is queued", "cause", err)
			return
		}
		if a.interrupted(ctx, err) || (ctx.Err() == nil && x.worthContinuing(err, time.Since(began))) {
			log.Warn("the run was interrupted, and will be continued", "err", err)
			return
		}
		if err := errors.Join(err, a.report(context.WithoutCancel(ctx), x.ending(err), nil)); err != nil {
			log.Error("the run has failed", "err", err)
		} else {
			log.Info("the run has finished")
		}
	}
	x.repository = w.observe(x.repository)
	w.run(ctx, x.execute)
	return true
}

// inspect compares the repository with the row, and enters the result into begin. The run meets any
// other error again, and then records it for this series alone.
func (x *run) inspect(ctx context.Context, r *repository, begin *membership.BackupBegin) error {
	if x.Series.Idle != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, membership.ClaimLifeMs*time.Millisecond)
	defer cancel()
	err := x.repository.CheckSeries(ctx, x.Series.ID, x.Series.Number, x.Series.Committed)
	begin.Diverged = errors.Is(err, backup.ErrDiverged)
	if err == nil && x.Series.Committed != "" && r.lacksID() {
		begin.RepositoryID, err = x.repository.ID(ctx)
	}
	return err
}

// ending returns the command that ends the run.
func (x *run) ending(err error) *membership.BackupEnd {
	c := &membership.BackupEnd{RunRef: x.ref, Error: errorText(err), Lost: blocks.IsLost(err), Damage: x.damage.Load()}
	if x.Kind == membership.RunVerify {
		c.SlicesRead = uint16(x.slicesRead.Load())
		c.SlicesLeft = uint16(x.Slices) - c.SlicesRead
	} else {
		c.NoSpace = errors.Is(err, backup.ErrFull)
	}
	return c
}

// admit moves a backup to the lane for its size (B19).
func (x *run) admit(ctx context.Context, bytes uint64) error {
	if membership.LaneOf(bytes) <= x.Series.Lane {
		return nil
	}
	var row membership.Series
	err := x.agent.report(ctx, &membership.BackupAdmit{RunRef: x.ref, Bytes: bytes}, &row)
	if err == nil && (row.Claim == nil || row.Number != x.ref.Number) {
		return errQueued
	}
	return err
}

// worthContinuing reports whether a requested backup has uploaded too much to fail. Ending it would
// drop its set, whose parts another attempt can adopt (B15).
func (x *run) worthContinuing(err error, took time.Duration) bool {
	const long, attemptsMax = 10 * time.Minute, 5
	hopeless := blocks.IsLost(err) || errors.Is(err, backup.ErrFull) || x.Series.Number-x.Series.Pending >= attemptsMax
	return err != nil && x.Kind == membership.RunManual && took > long && !hopeless && !x.committed.Load()
}

func (x *run) renew(ctx context.Context, p backup.Progress) error {
	c := &membership.BackupProgress{RunRef: x.ref, DoneBytes: p.DoneBytes, TotalBytes: p.TotalBytes,
		Waiting: x.agent.waiting(p)}
	return x.agent.report(ctx, c, nil)
}

// claimClock returns the cluster's time at the claim, which may have jumped since the offer.
func (x *run) claimClock() clustertime.Clock {
	clock := x.work.Clock
	watch := clustertime.Watch{Record: clustertime.Record{Jumps: clock.Jumps}}
	watch.Observe(clock.NowMs, 0)
	watch.Observe(x.Series.Claim.TimeMs, time.Since(x.offered).Nanoseconds())
	clock.Jumps = watch.Jumps
	return clock.At(x.Series.Claim.TimeMs)
}

func (x *run) execute(ctx context.Context, progress func(backup.Progress)) error {
	row := x.Series
	if x.Kind == membership.RunVerify {
		return x.verify(ctx, progress)
	}
	clock := x.claimClock()
	pinned := row.Pinned(clock.SteadyMs(membership.PinLifeMs))
	job := backup.Job{Series: row.ID, Number: row.Number, Committed: row.Committed, Progress: progress,
		Pinned: len(pinned) > 0, Clock: clock, ClockOffset: time.Until(time.UnixMilli(row.Claim.TimeMs))}
	k := row.Keep
	job.Keep = backup.Keep{Hourly: int(k.Hourly), Daily: int(k.Daily), Weekly: int(k.Weekly), Monthly: int(k.Monthly),
		Timezone: row.Timezone}
	action := x.backUp
	deletes := x.Kind == membership.RunDelete || x.Kind == membership.RunReclaim
	if deletes {
		action = x.forget
	}
	result, err := action(ctx, job)
	if err != nil {
		return err
	}
	if row.Damage.Backups > 0 { // damaged backups may have expired, or have been deleted
		if list, err := x.repository.List(ctx, row.ID); err == nil && len(list) == 1 {
			x.noteDamage(list[0])
		}
	}
	if d := x.damage.Load(); d != nil && d.Newest && !deletes { // so that the next repair waits
		return errors.New("the new backup is damaged too; check the repository's storage")
	}
	if result.SweepError != nil {
		return fmt.Errorf("the run is complete, but old objects remain: %w", result.SweepError)
	}
	return nil
}

func (x *run) commit(ctx context.Context, r *backup.Result, taken *membership.LastBackup) error {
	c := &membership.BackupCommit{RunRef: x.ref, Run: r.Run, Backups: r.Backups, Backup: taken}
	err := x.agent.report(ctx, c, nil)
	x.committed.Store(err == nil)
	return err
}

func (x *run) forget(ctx context.Context, job backup.Job) (*backup.Result, error) {
	job.Commit = func(ctx context.Context, r *backup.Result) error { return x.commit(ctx, r, nil) }
	if x.Kind == membership.RunReclaim {
		return x.repository.Reclaim(ctx, job, cmp.Or(x.Series.Pending, x.Series.Number))
	}
	return x.repository.Forget(ctx, job, []string{x.Series.Request.Delete})
}

func (x *run) backUp(ctx context.Context, job backup.Job) (*backup.Result, error) {
	sets, err := x.sets(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot take the snapshot: %w", err)
	}
	set := sets.Pending
	taken := &membership.LastBackup{TimeMs: set.TimeMs}
	for _, m := range set.Members {
		member, err := x.member(ctx, set, m)
		if err != nil {
			return nil, err
		}
		if x.Series.NoCompact {
			if err := readChanges(ctx, member.Source, snapshotID(sets.Base, m), job.Progress); err != nil {
				return nil, fmt.Errorf("volume %s: %w", member.Name, err)
			}
		}
		job.Members = append(job.Members, member)
		taken.Volumes = append(taken.Volumes, m.Vol)
	}
	if x.Series.Group != 0 {
		job.Group = x.Name
	}
	job.Admit = x.admit
	job.Cluster, job.ClusterName = x.work.Cluster, x.work.ClusterName
	job.Ancestors = x.work.Ancestors
	job.Time = time.UnixMilli(set.TimeMs)
	job.Manual = x.Kind == membership.RunManual
	job.Full = job.Manual && x.Series.Request.Full
	job.NoCompact = x.Series.NoCompact
	job.Commit = func(ctx context.Context, r *backup.Result) error {
		taken.ReadBytes, taken.UploadedBytes = r.ReadBytes, r.UploadedBytes
		taken.Full = r.Full
		return x.commit(ctx, r, taken)
	}
	return x.repository.Run(ctx, job)
}

// sets has the run's set taken. The cluster waits only seconds for a volume that is failing over.
// A leader that applies the claim later than this node rejects the set as invalid until then.
func (x *run) sets(ctx context.Context) (sets lowlevel.BackupSets, err error) {
	const attempts = 3
	for range attempts {
		err = persist(ctx, func() error { return x.agent.post(ctx, lowlevel.PathBackupSet, x.ref, &sets) })
		mayPass := api.HasCode(err, api.CodeConflict) || api.HasCode(err, api.CodeInvalid)
		if !mayPass || !poll.Sleep(ctx, pollInterval) {
			break
		}
	}
	return sets, err
}

func (x *run) member(ctx context.Context, set *membership.Set, m membership.SetMember) (out backup.Member, _ error) {
	c := x.agent.Client
	err := persist(ctx, func() (err error) {
		out.Volume, out.Site, err = backup.Describe(ctx, c, m.Vol, x.Series.Repository)
		return err
	})
	out.Snapshot = snapshotID(set, m)
	out.Size = m.SizeBytes
	out.Source = source{blocks.Snapshot{Client: c, Volume: uint64(m.Vol), ID: set.SnapshotID(m.Vol), Size: out.Size}}
	return out, err
}

// snapshotID returns the id of a volume's snapshot in a set, or "" if set is nil.
func snapshotID(set *membership.Set, m membership.SetMember) string {
	if set == nil {
		return ""
	}
	return fmt.Sprintf("%x", set.SnapshotID(m.Vol))
}
