package ctl

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// accessFlags say who may use a new volume from its first moment.
type accessFlags struct {
	access string
	hosts  []string
	nvme   bool
}

func (f *accessFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.access, "access", "",
		"who may use the new volume: open or nobody (default: see clade volume default-access)")
	cmd.Flags().StringSliceVar(&f.hosts, "attach", nil, "attach the new volume to these hosts, and admit no others")
	cmd.Flags().BoolVar(&f.nvme, "nvme", false, nvmeFlagHelp)
}

// enter checks the flags, and enters them into a specification.
func (f *accessFlags) enter(cmd *cobra.Command, spec *api.VolumeSpec) error {
	spec.Access, spec.Hosts = strings.ToLower(f.access), f.hosts
	spec.NVMe = f.nvme
	switch {
	case f.nvme && len(f.hosts) == 0:
		return cli.WrongUsage(cmd, "--nvme requires --attach")
	case cmd.Flags().Changed("access") && spec.Access != api.AccessOpen && spec.Access != api.AccessNobody:
		return cli.WrongUsage(cmd, "--access %.40q: choose open or nobody; to name hosts, use --attach", f.access)
	case cmd.Flags().Changed("attach") && len(f.hosts) == 0:
		return cli.WrongUsage(cmd, "--attach names no host; to admit none, use --access nobody")
	case spec.Access != "" && len(f.hosts) > 0:
		return cli.WrongUsage(cmd, "--access cannot be combined with --attach")
	}
	return nil
}

// restricts reports whether the flags ask for a volume that is not open to all hosts.
func (f *accessFlags) restricts() bool {
	return strings.EqualFold(f.access, api.AccessNobody) || len(f.hosts) > 0
}

func restricted(v *report.VolumeStatus) bool {
	return v.Access == report.AccessHosts || v.Access == report.AccessNobody
}

// printRestriction says who may use a new volume, unless every host may.
func printRestriction(w io.Writer, v *report.VolumeStatus) {
	switch v.Access {
	case report.AccessHosts:
		fmt.Fprintln(w, "it is "+accessText(v))
	case report.AccessNobody:
		fmt.Fprintln(w, "no host can use it until you attach one: "+
			refusal.Command("volume", "attach", v.Address, "HOST"))
	}
}

func volumeDefaultAccessCommand(env *commandEnv) *cobra.Command {
	return cli.ExitByCode(&cobra.Command{
		Use: "default-access [open|nobody]", Short: "Show or set who may use new volumes",
		Long: `Show or set who may use new volumes, including clones, copies, received volumes and replicas.

  nobody   no host, until a host is attached (the default)
  open     every host on the SAN, until a host is attached, as in a lab

Existing volumes do not change. --access and --attach override the setting for one volume.`,
		Example:   "  clade volume default-access\n  clade volume default-access open",
		Args:      cli.Args(cobra.MaximumNArgs(1)),
		ValidArgs: []string{api.AccessOpen, api.AccessNobody},
		RunE: func(cmd *cobra.Command, args []string) error {
			var change api.Settings
			if len(args) == 1 {
				change.DefaultAccess = strings.ToLower(args[0])
				if change.DefaultAccess != api.AccessOpen && change.DefaultAccess != api.AccessNobody {
					return cli.WrongUsage(cmd, "unknown access %.40q: choose open or nobody", args[0])
				}
			}
			now, err := changeSettings(cmd.Context(), env.node, change)
			if err != nil {
				return err
			}
			text := "open: every host can use a new volume until a host is attached"
			if now.DefaultAccess == api.AccessNobody {
				text = "nobody: no host can use a new volume until it is attached"
			}
			return env.out.print(cmd, now, func(w io.Writer) { fmt.Fprintln(w, text) })
		},
	})
}

// changeSettings returns the cluster's settings after a change. An empty change only reads them.
func changeSettings(ctx context.Context, t *Target, change api.Settings) (*api.Settings, error) {
	return ask(t, func(c *client.Client) (*api.Settings, error) {
		if change == (api.Settings{}) {
			return c.Settings().Get(ctx)
		}
		return c.Settings().Update(ctx, change)
	})
}
