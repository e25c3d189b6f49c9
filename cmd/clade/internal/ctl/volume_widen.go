package ctl

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cmd/clade/internal/cli"
)

func volumeWidenCommand(env *commandEnv) *cobra.Command {
	var macs uint8
	cmd := &cobra.Command{
		Use: "widen VOLUME", Short: "Raise the queue depth that AoE hosts can use for a volume",
		Args: cli.ExactArgs(1),
		Long: `Raise the queue depth that AoE hosts can use for a volume, while it is in use.
NVMe/TCP hosts are not affected, and need no such step.

Linux keeps up to 64 frames (aoe_maxout) in flight to each MAC address that serves a
volume: 64 KiB at MTU 1500. New volumes have enough addresses. Volumes from early
releases have one on each SAN path; this command adds more. Initiators discover them
automatically. The number cannot be reduced, because initiators never forget an address.`,
		Example: "  clade volume widen e7.1\n  clade volume widen e7.1 --macs 8",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("macs") && (macs < 1 || macs > aoe.ServingMACsMax) {
				return cli.WrongUsage(cmd, "--macs %d: 1 to %d", macs, aoe.ServingMACsMax)
			}
			v, err := env.node.volumes().find(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if err := env.node.run(cmd.Context(), api.OpWiden, api.WidenSpec{MACs: macs}, byID(v)); err != nil {
				return err
			}
			if v, err = env.node.volumes().changed(cmd.Context(), v); err != nil {
				return err
			}
			if s, err := env.node.Status(cmd.Context()); err == nil && !s.HasSAN() {
				warn(cmd, "this affects only AoE hosts, and this cluster has no SAN")
			}
			return env.out.print(cmd, v, func(w io.Writer) {
				fmt.Fprintf(w, "volume %s is served from %d MACs on each SAN path\n", named(v), v.MACsPerPath)
			})
		},
	}
	cmd.Flags().Uint8Var(&macs, "macs", 0, "MACs on each SAN path, up to 16 (default: as many as a new volume has)")
	return cmd
}
