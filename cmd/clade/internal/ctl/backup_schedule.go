package ctl

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

func backupScheduleCommand(env *commandEnv) *cobra.Command {
	var x api.BackupSchedule
	var off bool
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "schedule [VOLUME]", Short: "Set or show backup schedules", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Set or show backup schedules. Without counts or --off, show them with their last backups.

The first backup is taken immediately, and then one in each hour, day, week or month,
whichever is the shortest with a count. --start sets the time of day, in UTC or --timezone;
hourly backups use its minutes. Omitted settings are unchanged. If schedules overlap, the
highest counts, and the start and zone of the most specific one apply. --label and --all
also cover future volumes, and a matching volume selects its whole group. If a change may
delete backups, the command asks at a terminal, and otherwise warns.

Once no schedule covers a volume, its backups stay, but its base snapshot is deleted, so
a later backup is a full one.`,
		Example: `  clade backup schedule db --to off --daily 7 --monthly 12 --start 02:30
  clade backup schedule --all --to nas --hourly 24 --daily 7
  clade backup schedule db --to off --off
  clade backup schedule`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			x.Volume = cmp.Or(args...)
			counts := slices.ContainsFunc([]string{"hourly", "daily", "weekly", "monthly", "start", "timezone"},
				cmd.Flags().Changed)
			given := []bool{x.Volume != "", x.Group != "", x.Label != "", x.All}
			switch selections := len(slices.DeleteFunc(given, func(yes bool) bool { return !yes })); {
			case selections > 1, selections == 0 && (counts || off):
				return cli.WrongUsage(cmd, "give exactly one of: a volume, --group, --label or --all")
			case counts && off:
				return cli.WrongUsage(cmd, "--off cannot be combined with counts, --start or --timezone")
			case !counts && !off && selections == 1 && x.Repository != "":
				return cli.WrongUsage(cmd, "give --hourly, --daily, --weekly, --monthly or --off")
			}
			if !counts && !off {
				cmd.SetContext(displayOnly(cmd.Context()))
			}
			if x.Volume != "" {
				v, err := env.node.volumes().find(cmd.Context(), x.Volume)
				if err != nil {
					return err
				}
				x.Volume = v.Name
			}
			if !counts && !off {
				return showBackupSchedules(cmd, env, x)
			}
			if x.Repository, err = env.node.repositories().choose(cmd, "to"); err == nil && counts {
				err = keepOmittedCounts(cmd, env.node, &x)
			}
			if err != nil {
				return err
			}
			return setBackupSchedule(cmd, env, x, &confirm)
		},
	}
	f := cmd.Flags()
	f.StringVar(&x.Repository, "to", "", "repository (default: the only one)")
	f.StringVar(&x.Group, "group", "", "back up this volume group, with write-order consistency")
	f.StringVar(&x.Label, "label", "", "back up the volumes with this label, KEY=VALUE or KEY")
	f.BoolVar(&x.All, "all", false, "back up all volumes")
	f.Uint16Var(&x.Keep.Hourly, "hourly", 0, "number of hourly backups to retain")
	f.Uint16Var(&x.Keep.Daily, "daily", 0, "number of daily backups to retain")
	f.Uint16Var(&x.Keep.Weekly, "weekly", 0, "number of weekly backups to retain")
	f.Uint16Var(&x.Keep.Monthly, "monthly", 0, "number of monthly backups to retain")
	f.StringVar(&x.Start, "start", "", "time of day at which backups start, as HH:MM (default 00:00)")
	f.StringVar(&x.Timezone, "timezone", "", timezoneUsage)
	f.BoolVar(&off, "off", false, "end the schedule")
	cli.DryRunFlag(cmd, &confirm.dryRun, "run all checks and show the effects, but change nothing")
	f.BoolVarP(&confirm.yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

// keepOmittedCounts makes sure that changing one count does not expire the backups of the others.
func keepOmittedCounts(cmd *cobra.Command, t *Target, x *api.BackupSchedule) error {
	list, err := askCurrent(cmd.Context(), t, func(c *client.Client) ([]api.BackupSchedule, error) {
		return c.Backups().Schedules(cmd.Context())
	})
	for _, old := range list {
		if old.Repository != x.Repository || selectionText(old) != selectionText(*x) {
			continue
		}
		x.Start = *cmp.Or(ifGiven(cmd, "start", x.Start), &old.Start)
		x.Timezone = *cmp.Or(ifGiven(cmd, "timezone", x.Timezone), &old.Timezone)
		k := &x.Keep
		k.Hourly = *cmp.Or(ifGiven(cmd, "hourly", k.Hourly), &old.Keep.Hourly)
		k.Daily = *cmp.Or(ifGiven(cmd, "daily", k.Daily), &old.Keep.Daily)
		k.Weekly = *cmp.Or(ifGiven(cmd, "weekly", k.Weekly), &old.Keep.Weekly)
		k.Monthly = *cmp.Or(ifGiven(cmd, "monthly", k.Monthly), &old.Keep.Monthly)
	}
	if err == nil && x.Keep == (api.BackupKeep{}) {
		return cli.WrongUsage(cmd, "that would retain no backups; give a count, or end the schedule with --off")
	}
	return err
}

func setBackupSchedule(cmd *cobra.Command, env *commandEnv, x api.BackupSchedule, confirm *confirmation) error {
	return confirm.guardedResult(cmd, env, func(c *client.Client, opt api.ActionOptions) (*api.Result, error) {
		return c.Backups().SetSchedule(cmd.Context(), x, opt)
	})
}

// guardedResult is guarded for a request that is its own dry run, and prints its effects.
func (f *confirmation) guardedResult(cmd *cobra.Command, env *commandEnv,
	request func(*client.Client, api.ActionOptions) (*api.Result, error)) error {
	set := func(dryRun bool) func(*client.Client) (*api.Result, error) {
		return func(c *client.Client) (*api.Result, error) { return request(c, api.ActionOptions{DryRun: dryRun}) }
	}
	return f.guarded(cmd, env, func() (*api.Result, error) { return ask(env.node, set(true)) }, func() error {
		return show(cmd, env, func(w io.Writer, result *api.Result) {
			for _, text := range result.Effects {
				fmt.Fprintln(w, cli.Wrap(text, "  ", cli.Columns))
			}
			for _, text := range result.Warnings {
				warn(cmd, text)
			}
		}, set(false))
	})
}

func selectionText(x api.BackupSchedule) string {
	switch {
	case x.Volume != "":
		return "volume " + x.Volume
	case x.Group != "":
		return "group " + x.Group
	case x.Label != "":
		return "label " + x.Label
	}
	return "all volumes"
}

func subjectText(x *api.BackupSeries) string {
	return selectionText(api.BackupSchedule{Volume: x.Volume, Group: x.Group})
}

// backupSchedules is what backup schedule shows.
type backupSchedules struct {
	Schedules []api.BackupSchedule `json:"schedules"`
	Series    []api.BackupSeries   `json:"series"`
	now       time.Time
}

// showBackupSchedules leaves out what is certainly about other repositories, volumes or groups.
func showBackupSchedules(cmd *cobra.Command, env *commandEnv, only api.BackupSchedule) error {
	differs := func(a, b string) bool { return a != "" && b != "" && a != b }
	other := func(repository, volume, group string) bool {
		return differs(repository, only.Repository) || differs(volume, only.Volume) || differs(group, only.Group)
	}
	return show(cmd, env, printBackupSchedules, func(c *client.Client) (out backupSchedules, err error) {
		if out.Schedules, err = c.Backups().Schedules(cmd.Context()); err == nil {
			out.Series, err = c.Backups().Series(cmd.Context())
		}
		if err == nil {
			out.now, err = env.node.backups().now(cmd.Context())
		}
		out.Schedules = slices.DeleteFunc(out.Schedules,
			func(x api.BackupSchedule) bool { return other(x.Repository, x.Volume, x.Group) })
		out.Series = slices.DeleteFunc(out.Series,
			func(x api.BackupSeries) bool { return other(x.Repository, x.Volume, x.Group) })
		return out, err
	})
}

func printBackupSchedules(w io.Writer, all backupSchedules) {
	tw := cli.PlainTable(w, "SCHEDULE FOR", "REPOSITORY", "KEEPS")
	for _, x := range all.Schedules {
		tw.AppendRow([]any{selectionText(x), x.Repository, report.BackupScheduleText(x.Keep, x.Start, x.Timezone)})
	}
	if len(all.Schedules) == 0 {
		fmt.Fprintln(w, "no backups are scheduled; see: clade backup schedule --help")
	} else {
		tw.Render()
	}
	if len(all.Series) == 0 {
		return
	}
	fmt.Fprintln(w)
	tw = cli.PlainTable(w, "BACKUPS OF", "REPOSITORY", "STATE")
	for _, x := range all.Series {
		state := report.BackupText(&x, all.now.UnixMilli())
		if x.VerifiedMs != 0 {
			state += "; verified " + cli.ShortDuration(max(all.now.UnixMilli()-x.VerifiedMs, 0)) + " ago"
		}
		tw.AppendRow([]any{subjectText(&x), x.Repository, cli.Wrap(state, "", 60)})
	}
	tw.Render()
}

// printBackups adds a volume's backups to volume show.
func printBackups(line fieldPrinter, list []api.BackupSeries, nowMs int64) {
	for _, x := range list {
		where := x.Repository
		if x.Group != "" {
			where += ", with group " + x.Group
		}
		line("backup", "to %s (%s): %s", where, report.BackupScheduleText(x.Keep, x.Start, x.Timezone),
			report.BackupText(&x, nowMs))
	}
}
