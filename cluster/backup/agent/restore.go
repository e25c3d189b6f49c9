package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"clade/cluster/backup"
	"clade/cluster/backup/restore"
	"clade/cluster/poll"
	"clade/membership"
)

// restore claims a restore that the API has asked for, and executes it.
func (a *Agent) restore(ctx context.Context, r *repository, x *membership.BackupRestore) (claimed bool) {
	opening, cancel := context.WithTimeout(ctx, answerPatience)
	defer cancel()
	from, failure := r.open(opening)
	if failure != nil {
		poll.Sleep(ctx, 15*time.Second) // an agent that can reach the repository claims it first
	}
	claim := membership.RestoreProgress{ID: x.ID, Attempt: x.Attempts + 1, Claim: membership.Claim{Agent: a.id}}
	if a.report(ctx, &claim, nil) != nil {
		return false
	}
	w := watch{every: renewWatched}
	w.renew = func(ctx context.Context, p backup.Progress) error {
		c := claim
		c.Claim.DoneBytes, c.Claim.TotalBytes = p.DoneBytes, p.TotalBytes
		c.Claim.Waiting = a.waiting(p)
		return a.report(ctx, &c, nil)
	}
	w.end = func(err error) {
		if a.interrupted(ctx, err) {
			return
		}
		c := claim
		c.Ended, c.Error = true, errorText(err)
		a.Log.Info("a restore has ended", "volume", x.Name, "err", errors.Join(err, a.report(ctx, &c, nil)))
	}
	w.run(ctx, func(ctx context.Context, progress func(backup.Progress)) error {
		ctx = backup.WaitOutOutages(ctx, func(cause string) { progress(backup.Progress{Waiting: cause}) })
		if backup.Temporary(failure) {
			from, failure = r.open(ctx)
		}
		if failure != nil {
			return failure
		}
		from = w.observe(from)
		b, volume, err := a.findBackup(ctx, from, x)
		if err != nil {
			return err
		}
		c := claim
		c.Chosen = b.Stamp() // a later attempt must continue with the same backup
		if err := a.report(ctx, &c, nil); err != nil {
			return err
		}
		warn := func(text string) { a.Log.Warn("a restored volume differs from the original", "what", text) }
		err = restore.One(ctx, a.Client, from, b, volume, x.Name, restore.Hooks{Warn: warn, Progress: progress})
		if errors.Is(err, backup.ErrDamaged) {
			err = errors.Join(err, ReportSuspects(ctx, a.Client, r.name, from, from.TakeSuspects()))
		}
		return err
	})
	return true
}

// findBackup returns the backup to restore, and the name that the volume has in it. For a
// group, that name is empty.
func (a *Agent) findBackup(ctx context.Context, from *backup.Repository, x *membership.BackupRestore) (
	b backup.Backup, volume string, _ error) {
	rows, err := a.Client.Backups().Series(ctx)
	if err != nil {
		return b, "", err
	}
	all, err := from.ListExpecting(ctx, x.Series, x.Repository, rows)
	if err != nil {
		return b, "", err
	}
	q := backup.Query{Series: x.Series, Time: cmp.Or(x.Chosen, x.Time)}
	if x.Serial == "" {
		q.Volume = x.Volume
	}
	if x.Series == "" { // a series also finds a group that was renamed after the backup
		q.Group = x.Group
	}
	switch b, err = backup.Find(all, q); {
	case err != nil, x.Group != "" && b.Group != "":
		return b, "", err
	case x.Group != "":
		return b, "", fmt.Errorf("series %s is not that of a group; see: clade backup list", b.Series)
	}
	for _, v := range b.Volumes {
		if v.Serial == x.Serial || v.Name == q.Volume {
			return b, v.Name, nil
		}
	}
	return b, "", fmt.Errorf("the backup of %s does not contain volume %s; see: clade backup list", b.Stamp(), x.Volume)
}
