package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

func volumeAttachCommand(env *commandEnv) *cobra.Command {
	var c api.AccessUpdate
	var dryRun bool
	cmd := &cobra.Command{
		Use: "attach VOLUME HOST...", Short: "Allow hosts to use a volume", Args: hostArgs(&c.Everybody),
		Long: `Allow hosts to discover and use a volume. Register hosts first with 'clade host add'.

Attaching a further host while another one uses the volume needs --shared. A host uses it
from its first access until it is detached, also while it is idle or off. --shared is for
hosts that coordinate their writes, as with a cluster file system or Pacemaker. A volume
that has had --shared or several hosts stays shared, until an attach with --exclusive.

If the volume is open to all hosts, the first attach excludes the others. It is refused
while they have the volume open: name them too, or fence them with --force.

A host uses a volume over either AoE or NVMe/TCP. To change that, detach the host first.

Separate several volumes with commas, as in db,logs.`,
		Example: "  clade volume attach e7.1 web1\n  clade volume attach e7.2 db1 db2 --nvme\n" +
			"  clade volume attach e7.1 --everybody",
		RunE: changeAccess(env, &c, &dryRun),
	}
	cmd.Flags().BoolVar(&c.Force, "force", false, "fence other hosts that have the volume open")
	cmd.Flags().BoolVar(&c.NVMe, "nvme", false, nvmeFlagHelp)
	cmd.Flags().BoolVar(&c.Exclusive, "exclusive", false, "refuse if any other host is attached")
	cmd.Flags().BoolVar(&c.Shared, "shared", false, "allow several hosts to use the volume at the same time")
	cmd.Flags().BoolVar(&c.Everybody, "everybody", false, "remove all attachments, and open the volume to all hosts")
	cmd.MarkFlagsMutuallyExclusive("exclusive", "shared")
	return env.repeat.addFlag(cli.ExitByCode(cli.WithDryRun(&dryRun, cmd)))
}

func volumeDetachCommand(env *commandEnv) *cobra.Command {
	c := api.AccessUpdate{Detach: true}
	var dryRun bool
	cmd := &cobra.Command{
		Use: "detach VOLUME HOST...", Short: "Revoke the access of hosts to a volume (fence them)",
		Args: hostArgs(&c.Everybody),
		Long: `Revoke the access of hosts to a volume, even if they have it open. If you can, unmount
the volume on those hosts first.

The command returns when the hosts are fenced: none of their writes can take effect any
more, so another host may take over immediately. If the command times out, repeat it.
After the last host is detached, no host can use the volume.

Separate several volumes with commas, as in db,logs.`,
		Example: "  clade volume detach e7.1 web1\n  clade volume detach e7.1 --everybody",
		RunE:    changeAccess(env, &c, &dryRun),
	}
	cmd.Flags().BoolVar(&c.Everybody, "everybody", false, "detach all hosts, even from a volume that is open to all")
	cmd.Flags().BoolVar(&c.Force, "force", false, "close a volume that is open to all, even if hosts use it")
	cmd.Flags().StringVar(&c.By, "by", "", "refuse unless this host is attached: of two hosts that fence each other, only one succeeds")
	return cli.ExitByCode(cli.WithDryRun(&dryRun, cmd))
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
	Shared   bool     `json:"shared,omitempty"`

	NVMe []api.NVMeAttachment `json:"nvme,omitempty"`
}

// changeAccess returns the RunE of attach and detach, which prints who may then use the volume.
func changeAccess(env *commandEnv, change *api.AccessUpdate, dryRun *bool) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		names := strings.Split(args[0], ",")
		volumes, err := labelSelector{}.volumes(cmd, env.node, names)
		if err != nil && !*dryRun {
			return noAnswerIsUnreachable(err)
		} else if err != nil {
			return err
		}
		change.Hosts = args[1:]
		if *dryRun {
			return rehearseAccess(cmd, env, volumes, change)
		}
		env.repeat.note("the attachment", isAttached(volumes, change))
		return forEachOf(cmd, env, volumes, len(names) == 1, func(v *report.VolumeStatus) (outcome, error) {
			err := env.node.request(func(c *client.Client) error { return c.ChangeAccess(ctx, byID(v), *change) })
			if err == nil {
				v, err = env.node.volumes().changed(ctx, v)
			}
			if err != nil {
				return outcome{}, err
			}
			noteReplica(cmd, v)
			warnIfOpenWithoutSAN(cmd, env.node, v)
			text := fmt.Sprintf("volume %s is %s", named(v), accessText(v))
			text += connectAdvice(cmd, env.node, v, change.Hosts)
			return outcome{volumeAccess{v.Address, v.Access, v.Attached, v.Shared, v.NVMe}, text}, nil
		})
	}
}

// isAttached reports whether an attach would change none of the volumes.
func isAttached(volumes []report.VolumeStatus, change *api.AccessUpdate) bool {
	return !slices.ContainsFunc(volumes, func(v report.VolumeStatus) bool {
		lacks := func(host string) bool { return !slices.Contains(v.Attached, host) }
		shares := change.Shared && !v.Shared
		return shares || change.Everybody != (v.Access == report.AccessOpen) || slices.ContainsFunc(change.Hosts, lacks)
	})
}

// rehearseAccess is the dry run of attach and detach.
func rehearseAccess(cmd *cobra.Command, env *commandEnv, volumes []report.VolumeStatus,
	change *api.AccessUpdate) error {
	hosts := cmp.Or(strings.Join(change.Hosts, ", "), "all hosts")
	verb := "attached to"
	if change.Detach {
		verb = "detached from"
	}
	s, err := env.node.Status(cmd.Context())
	if err != nil {
		return err
	}
	out := joinDryRuns(nil)
	for i := range volumes {
		v := &volumes[i]
		c := service.AccessCommand(v.ID, change)
		if attach, ok := c.(*membership.VolumeAttach); ok {
			err := cmp.Or(service.CheckTransport(s.Status, attach.Hosts, attach.NVMe),
				service.CheckSharing(s.Status, v, attach))
			if err != nil {
				return env.node.explain(err)
			}
		}
		if _, err := env.node.plan(cmd.Context(), c); err != nil {
			return err
		}
		out.Effects = append(out.Effects, fmt.Sprintf("Volume %s is %s %s.", named(v), verb, hosts))
		for _, host := range v.NVMeHosts() {
			if losesAccess(v, host, change) {
				out.Warnings = append(out.Warnings,
					fmt.Sprintf("%s may have volume %s open, and would lose its unwritten data", host, named(v)))
			}
		}
		for _, c := range v.Clients {
			if c.Open && !c.Former && !c.ShutOut && losesAccess(v, c.Host, change) {
				out.Warnings = append(out.Warnings, fmt.Sprintf("%s has volume %s open, and loses its unwritten data",
					cmp.Or(c.Host, c.MAC.String()), named(v)))
			}
		}
	}
	out.Warnings = slices.Compact(out.Warnings) // a host has a client for each interface
	return env.out.dryRun(cmd, out)
}

func losesAccess(v *report.VolumeStatus, host string, change *api.AccessUpdate) bool {
	listed := change.Everybody || slices.Contains(change.Hosts, host)
	if change.Detach {
		return listed
	}
	return v.Access == report.AccessOpen && !listed
}

// accessText says who may use a volume.
func accessText(v *report.VolumeStatus) string {
	switch v.Access {
	case report.AccessHosts:
		sharing := ""
		if v.Shared {
			sharing = ", and shared"
		}
		return "attached to " + strings.Join(cli.Texts(v.Attached, func(host string) string {
			if v.NVMeOf(host) != nil {
				return host + " (NVMe/TCP)"
			}
			return host
		}), ", ") + sharing
	case report.AccessNobody:
		if v.Shared {
			return "not attached to any host, but stays shared"
		}
		return "not attached to any host"
	}
	return "open to all hosts"
}
