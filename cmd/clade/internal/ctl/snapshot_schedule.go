package ctl

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/wire"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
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
	return f.add(&cobra.Command{
		Use: "schedule VOLUME", Short: "Set or show the schedule of automatic snapshots", Args: cli.ExactArgs(1),
		Long: `Set or show the schedule of automatic snapshots.

The volume retains the first snapshot of each of the given number of hours, days and
weeks, in UTC or --timezone. The first snapshot is taken immediately. Omitted settings are
unchanged. If a change would delete snapshots, the command asks at a terminal, and otherwise
warns. Manual snapshots, and those marked with clade snapshot keep, are never deleted.

When the volume runs out of space, its scheduled snapshots are deleted, oldest first, and
all of them if necessary. When another volume does, all but the newest may be deleted.
With --when-full wait, the newest snapshot that is older than a day is also retained (the
oldest, if none is), and writes that need space wait instead. Each deletion is logged.`,
		Example: "  clade snapshot schedule e7.1 --hourly 24 --daily 7 --weekly 4\n  clade snapshot schedule e7.1 --off",
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := env.node.volumes().find(cmd.Context(), args[0])
			if err != nil {
				return noAnswerIsUnreachable(err)
			}
			have, err := env.node.snapshots().list(cmd.Context(), v)
			if err != nil {
				return err
			}
			want := f.over(cmd, *have.Schedule)
			changes := want != *have.Schedule
			if want.Off() && ((changes && want.Wait) || f.keep.Timezone != "") {
				return cli.WrongUsage(cmd, "volume %s has no schedule: give --hourly, --daily or --weekly as well",
					named(v))
			}
			show := func() error {
				return env.out.print(cmd, want, func(w io.Writer) {
					fmt.Fprintf(w, "volume %s %s\n", named(v), service.ScheduleText(want))
				})
			}
			if !changes && !f.dryRun {
				return show()
			}
			return f.guarded(cmd, env, func() (*api.Result, error) {
				return ask(env.node, func(c *client.Client) (*api.Result, error) {
					return c.PreviewSchedule(cmd.Context(), byID(v), api.Schedule(want))
				})
			}, func() error {
				if err := env.node.do(func(c *client.Client) error {
					return errorOf(c.SetSchedule(cmd.Context(), byID(v), api.Schedule(want)))
				}); err != nil {
					return err
				}
				return show()
			})
		},
	})
}

func (f *scheduleFlags) add(cmd *cobra.Command) *cobra.Command {
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return f.check(cmd) }
	fl := cmd.Flags()
	fl.Uint16Var(&f.keep.Hourly, "hourly", 0, "number of hourly snapshots to retain")
	fl.Uint16Var(&f.keep.Daily, "daily", 0, "number of daily snapshots to retain")
	fl.Uint16Var(&f.keep.Weekly, "weekly", 0, "number of weekly snapshots to retain")
	fl.StringVar(&f.whenFull, "when-full", "delete", "when the disks are full: delete all scheduled snapshots, or keep one and let writes wait")
	fl.StringVar(&f.keep.Timezone, "timezone", "", timezoneUsage)
	fl.BoolVar(&f.off, "off", false, "end the schedule; its snapshots stay until deleted, or until space runs out")
	return f.confirmation.add(cmd)
}

func (f *scheduleFlags) check(cmd *cobra.Command) error {
	switch {
	case f.whenFull != "delete" && f.whenFull != "wait":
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
	if given("timezone") {
		s.Timezone = f.keep.Timezone
	}
	if strings.EqualFold(s.Timezone, "UTC") { // as the cluster stores it
		s.Timezone = ""
	}
	if f.off || s.Off() {
		s = wire.Schedule{}
	}
	if given("when-full") {
		s.Wait = f.whenFull == "wait"
	}
	return s
}

// previewGroupSchedule is the dry run of group schedule.
func previewGroupSchedule(cmd *cobra.Command, t *Target, g *api.Group, want api.Schedule) (*api.Result, error) {
	ctx := cmd.Context()
	return askGroups(t, func(c client.Groups) (*api.Result, error) {
		planned, err := c.PreviewSchedule(ctx, api.GroupByID(g.ID), want)
		olderNode := api.HasCode(err, api.CodeNoRoute) || api.HasCode(err, api.CodeNeedsUpgrade)
		if !olderNode || want.Timezone != "" {
			return planned, err
		}
		have, err := c.Snapshots(ctx, api.GroupSnapshotQuery{Group: g.Name})
		if err == nil {
			_, err = t.plan(ctx, &membership.GroupSchedule{Group: membership.GroupID(g.ID),
				Schedule: membership.SetSchedule(want)})
		}
		return service.DescribeGroupSchedule(g, want, have), err
	})
}
