package ctl

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

func volumeLabelCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	run := func(cmd *cobra.Command, args []string, _ *report.LocalStatus, v *report.VolumeStatus) error {
		labels, err := parseLabels(cmd, args[1:])
		if err == nil && len(labels) > 0 {
			if err = f.attempt(cmd, env.node, func(c *client.Client) error {
				return errorOf(c.UpdateVolume(cmd.Context(), byID(v), api.VolumeUpdate{Labels: labels}))
			}); err == nil {
				v, err = env.node.volumes().changed(cmd.Context(), v)
			}
		}
		if err != nil {
			return err
		}
		return env.out.print(cmd, v, func(w io.Writer) {
			fmt.Fprintf(w, "labels of volume %s: %s\n", named(v), cmp.Or(v.Labels.String(), "none"))
		})
	}
	return cli.ExitByCode(f.addYes(&cobra.Command{
		Use: "label VOLUME [KEY=VALUE...]", Short: "Set, remove or show the labels of a volume",
		Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: `Set, remove or show the labels of a volume. An empty value removes a label.

Schedules, and the commands list, delete and flatten, select volumes with --label.`,
		Example: "  clade volume label vm1 env=test owner=",
		RunE:    about(env, findVolume, run),
	}))
}

func parseLabels(cmd *cobra.Command, terms []string) (map[string]string, error) {
	labels := map[string]string{}
	for _, term := range terms {
		key, value, ok := strings.Cut(term, "=")
		if _, twice := labels[key]; !ok || twice {
			return nil, cli.WrongUsage(cmd, "label %q: write KEY=VALUE, with each key once", term)
		}
		if _, rest, _ := strings.Cut(value, ","); strings.Contains(rest, "=") {
			warn(cmd, "the value of label "+key+" includes the comma and what follows; give several labels separately")
		}
		labels[key] = value
	}
	return labels, nil
}
