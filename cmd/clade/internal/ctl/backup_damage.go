package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/agent"
	"clade/cluster/client"
	"clade/cmd/clade/internal/cli"
)

func backupAcknowledgeCommand(t *Target) *cobra.Command {
	return &cobra.Command{
		Use: "acknowledge SERIES", Short: "Accept that backups are damaged or lost", Args: cli.ExactArgs(1),
		Long: `Accept that backups are damaged or lost, so that clade status stops reporting them. It names
the SERIES. Nothing is deleted, and damage to further backups is reported again.`,
		Example: "  clade backup acknowledge 5f0c1e7a9b3d2c48",
		RunE: func(cmd *cobra.Command, args []string) error {
			return show(cmd, t, func(w io.Writer, x *api.BackupSeries) {
				fmt.Fprintf(w, "acknowledged %s of %s in repository %s\n",
					cli.Plural(x.Acknowledged, "damaged backup"), subjectText(x), x.Repository)
			}, func(c *client.Client) (*api.BackupSeries, error) {
				return c.Backups().UpdateSeries(cmd.Context(), args[0], api.BackupSeriesUpdate{Acknowledge: true})
			})
		},
	}
}

// unlessUnknown drops the error about a series that the cluster does not track, as before feature
// level 13.
func unlessUnknown(err error) error {
	if api.HasCode(err, api.CodeNotFound) || api.HasCode(err, api.CodeNeedsUpgrade) {
		return nil
	}
	return err
}

// openWithIdle is open, but also lists those of the cluster's idle series that have vanished.
func (f *backupSource) openWithIdle(ctx context.Context, t *Target, write bool) (*catalog, error) {
	c, err := f.open(ctx, t, write)
	if err != nil || f.byURL() {
		return c, err
	}
	list, err := ask(t, func(c *client.Client) ([]api.BackupSeries, error) {
		list, err := c.Backups().IdleSeries(ctx)
		return list, unlessUnknown(err)
	})
	c.idle = map[string]api.BackupSeries{}
	for _, row := range list {
		c.idle[row.ID] = row
	}
	c.series = backup.ExpectAll(c.series, "", c.name, list)
	return c, err
}

// row returns what the cluster knows about a series, or the zero value.
func (c *catalog) row(id string) api.BackupSeries { return cmp.Or(c.rows[id], c.idle[id]) }

// deleteSeries deletes an idle series. The cluster forgets it last, so an interrupted deletion is
// reported as damage.
func (t *Target) deleteSeries(ctx context.Context, from *backup.Repository, id string, tracked bool) error {
	if err := from.DeleteSeries(ctx, id); err != nil || !tracked {
		return err
	}
	return t.do(func(c *client.Client) error {
		return unlessUnknown(errorOf(c.Backups().ForgetSeries(ctx, id, api.ActionOptions{})))
	})
}

// reportDamage makes the damage that a reader has met known to the cluster.
func (t *Target) reportDamage(cmd *cobra.Command, from *catalog) {
	suspects := from.TakeSuspects()
	if len(suspects) == 0 || from.rows == nil {
		return
	}
	err := t.do(func(c *client.Client) error {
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
