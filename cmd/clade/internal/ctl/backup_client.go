package ctl

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/agent"
	"clade/cluster/backup/restore"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/raid/clustertime"
)

// backupClient reads and changes the cluster's records of backup series and agents.
type backupClient struct{ node *Target }

func (t *Target) backups() backupClient { return backupClient{t} }

func (bc backupClient) series(ctx context.Context) (map[string]api.BackupSeries, error) {
	list, err := askCurrent(ctx, bc.node, func(c *client.Client) ([]api.BackupSeries, error) {
		return c.Backups().Series(ctx)
	})
	rows := map[string]api.BackupSeries{}
	for _, row := range list {
		rows[row.ID] = row
	}
	return rows, err
}

func (bc backupClient) agents(ctx context.Context) (api.BackupAgents, error) {
	return ask(bc.node, func(c *client.Client) (api.BackupAgents, error) { return c.Backups().Agents(ctx) })
}

// now returns the time by which the cluster dates backups. This machine's may differ.
func (bc backupClient) now(ctx context.Context) (time.Time, error) {
	clock, err := bc.clock(ctx)
	return time.UnixMilli(clock.NowMs), err
}

// clock is now with the jumps of that time, for commands that delete by age.
func (bc backupClient) clock(ctx context.Context) (clustertime.Clock, error) {
	agents, err := bc.agents(ctx)
	clock := clustertime.Clock{NowMs: cmp.Or(agents.NowMs, time.Now().UnixMilli())}
	if agents.Clock != nil {
		clock.DoubtMs = agents.Clock.DoubtMs
		for _, j := range agents.Clock.Jumps {
			clock.Jumps = append(clock.Jumps, clustertime.Jump(j))
		}
	}
	return clock, err
}

// endSeries makes a series idle, by ending the schedule of its volume or group.
func (bc backupClient) endSeries(ctx context.Context, row *api.BackupSeries, dryRun bool) error {
	off := api.BackupSchedule{Repository: row.Repository, Volume: row.Volume, Group: row.Group}
	result, err := ask(bc.node, func(c *client.Client) (*api.Result, error) {
		return c.Backups().SetSchedule(ctx, off, api.ActionOptions{DryRun: dryRun})
	})
	if err == nil && len(result.Blockers) > 0 {
		return refusal.Refuse(refusal.InUse, result.Blockers[0], "the series of %s cannot end", subjectText(row))
	}
	return err
}

// deleteSeries deletes an idle series. The cluster forgets it last, so an interrupted deletion is
// reported as damage.
func (bc backupClient) deleteSeries(ctx context.Context, from *backup.Repository, id string, tracked bool) error {
	if err := from.DeleteSeries(ctx, id); err != nil || !tracked {
		return err
	}
	return bc.node.do(func(c *client.Client) error {
		return unlessUnknown(errorOf(c.Backups().ForgetSeries(ctx, id, api.ActionOptions{})))
	})
}

func (bc backupClient) pruneSeries(ctx context.Context, c *catalog, id string) error {
	rows, err := bc.series(ctx) // the confirmation may have taken long
	if err != nil {
		return err
	}
	if row, active := rows[id]; active && !abandoned(row) {
		return refusal.Refuse(refusal.InUse, "", "series %s is no longer idle", id)
	} else if active {
		if err := bc.endSeries(ctx, &row, false); err != nil {
			return err
		}
	}
	return bc.deleteSeries(ctx, c.Repository, id, c.row(id).Repository == c.name)
}

// pin keeps the cluster from deleting a backup until release is called.
func (bc backupClient) pin(ctx context.Context, b backup.Backup) (release func()) {
	c, err := bc.node.client()
	if err != nil {
		return func() {}
	}
	return restore.Into(c).Pin(ctx, b)
}

// reportDamage makes the damage that a reader has met known to the cluster.
func (bc backupClient) reportDamage(cmd *cobra.Command, from *catalog) {
	suspects := from.TakeSuspects()
	if len(suspects) == 0 || from.rows == nil {
		return
	}
	err := bc.node.do(func(c *client.Client) error {
		config, err := agent.Config(cmd.Context(), c, from.name)
		if err != nil {
			return err
		}
		writable, err := backup.Open(cmd.Context(), config)
		if err != nil {
			return err
		}
		return agent.ReportSuspects(cmd.Context(), c, from.name, writable, suspects)
	})
	if err != nil {
		warn(cmd, "the damage is not recorded, so run clade backup verify on a node: "+err.Error())
	}
}
