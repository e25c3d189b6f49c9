package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/wire"
	"clade/cmd/clade/internal/cli"
)

const timezoneUsage = "time zone of the schedule, such as Europe/Berlin (initially UTC)"

// scheduleFlags are the flags of snapshot schedule and group schedule.
type scheduleFlags struct {
	keep     wire.Schedule
	whenFull string
	off      bool
	confirmation
}

func snapshotScheduleCommand(env *commandEnv) *cobra.Command {
	var f scheduleFlags
	var rule api.SnapshotRule
	cmd := f.add(&cobra.Command{
		Use: "schedule [VOLUME]", Short: "Set or show schedules of automatic snapshots",
		Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Set or show schedules of automatic snapshots.

A volume retains the first snapshot of each of the given number of hours, days, weeks and
months, in UTC or --timezone. The first snapshot is taken immediately. Omitted settings are
unchanged. A change that would delete snapshots needs a confirmation. Manual snapshots, and
those marked with clade snapshot keep, are never deleted.

--label and --all also cover future volumes, and a matching volume selects its whole group.
If schedules overlap, the highest counts apply. Without arguments, the command lists these
schedules.

When the disks are full, writes that need space wait. With --when-full delete, the volume's
scheduled snapshots are deleted instead, oldest first, and then its recovery points and the
base snapshots of its backups. For another volume, the newest scheduled snapshot is spared.`,
		Example: `  clade snapshot schedule db --hourly 24 --daily 7 --weekly 4
  clade snapshot schedule --all --daily 7 --monthly 6
  clade snapshot schedule db --off`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch selected := rule.All || rule.Label != ""; {
			case (selected && len(args) > 0) || (rule.All && rule.Label != ""):
				return cli.WrongUsage(cmd, "give only one of: a volume, --label or --all")
			case len(args) == 0:
				return f.scheduleByRule(cmd, env, rule)
			}
			return f.scheduleVolume(cmd, env, args[0])
		},
	})
	cmd.Flags().StringVar(&rule.Label, "label", "", "schedule the volumes with this label, KEY=VALUE or KEY")
	cmd.Flags().BoolVar(&rule.All, "all", false, "schedule all volumes")
	return cmd
}

func (f *scheduleFlags) scheduleVolume(cmd *cobra.Command, env *commandEnv, name string) error {
	v, err := env.node.volumes().find(cmd.Context(), name)
	if err != nil {
		return noAnswerIsUnreachable(err)
	}
	have, err := env.node.snapshots().list(cmd.Context(), v)
	if err != nil {
		return err
	}
	want := f.over(cmd, *have.Schedule)
	changes := want != *have.Schedule
	if f.needsCounts(want, changes) {
		return cli.WrongUsage(cmd, "volume %s has no schedule: give --hourly, --daily or --weekly as well", named(v))
	}
	show := func() error {
		return env.out.print(cmd, want, func(w io.Writer) {
			fmt.Fprintf(w, "volume %s %s%s\n", named(v), service.ScheduleText(want), volumeRulesText(v))
		})
	}
	if !changes && !f.dryRun {
		return show()
	}
	return f.guarded(cmd, env, func() (*api.Result, error) {
		return ask(env.node, func(c *client.Client) (*api.Result, error) {
			return c.PreviewSchedule(cmd.Context(), byID(v), want)
		})
	}, func() error {
		if err := env.node.do(func(c *client.Client) error {
			return errorOf(c.SetSchedule(cmd.Context(), byID(v), want))
		}); err != nil {
			return err
		}
		return show()
	})
}

// needsCounts reports whether flags were given that have no effect without a schedule.
func (f *scheduleFlags) needsCounts(want wire.Schedule, changes bool) bool {
	return want.Off() && (f.keep.Timezone != "" || (f.whenFull == "wait" && !changes))
}

// given reports whether a flag asks for a change.
func (f *scheduleFlags) given(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"hourly", "daily", "weekly", "monthly", "when-full", "timezone", "off"},
		cmd.Flags().Changed)
}

func (f *scheduleFlags) add(cmd *cobra.Command) *cobra.Command {
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return f.check(cmd) }
	fl := cmd.Flags()
	fl.Uint16Var(&f.keep.Hourly, "hourly", 0, "number of hourly snapshots to retain")
	fl.Uint16Var(&f.keep.Daily, "daily", 0, "number of daily snapshots to retain")
	fl.Uint16Var(&f.keep.Weekly, "weekly", 0, "number of weekly snapshots to retain")
	fl.Uint16Var(&f.keep.Monthly, "monthly", 0, "number of monthly snapshots to retain")
	fl.StringVar(&f.whenFull, "when-full", "", "when the disks are full: wait, or delete snapshots (initially wait)")
	fl.StringVar(&f.keep.Timezone, "timezone", "", timezoneUsage)
	fl.BoolVar(&f.off, "off", false, "end the schedule; its snapshots stay until they are deleted")
	return f.confirmation.add(cmd)
}

func (f *scheduleFlags) check(cmd *cobra.Command) error {
	switch {
	case cmd.Flags().Changed("when-full") && f.whenFull != "delete" && f.whenFull != "wait":
		return cli.WrongUsage(cmd, "--when-full %q: choose delete or wait", f.whenFull)
	case f.off && (!f.keep.Off() || cmd.Flags().Changed("when-full") || f.keep.Timezone != ""):
		return cli.WrongUsage(cmd, "--off ends the schedule: give it without other options")
	}
	return nil
}

// over returns a schedule with the changes that the flags ask for.
func (f *scheduleFlags) over(cmd *cobra.Command, s wire.Schedule) wire.Schedule {
	given := cmd.Flags().Changed
	if given("hourly") {
		s.Hourly = f.keep.Hourly
	}
	if given("daily") {
		s.Daily = f.keep.Daily
	}
	if given("weekly") {
		s.Weekly = f.keep.Weekly
	}
	if given("monthly") {
		s.Monthly = f.keep.Monthly
	}
	if given("when-full") {
		s.Delete = f.whenFull == "delete"
	}
	if given("timezone") {
		s.Timezone = f.keep.Timezone
	}
	if strings.EqualFold(s.Timezone, "UTC") { // as the cluster stores it
		s.Timezone = ""
	}
	if f.off || s.Off() {
		s = wire.Schedule{Delete: s.Delete && !f.off}
	}
	return wire.WithWait(s)
}

// previewGroupSchedule is the dry run of group schedule.
func previewGroupSchedule(cmd *cobra.Command, t *Target, g *api.Group, want api.Schedule) (*api.Result, error) {
	return askGroups(t, func(c client.Groups) (*api.Result, error) {
		return c.PreviewSchedule(cmd.Context(), api.GroupByID(g.ID), want)
	})
}
