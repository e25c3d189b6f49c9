package ctl

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

type pruneFlags struct {
	backupSource
	confirmation
	idle time.Duration
}

func backupPruneCommand(env *commandEnv) *cobra.Command {
	var f pruneFlags
	cmd := &cobra.Command{
		Use: "prune", Short: "Delete idle series with all their backups", Args: cli.ExactArgs(0),
		Long: `Delete idle series with all their backups, including manual ones.

A series is idle if this cluster does not continue it, for example because its volume was
deleted. Another cluster's series are deleted only with --cluster: make sure that it no
longer writes them. --series deletes one idle series of any age, even an unreadable one.
The uploads of a failed first backup are deleted too, unless a schedule will continue it.`,
		Example: "  clade backup prune --from off --idle 90d --dry-run",
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.prune(cmd, env) },
	}
	f.addNamed(cmd, "the repository's name")
	cmd.Flags().DurationVar(&f.idle, "idle", 90*24*time.Hour, "minimum age of a series' newest backup")
	return f.confirmation.add(cmd)
}

func (f *pruneFlags) prune(cmd *cobra.Command, env *commandEnv) error {
	switch {
	case f.byURL():
		return refusal.UsageError("--from needs a repository's name, " +
			"because only a cluster knows which series are idle")
	case f.idle < 0:
		return refusal.UsageError("--idle cannot be negative")
	case f.query.Series != "" && !cmd.Flags().Changed("idle"):
		f.idle = 0
	}
	c, err := f.openWithIdle(cmd.Context(), env.node, true)
	if err != nil {
		return err
	}
	if !c.writable {
		return refusal.Fail(refusal.Refused, "See: clade backup repository list",
			"repository %s is read-only or suspended", f.from)
	}
	idle, err := f.choose(cmd, env.node, c)
	if err != nil {
		return err
	}
	effects := cli.Texts(idle, func(s listedSeries) string {
		return fmt.Sprintf("This deletes %s (%s) of %s.", cli.Plural(len(s.Backups), "backup"),
			humanize.IBytes(s.StoredBytes), s.title())
	})
	if len(idle) == 0 && !env.out.json {
		fmt.Fprintln(cmd.OutOrStdout(), "nothing to delete: no series of the cluster has been idle for that long")
	}
	if f.dryRun {
		return env.out.dryRun(cmd, &api.Result{DryRun: true, Effects: effects, Warnings: []string{}})
	}
	if err := cli.Confirm(cmd, f.yes || len(idle) == 0, "%s", strings.Join(effects, "\n")); err != nil {
		return err
	}
	return forEach(cmd, env, idle, func(s *listedSeries) (outcome, error) {
		defer cli.SayIfSlow(cmd.ErrOrStderr(), "deleting series "+s.Series)()
		err := env.node.backups().pruneSeries(cmd.Context(), c, s.Series)
		return outcome{s, "deleted the backups of " + s.title()}, err
	})
}

// abandoned reports whether a series has only the parts of a failed backup, which no run continues.
func abandoned(row api.BackupSeries) bool {
	ended := row.Request != nil && row.Request.Ended && row.Keep == api.BackupKeep{}
	return row.LastRun == "" && (row.Idle || ended)
}

func (f *pruneFlags) choose(cmd *cobra.Command, t *Target, c *catalog) (idle []listedSeries, _ error) {
	status, err := t.current(cmd.Context())
	if err != nil {
		return nil, err
	}
	if c.rows, err = t.backups().series(cmd.Context()); err != nil { // a series may have begun during the listing
		return nil, err
	}
	clock, err := t.backups().clock(cmd.Context())
	if err != nil {
		return nil, err
	}
	selected, err := c.selected(f.query)
	if err != nil {
		return nil, err
	}
	named := f.query.Series != ""
	if named && len(selected) > 1 {
		return nil, refusal.UsageError("--series %s matches several series; give the whole id", f.query.Series)
	}
	for _, s := range selected {
		newest := s.Newest()
		_, active := c.rows[s.ID]
		foreign := newest.Run != "" && newest.Cluster != status.Cluster && f.query.Cluster == ""
		ageKnown := len(s.Backups) > 0 && !s.Backups[len(s.Backups)-1].Unreadable
		switch locked := checkUnlocked(newest); {
		case len(s.Backups) == 0 && c.row(s.ID).Repository == c.name && abandoned(c.row(s.ID)):
			idle = append(idle, c.describe(s))
		case named && active:
			return nil, refusal.Refuse(refusal.InUse, "", "series %s is not idle: this cluster continues it", s.ID)
		case named && foreign:
			return nil, refusal.Fail(refusal.Refused, "To delete it anyway, add --cluster "+newest.Cluster,
				"series %s belongs to another cluster", s.ID)
		case active || foreign:
		case !ageKnown && !named:
			warn(cmd, fmt.Sprintf("the age of series %s is unknown, so only --series deletes it", s.ID))
		case f.idle > 0 && !clock.Passed(newest.Time.UnixMilli(), f.idle.Milliseconds()):
		case locked != nil:
			return nil, fmt.Errorf("%w; to prune other series, raise --idle or use --series", locked)
		case len(idle) > 0 && idle[0].ClusterName == f.query.Cluster && idle[0].Cluster != newest.Cluster:
			return nil, refusal.UsageError("several clusters are named %s; give --cluster %s or --cluster %s",
				f.query.Cluster, idle[0].Cluster, newest.Cluster)
		default:
			idle = append(idle, c.describe(s))
			for _, v := range newest.Volumes {
				if live, err := findVolume(status, v.Name); err == nil && live.Serial == v.Serial {
					warn(cmd, fmt.Sprintf("series %s holds backups of %s, which still exists", s.ID, v.Name))
				}
			}
		}
	}
	return idle, nil
}
