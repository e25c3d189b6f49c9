package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

func volumeAttachCommand(t *Target) *cobra.Command {
	var c membership.VolumeAttach
	cmd := &cobra.Command{
		Use: "attach VOLUME HOST...", Short: "Let hosts use a volume, and no others", Args: hostArgs(&c.Everybody),
		Long: `Let hosts use a volume, and no others. 'clade host add' makes hosts known.

A new volume is open to all hosts on the SAN. From the first attach on, only attached
hosts find and use it. That first attach is refused while other hosts have the volume
open: name them too, or shut them out with --force. Later ones add hosts.`,
		Example: "  clade volume attach e7.1 web1\n  clade volume attach e7.2 db1 db2\n  clade volume attach e7.1 --everybody",
		RunE: about(t, findVolume, func(cmd *cobra.Command, args []string, _ *runtime.Status, v *report.VolumeStatus) error {
			c.Vol, c.Hosts = v.ID, args[1:]
			return t.changeAccess(cmd, v, &c)
		}),
	}
	cmd.Flags().BoolVar(&c.Force, "force", false, "shut out other hosts that have the volume open")
	cmd.Flags().BoolVar(&c.Exclusive, "exclusive", false, "refuse if any other host is attached")
	cmd.Flags().BoolVar(&c.Everybody, "everybody", false, "instead of hosts: end all attachments, and open the volume to all hosts again")
	return cli.ExitByCode(cmd)
}

func volumeDetachCommand(t *Target) *cobra.Command {
	var c membership.VolumeDetach
	cmd := &cobra.Command{
		Use: "detach VOLUME HOST...", Short: "Shut hosts out of a volume", Args: hostArgs(&c.Everybody),
		Long: `Shut hosts out of a volume, even if they have it open. Unmount it there first, if you can.

The command returns when no write of these hosts can take effect any more, so another
host may take over at once. If it fails for lack of an answer, repeat it. When the last
host is detached, nobody can use the volume.`,
		Example: "  clade volume detach e7.1 web1\n  clade volume detach e7.1 --everybody",
		RunE: about(t, findVolume, func(cmd *cobra.Command, args []string, _ *runtime.Status, v *report.VolumeStatus) error {
			c.Vol, c.Hosts = v.ID, args[1:]
			return t.changeAccess(cmd, v, &c)
		}),
	}
	cmd.Flags().BoolVar(&c.Everybody, "everybody", false, "instead of hosts: shut all hosts out, also of a volume that is open to all")
	cmd.Flags().BoolVar(&c.Force, "force", false, "close a volume that is open to all though hosts have it open")
	cmd.Flags().StringVar(&c.By, "by", "", "refuse unless this host is attached: of two hosts that fence each other, only one succeeds")
	return cli.ExitByCode(cmd)
}

// hostArgs checks for a volume and either hosts or --everybody.
func hostArgs(everybody *bool) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || (len(args) > 1) == *everybody {
			return cli.WrongUsage(cmd, "name a volume, and either hosts or --everybody; write: %s", strings.TrimSuffix(cmd.UseLine(), " [flags]"))
		}
		return nil
	}
}

// volumeAccess is what attach and detach print as JSON.
type volumeAccess struct {
	Volume   string   `json:"volume"`
	Access   string   `json:"access"`
	Attached []string `json:"attached"`
}

// changeAccess proposes an attach or a detach, and prints who may use the volume then.
func (t *Target) changeAccess(cmd *cobra.Command, v *report.VolumeStatus, c membership.AccessChange) error {
	v, err := t.changeVolume(cmd.Context(), v, c)
	if err != nil {
		return err
	}
	return t.Print(cmd, volumeAccess{v.Address, v.Access, v.Attached}, func(w io.Writer) { fmt.Fprintf(w, "volume %s is %s\n", v.Address, accessText(v)) })
}

// changeVolume proposes a command about a volume, and returns the volume's status afterwards.
func (t *Target) changeVolume(ctx context.Context, v *report.VolumeStatus, c membership.Body) (*report.VolumeStatus, error) {
	if _, err := t.propose(ctx, c); err != nil {
		return nil, err
	}
	s, err := t.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("the change is made, but the result cannot be shown: %w", err)
	}
	i := slices.IndexFunc(s.Volumes, func(x report.VolumeStatus) bool { return x.ID == v.ID })
	if i < 0 {
		return nil, noVolume(s, v.Address)
	}
	return &s.Volumes[i], nil
}

// accessText says who may use a volume.
func accessText(v *report.VolumeStatus) string {
	switch v.Access {
	case report.AccessHosts:
		return "attached to " + strings.Join(v.Attached, ", ")
	case report.AccessNobody:
		return "attached to nobody"
	}
	return "open to all hosts"
}
