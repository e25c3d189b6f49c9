package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"clade/cluster/poll"
	"clade/cmd/clade/internal/backup"
	"clade/membership"
)

// restore claims a restore that the API has asked for, and executes it.
func (a *Agent) restore(ctx context.Context, r *repository, x *membership.BackupRestore) (claimed bool) {
	finding, cancel := context.WithTimeout(ctx, stallMax)
	defer cancel()
	from, failure := r.open(finding)
	var b backup.Backup
	var volume string
	if failure == nil {
		b, volume, failure = findBackup(finding, from, x)
	} else {
		poll.Sleep(ctx, 10*time.Second) // an agent that can reach the repository claims it first
	}
	claim := membership.RestoreProgress{ID: x.ID, Attempt: x.Attempts + 1, Claim: membership.Claim{Agent: a.id},
		Run: b.Run}
	if a.report(ctx, &claim, nil) != nil {
		return false
	}
	w := watch{every: renewWatched}
	w.renew = func(ctx context.Context, p backup.Progress) error {
		c := claim
		c.Claim.DoneBytes, c.Claim.TotalBytes = p.DoneBytes, p.TotalBytes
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
		if failure != nil {
			return failure
		}
		return a.Restore(ctx, from, b, volume, x.Name, progress)
	})
	return true
}

// findBackup returns the backup to restore, and the name that the volume has in it.
func findBackup(ctx context.Context, from *backup.Repository, x *membership.BackupRestore) (
	b backup.Backup, volume string, _ error) {
	all, err := from.List(ctx, x.Series)
	if err != nil {
		return b, "", err
	}
	q := backup.Query{Series: x.Series, Time: cmp.Or(x.Run, x.Time)}
	if x.Serial == "" {
		q.Volume = x.Volume
	}
	if b, err = backup.Find(all, q); err != nil {
		return b, "", err
	}
	for _, v := range b.Volumes {
		if v.Serial == x.Serial || v.Name == q.Volume {
			return b, v.Name, nil
		}
	}
	return b, "", fmt.Errorf("the backup of %s does not contain volume %s; see: clade backup list", b.Stamp(), x.Volume)
}
