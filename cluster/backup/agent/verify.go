package agent

import (
	"context"
	"fmt"
	"time"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/client"
	"clade/membership"
)

// verifyTurn is how long a verification reads before backups and other series get their turn.
const verifyTurn = 10 * time.Minute

// verify checks that all objects of the series exist, and reads the day's share of them (B9).
func (x *run) verify(ctx context.Context, progress func(backup.Progress)) error {
	began := time.Now()
	paused := false
	o := backup.VerifyOptions{Slice: x.Series.Verification.Next, Count: x.Slices, Of: membership.VerifySlices,
		Progress: progress}
	o.Pause = func(finished int) bool {
		x.slicesRead.Store(int64(finished))
		paused = time.Since(began) > verifyTurn
		return paused
	}
	if x.Slices == 0 {
		o.Only = []string{}
	}
	found, err := x.repository.Verify(ctx, x.Series.ID, o)
	if err != nil {
		return fmt.Errorf("verification: %w", err)
	}
	if !paused {
		x.slicesRead.Store(int64(x.Slices))
	}
	x.noteDamage(found)
	return nil
}

func (x *run) noteDamage(found backup.Series) {
	x.damage.Store(new(membership.BackupDamage(found.Tally(x.Series.Committed, x.Series.Backups))))
}

// ReportSuspects verifies the objects that a reader has found to be damaged, and tells the cluster.
// Listings and status then show the damage, and the next backup repairs it (B28).
func ReportSuspects(ctx context.Context, c *client.Client, name string, writable *backup.Repository,
	suspects map[string][]string) error {
	for id, objects := range suspects {
		row, unknown := c.Backups().OneSeries(ctx, id)
		found, err := writable.Verify(ctx, id, backup.VerifyOptions{Only: objects})
		if err == nil && unknown == nil && row.Repository == name {
			change := api.BackupSeriesUpdate{Damage: new(found.Tally(row.LastRun, row.Backups)), Partial: true}
			_, err = c.Backups().UpdateSeries(ctx, id, change)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
