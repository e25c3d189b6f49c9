package ctl

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

func diskDismissCommand(env *commandEnv) *cobra.Command {
	var dryRun bool
	return cli.WithDryRun(&dryRun, &cobra.Command{
		Use:   "dismiss DISK",
		Short: "Clear the bad block count of a disk, and keep using it",
		Long: `Clear the bad block count of a disk, and keep using it.

clade status warns about a disk with read or checksum errors until you replace the disk
or dismiss the warning.`,
		Example: "  clade disk dismiss 3",
		Args:    cli.ExactArgs(1),
		RunE: about(env, findDisk, func(cmd *cobra.Command, _ []string, _ *report.LocalStatus,
			d *report.DiskStatus) error {
			if dryRun {
				return env.preview(cmd, api.OpDismissDisk, d.UUID)
			}
			if err := env.node.run(cmd.Context(), api.OpDismissDisk, nil, d.UUID); err != nil {
				return err
			}
			return env.out.print(cmd, map[string]any{"disk": d.ID, "dismissed": d.BadBlocks}, func(w io.Writer) {
				fmt.Fprintf(w, "disk %d: the bad block count is cleared; it was %d\n", d.ID, d.BadBlocks)
			})
		}),
	})
}
