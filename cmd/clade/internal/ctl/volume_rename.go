package ctl

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

func volumeRenameCommand(env *commandEnv) *cobra.Command {
	var force bool
	rename := func(cmd *cobra.Command, args []string, s *report.LocalStatus, v *report.VolumeStatus) (err error) {
		previous := v.Name
		change := api.VolumeUpdate{Name: args[1], Force: force}
		if err = env.node.volumes().update(cmd.Context(), v, change); err == nil {
			v, err = env.node.volumes().changed(cmd.Context(), v)
		}
		if err != nil {
			return err
		}
		return env.out.print(cmd, v, func(w io.Writer) {
			fmt.Fprintf(w, "renamed volume %s from %s to %s\n", v.Address, previous, v.Name)
		})
	}
	cmd := &cobra.Command{
		Use: "rename VOLUME NEW-NAME", Short: "Rename a volume", Args: cli.ExactArgs(2),
		Long: `Rename a volume while it is in use.

Hosts are not affected: the address, serial number, attachments and snapshots stay the
same. Update scripts and fencing configurations that refer to the volume by name.

The CSI driver recognizes its volumes by the prefixes "csi-" and "csi.", so renaming a
volume from or to such a name requires --force.`,
		Example: "  clade volume rename vol1 db",
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if err := (&membership.VolumeRename{Name: args[1]}).Valid(); err != nil {
				return cli.WrongUsage(cmd, "%w", err)
			}
			return nil
		},
		RunE: about(env, findVolume, rename),
	}
	cmd.Flags().BoolVar(&force, "force", false, "rename even from or to a name of the CSI driver")
	return cli.ExitByCode(cmd)
}
