package ctl

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cmd/clade/internal/cli"
)

func volumeProtectCommand(env *commandEnv) *cobra.Command {
	var off bool
	cmd := &cobra.Command{
		Use: "protect VOLUME [on|off]", Short: "Protect a volume from deletion",
		Long: `Protect a volume from deletion, or with "off" allow its deletion again.

Every deletion of a protected volume fails: from the command line, the API, the web UI
and the CSI driver, and with --force too. Hosts can still write to the volume, and its
snapshots can still be deleted or rolled back to. clade volume show has the setting.`,
		Example: "  clade volume protect db\n  clade volume protect db off",
		Args:    cli.Args(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, volumes := cmd.Context(), env.node.volumes()
			value, err := strictSwitch(cmd, args[1:])
			if err != nil {
				return err
			}
			if off && value == "on" {
				return cli.WrongUsage(cmd, "on and --off exclude each other")
			}
			v, err := volumes.find(ctx, args[0])
			if err != nil {
				return err
			}
			if err := volumes.update(ctx, v, api.VolumeUpdate{Protected: new(!off && value != "off")}); err != nil {
				return err
			}
			if v, err = volumes.changed(ctx, v); err != nil {
				return err
			}
			state := "not protected"
			if v.Protected {
				state = "protected"
			}
			return env.out.print(cmd, v, func(w io.Writer) {
				fmt.Fprintf(w, "volume %s is %s from deletion\n", named(v), state)
			})
		},
	}
	cmd.Flags().BoolVar(&off, "off", false, "the same as the argument off")
	return cli.ExitByCode(cmd)
}
