package ctl

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/raid"
)

var priorityTexts = map[raid.RebuildPriority]string{
	raid.PriorityHosts:      "busy hosts keep about 90% of their throughput",
	raid.PriorityBalanced:   "busy hosts keep about two thirds of their throughput",
	raid.PriorityRedundancy: "rebuilds run at full speed, which slows busy hosts down",
}

// priorityCommand returns 'clade migration priority'.
func priorityCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use:   "priority [hosts|balanced|redundancy]",
		Short: "Show or set the priority of rebuilds and migrations against host I/O",
		Long: `Show or set the priority of rebuilds and migrations against host I/O.

Each node measures how much its background copying slows the hosts down, and throttles
it accordingly. Beside a light load, copying runs at almost full speed. When hosts
saturate the cluster, the priority decides:

  hosts        hosts keep about 90% of their throughput; rebuilds take longest
  balanced     hosts keep about two thirds of their throughput (the default)
  redundancy   rebuilds and resyncs run at full speed; other migrations are balanced

Volumes without any parity left are always rebuilt first. The setting applies to the
whole cluster until it is changed.`,
		Example:   "  clade migration priority\n  clade migration priority redundancy",
		Args:      cli.Args(cobra.MaximumNArgs(1)),
		ValidArgs: []string{"hosts", "balanced", "redundancy"},
		RunE: func(cmd *cobra.Command, args []string) error {
			var chosen raid.RebuildPriority
			if len(args) == 1 {
				chosen = raid.RebuildPriority(args[0])
				if priorityTexts[chosen] == "" {
					return refusal.Fail(refusal.Usage, "Choose hosts, balanced or redundancy.",
						"unknown priority %.40q", chosen)
				}
				change := api.MigrationsUpdate{Priority: args[0]}
				if err := env.node.run(cmd.Context(), api.OpUpdateMigrations, change); err != nil {
					return err
				}
			}
			s, err := env.node.Status(cmd.Context())
			if err != nil {
				return err
			}
			// The status may lag behind the command.
			p := cmp.Or(chosen, s.Moving.Priority, raid.PriorityBalanced)
			s.Moving.Priority = p
			return env.out.print(cmd, movesOf(s), func(w io.Writer) {
				fmt.Fprintf(w, "priority %s: %s\n", p, priorityTexts[p])
			})
		},
	}
}
