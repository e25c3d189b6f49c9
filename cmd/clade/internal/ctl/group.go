package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// NewGroupCommand returns 'clade group'.
func NewGroupCommand() *cobra.Command {
	env := newCommandEnv()
	return cli.ExitByCode(env.group(&cobra.Command{
		Use:   "group",
		Short: "Snapshot, roll back and clone several volumes together",
		Long: `Snapshot, roll back and clone several volumes together.

A group names the volumes of one application, such as the disks of a virtual machine. A
group snapshot captures all members at the same point in time, as a power cut would.`,
	}, groupCreateCommand(env), groupAddCommand(env), groupRemoveCommand(env), groupListCommand(env),
		readOnly(groupShowCommand(env)), groupDeleteCommand(env), groupSnapshotCommand(env), groupSnapshotsCommand(env),
		groupDeleteSnapshotCommand(env), readOnlyIfBare(groupScheduleCommand(env)), groupRollbackCommand(env),
		groupCloneCommand(env)))
}

// askGroups is ask for a request about groups.
func askGroups[T any](t *Target, request func(client.Groups) (T, error)) (T, error) {
	return ask(t, func(c *client.Client) (T, error) { return request(c.Groups()) })
}

func currentGroup(ctx context.Context, t *Target, name string) (*api.Group, error) {
	return askCurrent(ctx, t, func(c *client.Client) (*api.Group, error) { return c.Groups().Get(ctx, name) })
}

// aboutGroup returns the RunE of a command whose first argument names a group.
func aboutGroup(t *Target, run func(*cobra.Command, []string, *api.Group) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		g, err := currentGroup(cmd.Context(), t, args[0])
		if err != nil {
			return err
		}
		return run(cmd, args, g)
	}
}

// volumeIDs resolves the volumes that arguments name.
func volumeIDs(cmd *cobra.Command, t *Target, args []string) (ids []string, _ error) {
	volumes, err := labelSelector{}.volumes(cmd, t, args)
	for i := range volumes {
		ids = append(ids, byID(&volumes[i]))
	}
	return ids, err
}

// changeMembers sends a request, and prints the members that the group has afterwards.
func (f *confirmation) changeMembers(cmd *cobra.Command, env *commandEnv,
	request func(client.Groups) (*api.Group, error)) error {
	var g *api.Group
	if err := f.attempt(cmd, env.node, func(c *client.Client) (err error) {
		g, err = request(c.Groups())
		return err
	}); err != nil {
		return err
	}
	for _, warning := range g.Warnings {
		warn(cmd, warning)
	}
	return env.out.print(cmd, g, func(w io.Writer) {
		text := fmt.Sprintf("group %s has %s: %s", g.Name, cli.Plural(len(g.Volumes), "volume"), listOrNone(g.Volumes))
		fmt.Fprintln(w, cli.Wrap(text, "  ", cli.Columns))
		if x := g.Replication; x != nil && cmd.Name() == "add" {
			printSentences(w, "New members are protected after their first transfer to "+x.Peer+".",
				"To wait for that: "+report.LinkCommand(x, "sync"))
		} else if x != nil && cmd.Name() == "create" {
			printSentences(w, "Its volumes now replicate to "+x.Peer+" as a group, and keep their replicas.",
				"To wait for its first recovery point: "+report.LinkCommand(x, "sync"))
		}
	})
}

func groupCreateCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	return env.repeat.addFlag(f.addYes(&cobra.Command{
		Use: "create NAME VOLUME...", Short: "Create a group of volumes", Args: cli.Args(cobra.MinimumNArgs(2)),
		Long: `Create a group of up to 32 volumes. A volume belongs to at most one group.

The volumes stay online, and may be served by different nodes. If all are replicated to the
same peer, they become a replicated group, and keep their replicas.`,
		Example: "  clade group create vm1 vm1-os vm1-data",
		RunE: func(cmd *cobra.Command, args []string) error {
			ids, err := volumeIDs(cmd, env.node, args[1:])
			if err != nil {
				return err
			}
			if _, err := existing(env.repeat, "group "+args[0], func(c *client.Client) (*api.Group, error) {
				return c.Groups().Get(cmd.Context(), args[0])
			}); err != nil {
				return err
			}
			return f.changeMembers(cmd, env, func(c client.Groups) (*api.Group, error) {
				spec := api.GroupSpec{Name: args[0], Volumes: ids, Exclusive: !env.repeat.allowed}
				return c.Create(cmd.Context(), spec)
			})
		},
	}))
}

func groupAddCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	return env.repeat.addFlag(f.addYes(&cobra.Command{
		Use: "add GROUP VOLUME...", Short: "Add volumes to a group", Args: cli.Args(cobra.MinimumNArgs(2)),
		Long: `Add volumes to a group. They are part of the group snapshots that are taken from now on.

While they are members, the group cannot be rolled back to an earlier group snapshot.

If the group is replicated, run this where it is primary. Each volume gets a replica, and is
part of the group's recovery points after its first full transfer.`,
		Example: "  clade group add vm1 vm1-logs",
		RunE: aboutGroup(env.node, func(cmd *cobra.Command, args []string, g *api.Group) error {
			ids, err := volumeIDs(cmd, env.node, args[1:])
			if err != nil {
				return err
			}
			isNew := func(ref string) bool {
				return !slices.ContainsFunc(g.VolumeIDs, func(id uint64) bool { return api.VolumeByID(id) == ref })
			}
			env.repeat.note("the membership in group "+g.Name, !slices.ContainsFunc(ids, isNew))
			if env.repeat.found() {
				return env.out.print(cmd, g, nil)
			}
			return f.changeMembers(cmd, env, func(c client.Groups) (*api.Group, error) {
				return c.Update(cmd.Context(), api.GroupByID(g.ID), api.GroupUpdate{Add: ids})
			})
		}),
	}))
}

func groupRemoveCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	var force, dryRun bool
	cmd := &cobra.Command{
		Use: "remove GROUP VOLUME...", Short: "Remove volumes from a group", Args: cli.Args(cobra.MinimumNArgs(2)),
		Long: `Remove volumes from a group. They keep their data, and stay in existing group snapshots.
If the group is replicated, run this where it is primary; it ends these volumes' replication.

While a rollback is in progress, no member can be removed. If the rollback cannot finish
because a member is lost, remove that member with --force: the others then open again.`,
		Example: "  clade group remove vm1 vm1-logs",
		RunE: aboutGroup(env.node, func(cmd *cobra.Command, args []string, g *api.Group) error {
			ids, err := volumeIDs(cmd, env.node, args[1:])
			if err != nil {
				return err
			}
			remove := func(c client.Groups) (*api.Group, error) {
				change := api.GroupUpdate{Remove: ids, Force: force, DryRun: dryRun}
				return c.Update(cmd.Context(), api.GroupByID(g.ID), change)
			}
			if !dryRun {
				return f.changeMembers(cmd, env, remove)
			}
			checked, err := askGroups(env.node, remove)
			if err != nil {
				return err
			}
			result := cli.Effects(fmt.Sprintf("Group %s no longer includes %s. No volume is deleted.", g.Name,
				strings.Join(args[1:], ", ")))
			result.Warnings = append(result.Warnings, checked.Warnings...)
			return env.out.dryRun(cmd, result)
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove a member even if its rollback has not finished")
	return cli.WithDryRun(&dryRun, f.addYes(cmd))
}

func groupListCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the groups", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(cmd, env, printGroups, func(c *client.Client) ([]api.Group, error) {
				return c.Groups().List(cmd.Context())
			})
		},
	}
}

func printGroups(w io.Writer, groups []api.Group) {
	if len(groups) == 0 {
		fmt.Fprintln(w, "there are no groups. To create one: clade group create NAME VOLUME...")
		return
	}
	tw := cli.PlainTable(w, "GROUP", "HEALTH", "SNAPSHOTS", "NEWEST", "SCHEDULE", "VOLUMES")
	for _, g := range groups {
		newest, schedule := "-", "-"
		if g.NewestSnapshotMs != 0 {
			newest = timetext.Local(g.NewestSnapshotMs)
		}
		both := membership.SetSchedule(g.Schedule).AtLeast(membership.SetSchedule(g.Ruled))
		if keep := api.Schedule(both); !keep.Off() {
			schedule = service.KeptText(keep)
		}
		tw.AppendRow([]any{g.Name, report.HealthText(g.Health, g.Condition), g.SnapshotCount, newest, schedule,
			membership.ShortList(g.Volumes)})
	}
	tw.Render()
}

// printGroupSummary prints the groups in the status, if there are any and they fit.
func printGroupSummary(w io.Writer, groups []api.Group) {
	switch {
	case len(groups) > statusRowsMax:
		fmt.Fprintf(w, "\n%d groups: see clade group list\n", len(groups))
	case len(groups) > 0:
		fmt.Fprintln(w)
		printGroups(w, groups)
	}
}

func groupShowCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "show GROUP", Short: "Show the details of a group", Args: cli.ExactArgs(1),
		RunE: aboutGroup(env.node, func(cmd *cobra.Command, _ []string, g *api.Group) error {
			return env.out.print(cmd, g, func(w io.Writer) {
				line := fieldsTo(w)
				line("group", "%s", g.Name)
				line("volumes", "%s", listOrNone(g.Volumes))
				line("health", "%s", report.HealthText(g.Health, g.Condition))
				if g.Closed != "" {
					line("", "%s", g.Closed)
				}
				line("snapshots", "%d; the group %s%s", g.SnapshotCount,
					service.ScheduleText(g.Schedule),
					rulesText(&g.Ruled))
				if g.NewestSnapshotMs != 0 {
					line("newest", "%s; see: %s", timetext.Local(g.NewestSnapshotMs),
						refusal.Command("group", "snapshots", g.Name))
				}
				if g.IsReplica() {
					line("points", "%s; see: %s", pointsText(g.Replication),
						refusal.Command("group", "snapshots", g.Name))
				}
				printReplication(line, g.Replication)
				for _, warning := range g.Warnings {
					line("warning", "%s", warning)
				}
			})
		}),
	}
}

// confirmation has the flags of a command that describes its effects before it asks.
type confirmation struct{ yes, dryRun bool }

func (f *confirmation) add(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
	return cli.WithDryRun(&f.dryRun, cmd)
}

// run sends a request as a dry run, has its effects confirmed, and sends it again for real.
func (f *confirmation) run(cmd *cobra.Command, env *commandEnv,
	request func(c client.Groups, dry bool) (*api.Result, error),
	report func(*api.Result) outcome) error {
	planned, err := askGroups(env.node, func(c client.Groups) (*api.Result, error) { return request(c, true) })
	if err != nil {
		return err
	}
	return f.perform(cmd, env, planned, func() (outcome, error) {
		result, err := askGroups(env.node, func(c client.Groups) (*api.Result, error) { return request(c, false) })
		if err != nil {
			return outcome{}, err
		}
		return report(result), nil
	})
}

// perform prints the result of a dry run, or has it confirmed and then acts.
func (f *confirmation) perform(cmd *cobra.Command, env *commandEnv, planned *api.Result,
	act func() (outcome, error)) error {
	if f.dryRun {
		return env.out.dryRun(cmd, planned)
	}
	for _, warning := range planned.Warnings {
		warn(cmd, warning)
	}
	if err := cli.Confirm(cmd, f.yes, "%s", strings.Join(planned.Effects, "\n")); err != nil {
		return err
	}
	done, err := act()
	if err != nil {
		return err
	}
	return env.out.print(cmd, done.json, func(w io.Writer) { fmt.Fprintln(w, cli.Wrap(done.text, "  ", cli.Columns)) })
}

func groupDeleteCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	return f.add(&cobra.Command{
		Use: "delete GROUP", Short: "Delete a group, but not its volumes", Args: cli.ExactArgs(1),
		Long:    "Delete a group and its group snapshots. The volumes and their own snapshots are kept.",
		Example: "  clade group delete vm1",
		RunE: aboutGroup(env.node, func(cmd *cobra.Command, _ []string, g *api.Group) error {
			return f.run(cmd, env, func(c client.Groups, dry bool) (*api.Result, error) {
				return c.Delete(client.AcceptLoss(cmd.Context()), api.GroupByID(g.ID), api.ActionOptions{DryRun: dry})
			}, func(*api.Result) outcome {
				return outcome{map[string]any{"group": g.Name, "deleted": true},
					"group " + g.Name + " is deleted; its volumes are kept"}
			})
		}),
	})
}
