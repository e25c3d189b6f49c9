package ctl

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

const clearReservationHelp = `Remove a volume's NVMe reservation and all registrations, which 'clade volume show'
lists. Use this if no remaining host can release or preempt the reservation.

Every attached host can then write, including fenced hosts. Power those off or detach
them first. If the volume has NVMe/TCP hosts, this also ends an AoE reservation, which
excludes them all. For other AoE reservations, see 'clade initiator reserve'.`

func volumeClearReservationCommand(env *commandEnv) *cobra.Command {
	var opt api.ClearReservationOptions
	run := func(cmd *cobra.Command, _ []string, _ *report.LocalStatus, v *report.VolumeStatus) error {
		ctx := cmd.Context()
		if opt.DryRun {
			return env.dryRun(cmd, func(c *client.Client) (*api.Result, error) {
				return c.Run(ctx, api.OpClearReservation, opt, nil, byID(v))
			})
		}
		err := env.node.request(func(c *client.Client) error { return c.ClearReservation(ctx, byID(v), opt) })
		if err != nil {
			return err
		}
		hadAoE := len(v.Reserved) > 0
		if v, err = env.node.volumes().changed(ctx, v); err != nil {
			return err
		}
		text := "has no NVMe reservation and no registrants"
		if v.Reservation != nil {
			text = "was cleared, but a host has already registered again"
		}
		if excluded := v.ExcludesNVMe(); excluded != "" {
			text += "; " + excluded
		} else if hadAoE {
			text += "; its AoE reservation has ended"
		}
		return env.out.print(cmd, v, func(w io.Writer) { fmt.Fprintf(w, "volume %s %s\n", named(v), text) })
	}
	cmd := &cobra.Command{
		Use: "clear-reservation VOLUME", Short: "Remove a volume's NVMe reservation and registrations",
		Long: clearReservationHelp, Example: "  clade volume clear-reservation db --force",
		Args: cli.ExactArgs(1), RunE: about(env, findVolume, run),
	}
	cmd.Flags().BoolVar(&opt.Force, "force", false, "confirm that fenced hosts may write again")
	return cli.ExitByCode(cli.WithDryRun(&opt.DryRun, cmd))
}

func printReservation(line fieldPrinter, r *api.Reservation) {
	if r == nil {
		return
	}
	if r.Type == 0 {
		line("reserved", "no, but NVMe hosts are registered")
	} else {
		line("reserved", "NVMe reservation of type %d: %s", r.Type, r.TypeName)
	}
	for _, x := range r.Registrants {
		role := "registrant"
		if x.Holder {
			role = "holder"
		}
		if x.Detached {
			role += ", detached"
		}
		line("", "%s: key %s, %s", x.Host, x.Key, role)
	}
	if len(r.Fenced) > 0 {
		line("", "fenced: %s", strings.Join(r.Fenced, ", "))
	}
}
