package ctl

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// aboutGroupSnapshot returns the RunE of a command whose first argument names a group snapshot.
func aboutGroupSnapshot(t *Target,
	run func(*cobra.Command, []string, *api.GroupSnapshot) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		x, err := askCurrent(cmd.Context(), t, func(c *client.Client) (*api.GroupSnapshot, error) {
			return c.Groups().Snapshot(cmd.Context(), args[0])
		})
		if err != nil {
			return err
		}
		return run(cmd, args, x)
	}
}

func memberNames(x *api.GroupSnapshot) []string {
	return cli.Texts(x.Members, func(m api.GroupMember) string {
		if m.Lost {
			return strings.TrimSpace(m.Volume + " (lost)")
		}
		return m.Volume
	})
}

func groupSnapshotCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "snapshot GROUP NAME", Short: "Take a consistent snapshot of all members while they are in use",
		Long: `Take a consistent snapshot of all members while they are in use.

The group snapshot is what a power cut could leave: if it contains a write, it contains
every earlier acknowledged write to any member. Hosts need no agent. Their writes pause
for one round trip between the nodes, and never for more than 200 ms per attempt.

If a member cannot take part, the command fails and leaves nothing behind.`,
		Example: "  clade group snapshot vm1 before-upgrade",
		Args:    cli.Args(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			group, name, _ := strings.Cut(args[0], "@")
			if len(args) == 2 {
				group, name = args[0], args[1]
			}
			if group == "" || name == "" {
				return cli.WrongUsage(cmd, "name the group and the snapshot, as in: %s",
					refusal.Command("group", "snapshot", cmp.Or(group, "vm1"), "before-upgrade"))
			}
			x, err := askGroups(env.node, func(c client.Groups) (*api.GroupSnapshot, error) {
				return c.CreateSnapshot(cmd.Context(), api.GroupSnapshotSpec{Group: group, Name: name, Exclusive: true})
			})
			if err != nil {
				return err
			}
			return env.out.print(cmd, x, func(w io.Writer) {
				fmt.Fprintf(w, "group snapshot %s@%s of %s is taken\n", x.Group, x.Name,
					cli.Plural(len(x.Members), "volume"))
			})
		},
	}
}

func groupSnapshotsCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "snapshots [GROUP]", Short: "List the group snapshots of one group or all of them, oldest first",
		Long: `List the group snapshots of one group or all of them, oldest first.

The full list includes those that were taken without a group, as Kubernetes does. They are
named @NAME. An incomplete group snapshot has lost a member, and cannot be cloned.
The recovery points of a replica are listed only if you name its group.`,
		Example: "  clade group snapshots vm1",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := api.GroupSnapshotQuery{Group: cmp.Or(args...)}
			list, err := askGroups(env.node, func(c client.Groups) ([]api.GroupSnapshot, error) {
				return c.Snapshots(cmd.Context(), query)
			})
			if err != nil {
				return err
			}
			return env.out.print(cmd, list, func(w io.Writer) {
				// The groups only supply a hint, so an error is no reason to withhold the list.
				groups, _ := askGroups(env.node, func(c client.Groups) ([]api.Group, error) {
					return c.List(cmd.Context())
				})
				replica := slices.IndexFunc(groups, func(g api.Group) bool {
					return g.IsReplica() && (query.Group == "" || query.Group == g.Name)
				})
				if len(list) > 0 || replica < 0 {
					printGroupSnapshots(w, list, query.Group)
				}
				switch {
				case replica >= 0 && query.Group == "":
					fmt.Fprintln(w, "to list the recovery points of a replica, name its group, as in: "+
						refusal.Command("group", "snapshots", groups[replica].Name))
				case replica >= 0 && len(list) == 0:
					fmt.Fprintln(w, "no recovery point has arrived for all members; see: clade replication status")
				}
			})
		},
	}
}

func printGroupSnapshots(w io.Writer, list []api.GroupSnapshot, group string) {
	if len(list) == 0 {
		fmt.Fprintln(w, "there are no group snapshots. To take one: "+
			refusal.Command("group", "snapshot", cmp.Or(group, "GROUP"), "NAME"))
		return
	}
	tw := cli.PlainTable(w, "NAME", "TAKEN", "KIND", "STATE", "VOLUMES")
	for _, x := range list {
		state := "complete"
		if !x.Complete {
			state = "incomplete"
		} else if x.Suspect {
			state = "may be damaged"
		}
		tw.AppendRow([]any{x.Group + "@" + x.Name, timetext.Local(x.CreatedMs), x.Kind, state,
			membership.ShortList(memberNames(&x))})
	}
	tw.Render()
}

func groupDeleteSnapshotCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	return f.add(&cobra.Command{
		Use: "delete-snapshot GROUP@NAME", Short: "Delete a group snapshot", Args: cli.ExactArgs(1),
		Long: `Delete a group snapshot from all of its volumes. Their current data is not affected.

The command is refused while the snapshot of any member is exported or has clones.`,
		Example: "  clade group delete-snapshot vm1@before-upgrade --yes",
		RunE: aboutGroupSnapshot(env.node, func(cmd *cobra.Command, _ []string, x *api.GroupSnapshot) error {
			return f.run(cmd, env, func(c client.Groups, dry bool) (*api.Result, error) {
				return c.DeleteSnapshot(cmd.Context(), x.ID, api.ActionOptions{DryRun: dry})
			}, func(*api.Result) outcome {
				return outcome{map[string]any{"group": x.Group, "name": x.Name, "deleted": true},
					fmt.Sprintf("group snapshot %s@%s is deleted", x.Group, x.Name)}
			})
		}),
	})
}

func groupScheduleCommand(env *commandEnv) *cobra.Command {
	var f scheduleFlags
	return f.add(&cobra.Command{
		Use: "schedule GROUP", Short: "Set or show the schedule of automatic group snapshots", Args: cli.ExactArgs(1),
		Long: `Set or show the schedule of automatic group snapshots.

The flags work as in clade snapshot schedule, whose --label and --all also cover groups.
A scheduled group snapshot expires, or is deleted by --when-full delete, only as a whole.`,
		Example: "  clade group schedule vm1 --hourly 24 --daily 7\n  clade group schedule vm1 --off",
		RunE: aboutGroup(env.node, func(cmd *cobra.Command, _ []string, g *api.Group) error {
			want := f.over(cmd, g.Schedule)
			if f.needsCounts(want, want != g.Schedule) {
				return refusal.Refuse(refusal.Invalid, "Give --hourly, --daily or --weekly as well.",
					"group %s needs a schedule for that", g.Name)
			}
			show := func(have *api.Schedule) error {
				return env.out.print(cmd, have, func(w io.Writer) {
					fmt.Fprintf(w, "group %s %s%s\n", g.Name, service.ScheduleText(*have),
						rulesText(&g.Ruled))
				})
			}
			if want == g.Schedule && !f.dryRun {
				return show(&want)
			}
			return f.guarded(cmd, env, func() (*api.Result, error) {
				return previewGroupSchedule(cmd, env.node, g, want)
			}, func() error {
				have, err := askGroups(env.node, func(c client.Groups) (*api.Schedule, error) {
					return c.SetSchedule(cmd.Context(), api.GroupByID(g.ID), want)
				})
				if err != nil {
					return err
				}
				return show(have)
			})
		}),
	})
}

func groupRollbackCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	var force bool
	cmd := f.add(&cobra.Command{
		Use: "rollback GROUP@NAME", Short: "Roll all members back to a group snapshot", Args: cli.ExactArgs(1),
		Long: `Roll all members back to a group snapshot, or none of them.

No data is copied or lost: the current contents become the group snapshot
before-rollback-TIME, so the rollback can be undone. No host can use a member until all
members have finished. The rollback continues if the command is interrupted or a node fails.

The rollback is refused while a host has a member open: see clade volume clients.
With --force it proceeds, and that host gets no answers until it has closed the device.`,
		Example: "  clade group rollback vm1@before-upgrade --yes",
		RunE: aboutGroupSnapshot(env.node, func(cmd *cobra.Command, _ []string, x *api.GroupSnapshot) error {
			return f.run(cmd, env, func(c client.Groups, dry bool) (*api.Result, error) {
				return c.Rollback(cmd.Context(), x.ID, api.RollbackOptions{Force: force, DryRun: dry})
			}, func(r *api.Result) outcome {
				next := "To undo that: " + refusal.Command("group", "rollback", x.Group+"@"+r.UndoSnapshot)
				if r.UndoSnapshot == "" {
					next = "The snapshot of its previous contents has already been deleted."
				}
				return outcome{map[string]any{"group": x.Group, "name": x.Name, "undo": r.UndoSnapshot},
					fmt.Sprintf("group %s is rolled back to %s. %s", x.Group, x.Name, next)}
			})
		}),
	})
	cmd.Flags().BoolVar(&force, "force", false, "roll back even if a host has a member open")
	return cmd
}

func groupCloneCommand(env *commandEnv) *cobra.Command {
	var access accessFlags
	var flatten bool
	var class string
	cmd := &cobra.Command{
		Use: "clone GROUP@NAME NEW-GROUP", Short: "Create a new group of instant clones", Args: cli.ExactArgs(2),
		Long: `Create a new group with an instant clone of each member of a group snapshot, or nothing.

The clones are named after the new group: vm1-os becomes vm2-os, and data becomes vm2-data.
They depend on the group snapshot until they are flattened: see clade volume flatten.`,
		Example: "  clade group clone vm1@before-upgrade vm2",
		RunE: aboutGroupSnapshot(env.node, func(cmd *cobra.Command, args []string, x *api.GroupSnapshot) error {
			var each api.VolumeSpec
			if err := access.enter(cmd, &each); err != nil {
				return err
			}
			spec := api.GroupCloneSpec{Name: args[1], Access: each.Access, Hosts: each.Hosts, Flatten: flatten,
				NVMe: each.NVMe, Class: class, Exclusive: true}
			return new(confirmation).changeMembers(cmd, env, func(c client.Groups) (*api.Group, error) {
				g, err := c.Clone(cmd.Context(), x.ID, spec)
				if err == nil {
					warnAboutClones(cmd, env.node, g)
				}
				return g, err
			})
		}),
	}
	access.add(cmd)
	cmd.Flags().StringVar(&class, "class", "", "disk class of the clones (default: that of each parent)")
	cmd.Flags().BoolVar(&flatten, "flatten", false, "make the clones independent in the background")
	return cmd
}

// warnAboutClones gives the warnings of volume clone for each member of a new group.
func warnAboutClones(cmd *cobra.Command, t *Target, g *api.Group) {
	s, err := t.Status(cmd.Context())
	if err != nil {
		return // the clones exist, which is what the command reports
	}
	warnIfFull(cmd, t)
	for _, name := range g.Volumes {
		v, err := findVolume(forDisplay(s), name)
		if err != nil || v.Origin == nil {
			continue
		}
		warnAboutParent(cmd, v)
	}
}
