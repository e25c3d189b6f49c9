package ctl

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cmd/clade/internal/cli"
)

// scheduleByRule sets or shows the snapshot schedule of a label or of all volumes. Without either,
// it shows all such schedules.
func (f *scheduleFlags) scheduleByRule(cmd *cobra.Command, env *commandEnv, rule api.SnapshotRule) error {
	rules, err := askCurrent(cmd.Context(), env.node, func(c *client.Client) ([]api.SnapshotRule, error) {
		return c.SnapshotRules(cmd.Context())
	})
	if err != nil {
		return err
	}
	selected, shown := rule.All || rule.Label != "", []api.SnapshotRule{}
	for _, x := range rules {
		if x.Label == rule.Label {
			rule.Schedule = x.Schedule
		}
		if !selected || x.Label == rule.Label {
			shown = append(shown, x)
		}
	}
	switch want := f.over(cmd, rule.Schedule); {
	case !f.given(cmd):
		return env.out.print(cmd, shown, func(w io.Writer) { printRules(w, shown) })
	case !selected:
		return cli.WrongUsage(cmd, "give a volume, --label or --all")
	case want.Off() && !f.off:
		return cli.WrongUsage(cmd, "that would retain no snapshots; give a count, or end the schedule with --off")
	default:
		rule.Schedule = want
	}
	return f.guardedResult(cmd, env, func(c *client.Client, opt api.ActionOptions) (*api.Result, error) {
		return c.SetSnapshotRule(cmd.Context(), rule, opt)
	})
}

// rulesText follows an own schedule with what those for labels or for all volumes add.
func rulesText(ruled *wire.Schedule) string {
	if ruled == nil || ruled.Off() {
		return ""
	}
	return "; by schedules for labels or for all volumes, it " + service.ScheduleText(*ruled)
}

func volumeRulesText(v *report.VolumeStatus) string {
	if v.Space == nil {
		return ""
	}
	return rulesText(v.Space.Ruled)
}

func printRules(w io.Writer, rules []api.SnapshotRule) {
	for _, x := range rules {
		subject := "every volume"
		if !x.All {
			subject += " with the label " + x.Label
		}
		fmt.Fprintln(w, subject, service.ScheduleText(x.Schedule))
	}
	if len(rules) == 0 {
		fmt.Fprintln(w, "no such schedule; to protect all volumes: clade snapshot schedule --all --daily 7")
	}
}
