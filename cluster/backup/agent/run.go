package agent

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/blocks"
	"clade/membership"
	"clade/raid/rule"
)

// verifySlices is the number of days in which the daily verifications read all objects (B9).
const verifySlices = 30

// run is one run of a series.
type run struct {
	lowlevel.DueRun // with the row as of the claim
	agent           *Agent
	work            *lowlevel.BackupWork
	repository      *backup.Repository
	ref             membership.RunRef
	committed       atomic.Bool
	damage          atomic.Pointer[membership.BackupDamage] // nil: the run has not looked
}

// try claims the run and executes it.
func (x *run) try(ctx context.Context, r *repository) (claimed bool) {
	a := x.agent
	var err error
	if x.repository, err = r.openToWrite(ctx, x.Series.Request); err != nil {
		return false
	}
	log := a.Log.With("repository", r.name, "name", x.Name, "series", x.Series.ID, "kind", x.Kind)
	x.ref = membership.RunRef{Series: x.Series.ID, Number: x.Series.Number + 1}
	begin := &membership.BackupBegin{RunRef: x.ref, Committed: x.Series.Committed, Agent: a.id, Kind: x.Kind}
	// The run meets any other error again, and then records it for this series alone.
	checking, cancel := context.WithTimeout(ctx, stallMax)
	contradiction := x.repository.CheckSeries(checking, x.Series.ID, x.Series.Number, x.Series.Committed)
	cancel()
	begin.Diverged = errors.Is(contradiction, backup.ErrDiverged) && !rule.Off("B8")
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
		if a.interrupted(ctx, err) || (ctx.Err() == nil && x.worthContinuing(err, time.Since(began))) {
			log.Warn("the run was interrupted, and will be continued", "err", err)
			return
		}
		c := &membership.BackupEnd{RunRef: x.ref, Error: errorText(err), Lost: blocks.IsLost(err),
			Damage: x.damage.Load()}
		if err := errors.Join(err, a.report(context.WithoutCancel(ctx), c, nil)); err != nil {
			log.Error("the run has failed", "err", err)
		} else {
			log.Info("the run has finished")
		}
	}
	w.run(ctx, x.execute)
	return true
}

// worthContinuing reports whether a requested backup has uploaded too much to fail. Ending it would
// drop its set, whose parts another attempt can adopt (B15).
func (x *run) worthContinuing(err error, took time.Duration) bool {
	const long, attemptsMax = 10 * time.Minute, 5
	hopeless := blocks.IsLost(err) || errors.Is(err, backup.ErrFull) || x.Series.Number-x.Series.Pending >= attemptsMax
	return err != nil && x.Kind == membership.RunManual && took > long && !hopeless && !x.committed.Load()
}

func (x *run) renew(ctx context.Context, p backup.Progress) error {
	c := &membership.BackupProgress{RunRef: x.ref, DoneBytes: p.DoneBytes, TotalBytes: p.TotalBytes}
	return x.agent.report(ctx, c, nil)
}

func (x *run) execute(ctx context.Context, progress func(backup.Progress)) error {
	row := x.Series
	if x.Kind == membership.RunVerify {
		found, err := x.repository.Verify(ctx, row.ID,
			backup.VerifyOptions{Slice: row.Verified % verifySlices, Of: verifySlices, Progress: progress})
		if err != nil {
			return fmt.Errorf("verification: %w", err)
		}
		x.noteDamage(found)
		return nil
	}
	job := backup.Job{Series: row.ID, Number: row.Number, Committed: row.Committed, Progress: progress,
		Pinned: len(row.Pinned(row.Claim.TimeMs)) > 0, ClockOffset: time.Until(time.UnixMilli(row.Claim.TimeMs))}
	action := x.backUp
	if x.Kind == membership.RunDelete {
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
	if d := x.damage.Load(); d != nil && d.Newest && x.Kind != membership.RunDelete { // so that the next repair waits
		return errors.New("the new backup is damaged too; check the repository's storage")
	}
	if result.SweepError != nil {
		return fmt.Errorf("the run is complete, but old objects remain: %w", result.SweepError)
	}
	return nil
}

func (x *run) noteDamage(found backup.Series) {
	damage := &membership.BackupDamage{Newest: found.NeedsRepair()}
	for _, b := range found.Backups {
		if b.Damage != "" && !b.Expired {
			damage.Backups++
		}
	}
	x.damage.Store(damage)
}

func (x *run) commit(ctx context.Context, r *backup.Result, taken *membership.LastBackup) error {
	c := &membership.BackupCommit{RunRef: x.ref, Run: r.Run, Backups: r.Backups, Backup: taken}
	err := x.agent.report(ctx, c, nil)
	x.committed.Store(err == nil)
	return err
}

func (x *run) forget(ctx context.Context, job backup.Job) (*backup.Result, error) {
	job.Commit = func(ctx context.Context, r *backup.Result) error { return x.commit(ctx, r, nil) }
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
	k := x.Series.Keep
	job.Keep = backup.Keep{Hourly: int(k.Hourly), Daily: int(k.Daily), Weekly: int(k.Weekly), Monthly: int(k.Monthly)}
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
func (x *run) sets(ctx context.Context) (sets lowlevel.BackupSets, err error) {
	const attempts = 3
	for range attempts {
		err = persist(ctx, func() error { return x.agent.post(ctx, lowlevel.PathBackupSet, x.ref, &sets) })
		if !api.HasCode(err, api.CodeConflict) {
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
