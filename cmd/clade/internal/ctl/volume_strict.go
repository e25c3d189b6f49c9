package ctl

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cmd/clade/internal/cli"
)

const strictHelp = `The owner of a strict volume confirms its lease with the disks before it answers a read.
This prevents stale data after a hypervisor has paused a node and its clock. Unless you
choose, volumes are strict while any node is not known to be a physical machine.`

// strictSwitch returns "on" or "off" for an optional argument, or "" if it was omitted.
func strictSwitch(cmd *cobra.Command, args []string) (string, error) {
	if len(args) == 0 {
		return "", nil
	}
	value := strings.ToLower(args[0])
	if value != "on" && value != "off" {
		return "", cli.WrongUsage(cmd, "unknown value %.40q: choose on or off", args[0])
	}
	return value, nil
}

func volumeStrictCommand(env *commandEnv) *cobra.Command {
	return cli.ExitByCode(&cobra.Command{
		Use: "strict VOLUME [on|off]", Short: "Show or set whether the disks confirm each read of a volume",
		Long: strictHelp + `

The volume stays online during a change; its I/O pauses as in a handoff. Replicas of a
strict volume are strict too, as are new clones, copies and restores.`,
		Example: "  clade volume strict db\n  clade volume strict db on",
		Args:    cli.Args(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			value, err := strictSwitch(cmd, args[1:])
			if err != nil {
				return err
			}
			v, err := env.node.volumes().find(ctx, args[0])
			if err != nil {
				return err
			}
			if value != "" {
				change := api.VolumeUpdate{Strict: new(value == "on")}
				err := env.node.do(func(c *client.Client) error {
					return errorOf(c.UpdateVolume(ctx, byID(v), change))
				})
				if err != nil {
					return err
				}
				if v, err = env.node.volumes().changed(ctx, v); err != nil {
					return err
				}
			}
			mode := "not strict"
			if v.Strict {
				mode = "strict"
			}
			return env.out.print(cmd, v, func(w io.Writer) { fmt.Fprintf(w, "volume %s is %s\n", named(v), mode) })
		},
	})
}

func volumeDefaultStrictCommand(env *commandEnv) *cobra.Command {
	return cli.ExitByCode(&cobra.Command{
		Use: "default-strict [on|off]", Short: "Show or set whether new volumes are strict",
		Long: strictHelp + `

Your choice applies to all new volumes, including those of the CSI driver and the web UI.
--strict and --strict=false override it. For existing volumes, see clade volume strict.`,
		Example:   "  clade volume default-strict\n  clade volume default-strict on",
		Args:      cli.Args(cobra.MaximumNArgs(1)),
		ValidArgs: []string{"on", "off"},
		RunE: func(cmd *cobra.Command, args []string) error {
			value, err := strictSwitch(cmd, args)
			if err != nil {
				return err
			}
			now, err := changeSettings(cmd.Context(), env.node, api.Settings{DefaultStrict: value})
			if err != nil {
				return err
			}
			text := "off: a new volume is strict only with --strict, or if its source is strict"
			if now.DefaultStrict == "on" {
				text = "on: new volumes are strict"
			}
			return env.out.print(cmd, now, func(w io.Writer) { fmt.Fprintln(w, text) })
		},
	})
}
