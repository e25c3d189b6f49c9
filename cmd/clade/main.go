// Command clade runs and controls a highly available block store.
package main

import (
	"os"
	"strings"
	_ "time/tzdata" // for schedules and TZ on systems without a zone database

	"github.com/spf13/cobra"

	"clade/cluster/client"
	"clade/cluster/daemon"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/csi"
	"clade/cmd/clade/internal/ctl"
	"clade/cmd/clade/internal/fence"
	"clade/cmd/clade/internal/host"
	"clade/cmd/clade/internal/initiator"
	"clade/cmd/clade/internal/lab"
	"clade/cmd/clade/internal/node"
)

func newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "clade",
		Short: "Highly available block storage over AoE and NVMe/TCP",
		Long: `Clade is highly available block storage. It erasure-codes volumes across the disks of
several nodes, and serves them over ATA over Ethernet or NVMe/TCP. When a node fails,
another takes over, and hosts see only a slow request.

A first cluster, on machines with an empty disk each:
  n1# clade init          # shows what it found, and asks before it changes anything
  n2# clade join ...      # the command that init printed
  n1# clade volume create db --size 100GiB

With the package installed, init and join also start the node at a terminal.
Otherwise run 'clade serve' after each of them.

To try Clade on this machine alone: clade lab up`,
		SilenceUsage: true, SilenceErrors: true,
		Version: daemon.Release(),
		Args:    cli.Args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("clade {{.Version}}\n")
	root.SetFlagErrorFunc(cli.UnknownFlag)
	root.CompletionOptions.HiddenDefaultCmd = true
	addCommands(root)
	cli.AddSynonyms(root)
	cli.AcceptSpellings(root)
	clientsOnly(root)
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
		if cmd.Name() == cobra.ShellCompRequestCmd { // adding them takes longer than building all commands
			ctl.AddCompletions(root)
		}
		if cmd.Flag("yes") != nil { // it may ask a question: see cli.Confirm
			cmd.SetContext(client.WithPlans(cmd.Context()))
		}
	}
	root.InitDefaultCompletionCmd()
	if c, _, err := root.Find([]string{"completion"}); err == nil { // cobra's takes any name for a shell, and prints its help
		c.Args, c.RunE = cli.Args(cobra.NoArgs), func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	}
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", " | flagUsages"))
	return root
}

// addCommands adds all commands, in the groups of the top-level help.
func addCommands(root *cobra.Command) {
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	group("Monitoring", ctl.NewStatusCommand(), ctl.NewEventsCommand(), ctl.NewDFCommand(), ctl.NewTopCommand(),
		ctl.NewAlertCommand())
	group("Storage", ctl.NewVolumeCommand(), ctl.NewSnapshotCommand(), ctl.NewGroupCommand(), ctl.NewDiskCommand(),
		ctl.NewMovesCommand(), ctl.NewSpreadCommand(), ctl.NewShelfCommand(), ctl.NewJumboFramesCommand())
	group("Disaster recovery", ctl.NewBackupCommand(), ctl.NewPeerCommand(), ctl.NewReplicationCommand())
	group("Cluster setup", node.NewInitCommand(), node.NewJoinCommand(), node.NewServeCommand(),
		node.NewConfigCommand(), ctl.NewNodeCommand(), ctl.NewRackCommand(), ctl.NewTokenCommand(),
		ctl.NewInvitationCommand())
	group("Maintenance", ctl.NewDrainCommand(), ctl.NewHandoffCommand(), ctl.NewUpgradeCommand(), ctl.NewSiteCommand())
	group("Hosts and integrations", host.NewCommand(), initiator.NewCommand(), csi.NewCommand(), fence.NewCommand())
	group("Recovery and diagnostics", node.NewRecoverCommand(), node.NewStateCommand(), node.NewCheckCommand(),
		ctl.NewSupportCommand(), initiator.NewBenchCommand())
	group("Trying Clade", lab.NewCommand())
	root.AddCommand(host.GuestCommands()...)
	root.AddCommand(newVersionCommand(), newGenerateCommand(),
		&cobra.Command{Use: "exit-codes", Short: "Exit codes and JSON errors, for scripts", Long: exitCodes})
}

// exitCodes is a help topic. The man page and the command reference include it.
const exitCodes = `Exit codes:
  0  done, healthy
  1  failed
  2  wrong usage
  3  unreachable: no answer from the node
  4  refused by the cluster, or unhealthy; serve: a restart will not help
  5  already exists  | instead of 4, from the commands for hosts, attachments,
  6  not found       | QoS limits, snapshots, groups, renaming and replication; other
  7  no space        | commands report these only in the "code" of --json
  8  in use          |
 10  serve: the worker died and --restart was not given

With --json, a command that fails without a result prints {"error": ..., "hint": ...},
and often a "code", such as exists, not_found, no_room, in_use, needs_upgrade or no_answer.`

func main() { os.Exit(cli.Run(newRootCommand(), fence.Arguments(os.Args))) }
