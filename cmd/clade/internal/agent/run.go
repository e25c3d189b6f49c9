package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cmd/clade/internal/backup"
	"clade/cmd/clade/internal/blocks"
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
	damage          atomic.Pointer[membership.BackupDamage] // nil: the run has not looked
}

// try claims the run and executes it.
func (x *run) try(ctx context.Context, r *repository) (claimed bool) {
	a := x.agent
	var err error
	if x.repository, err = r.openToWrite(ctx, x.Series.Request.ID); err != nil {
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
	w.end = func(err error) {
		if a.interrupted(ctx, err) {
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

func (x *run) renew(ctx context.Context, p backup.Progress) error {
	c := &membership.BackupProgress{RunRef: x.ref, DoneBytes: p.DoneBytes, TotalBytes: p.TotalBytes}
	return x.agent.report(ctx, c, nil)
}

func (x *run) execute(ctx context.Context, progress func(backup.Progress)) error {
	row := x.Series
	if x.Kind == membership.RunVerify {
		today := int(row.Claim.TimeMs / (24 * time.Hour).Milliseconds())
		found, err := x.repository.Verify(ctx, row.ID,
			backup.VerifyOptions{Slice: today % verifySlices, Of: verifySlices, Progress: progress})
		if err == nil {
			x.noteDamage(found)
		}
		return err
	}
	job := backup.Job{Series: row.ID, Number: row.Number, Committed: row.Committed, Progress: progress,
		Pinned: len(row.Pinned(row.Claim.TimeMs)) > 0}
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
	return x.agent.report(ctx, c, nil)
}

func (x *run) forget(ctx context.Context, job backup.Job) (*backup.Result, error) {
	job.Commit = func(ctx context.Context, r *backup.Result) error { return x.commit(ctx, r, nil) }
	return x.repository.Forget(ctx, job, []string{x.Series.Request.Delete})
}

func (x *run) backUp(ctx context.Context, job backup.Job) (*backup.Result, error) {
	a := x.agent
	var set membership.Set
	if err := persist(ctx, func() error { return a.post(ctx, lowlevel.PathBackupSet, x.ref, &set) }); err != nil {
		return nil, fmt.Errorf("cannot take the snapshot: %w", err)
	}
	taken := &membership.LastBackup{TimeMs: set.TimeMs}
	for _, m := range set.Members {
		var v *api.Volume
		if err := persist(ctx, func() (err error) {
			v, err = a.Client.Volume(ctx, api.VolumeByID(uint64(m.Vol)))
			return err
		}); err != nil {
			return nil, err
		}
		snapshot := blocks.Snapshot{Client: a.Client, Volume: v.ID, ID: set.SnapshotID(m.Vol), Size: m.SizeBytes}
		member := backup.Member{Volume: backup.Describe(v), Source: source{snapshot}}
		member.Snapshot = hex.EncodeToString(snapshot.ID[:])
		member.Size = snapshot.Size
		job.Members = append(job.Members, member)
		taken.Volumes = append(taken.Volumes, m.Vol)
	}
	if x.Series.Group != 0 {
		job.Group = x.Name
	}
	k := x.Series.Keep
	job.Keep = backup.Keep{Hourly: int(k.Hourly), Daily: int(k.Daily), Weekly: int(k.Weekly), Monthly: int(k.Monthly)}
	job.Cluster, job.ClusterName = x.work.Cluster, x.work.ClusterName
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

// source implements backup.Source.
type source struct{ snapshot blocks.Snapshot }

func (s source) Changes(ctx context.Context, base string, add func(backup.Span)) error {
	var id [16]byte
	if raw, err := hex.DecodeString(base); err != nil || (base != "" && copy(id[:], raw) != len(id)) {
		return backup.ErrNoBase
	}
	err := s.snapshot.Changes(ctx, id, func(x blocks.Span) { add(backup.Span{Offset: x.Offset, Bytes: x.Bytes}) })
	if base != "" && (api.HasCode(err, api.CodeNotFound) || blocks.IsLost(err)) {
		return fmt.Errorf("%w: %w", backup.ErrNoBase, err)
	}
	return err
}

func (s source) Read(ctx context.Context, spans []backup.Span, into []byte) error {
	converted := make([]blocks.Span, len(spans))
	for i, x := range spans {
		converted[i] = blocks.Span{Offset: x.Offset, Bytes: x.Bytes}
	}
	return s.snapshot.Read(ctx, converted, into)
}
