package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/raid"
)

// NewHandoffCommand returns 'clade handoff'.
func NewHandoffCommand() *cobra.Command {
	env := newCommandEnv()
	cmd := &cobra.Command{
		Use:   "handoff VOLUME NODE",
		Short: "Hand off a volume to another node",
		Long: `Hand off a volume to another node, and wait until that node serves it. No data is
copied. Hosts usually pause for less than 0.15 s. AoE hosts can wait up to 2 s longer
if the node's network card applies MAC filters late. The printed time excludes that.`,
		Example: "  clade handoff e7.1 n2",
		Args:    cli.ExactArgs(2),
		RunE: about(env, findVolume, func(cmd *cobra.Command, args []string, _ *report.LocalStatus,
			v *report.VolumeStatus) error {
			_, n, err := lookUp(cmd.Context(), env.node, args[1], findNode)
			if err != nil {
				return err
			}
			out := map[string]any{"volume": v.Address, "node": n.Name}
			if v.Owner == n.ID && v.Active && !n.Draining {
				return env.out.print(cmd, out, func(w io.Writer) {
					fmt.Fprintf(w, "%s is served by %s already\n", named(v), n.Name)
				})
			}
			began := time.Now()
			if err := env.node.volumes().update(cmd.Context(), v, api.VolumeUpdate{Node: n.Name}); err != nil {
				return err
			}
			return env.out.print(cmd, out, func(w io.Writer) {
				fmt.Fprintf(w, "%s is served by %s (the cluster took %s; hosts may wait longer)\n", named(v), n.Name,
					time.Since(began).Round(time.Millisecond))
			})
		}),
	}
	env.addFlags(cmd)
	return cmd
}

// NewDrainCommand returns 'clade drain'.
func NewDrainCommand() *cobra.Command {
	env := newCommandEnv()
	var f drainFlags
	cmd := &cobra.Command{
		Use:   "drain NODE | --rack RACK",
		Short: "Hand off all volumes of a node, machine or rack, before maintenance",
		Long: `Hand off all volumes that a node serves to other nodes before maintenance, and wait
until it serves none. A drained node serves no volume, and new shards avoid it; its disks
keep their data and stay in use. Run the command with --undo after the maintenance.

If the cluster needs the node because another one is down, a warning says what to wait
for before you stop the node. If the other one is drained, the drain is refused.

To drain all nodes of a machine together, give the name of the machine, or --machine
and one of its nodes. To drain a whole rack, give --rack and its name. When that drain
ends, nodes that were also drained separately stay drained.`,
		Example: "  clade drain n2\n  clade drain n2 --undo\n  clade drain --machine n2\n  clade drain --rack a",
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case !cmd.Flags().Changed("rack"):
				return cli.ExactArgs(1)(cmd, args)
			case len(args) > 0 || f.machine:
				return cli.WrongUsage(cmd, "--rack cannot be combined with a node or with --machine")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.undo && f.DryRun {
				return cli.WrongUsage(cmd, "--undo cannot be combined with --dry-run")
			}
			d, err := f.choose(cmd, env.node, args)
			if err != nil {
				return err
			}
			return f.run(cmd, env, d)
		},
	}
	env.addFlags(cmd)
	cmd.Flags().BoolVar(&f.undo, "undo", false, "let the node serve volumes again")
	cmd.Flags().BoolVar(&f.machine, "machine", false, "drain all nodes on the same machine")
	cmd.Flags().StringVar(&f.rack, "rack", "", "drain all nodes in this rack")
	cmd.Flags().BoolVar(&f.Force, "force", false, "drain even if volumes would stop without all drained nodes")
	cli.WaitFlags(cmd, &f.noWait, "the node serves no volume")
	cli.DryRunFlag(cmd, &f.DryRun, "show what would be handed off, and change nothing")
	return cmd
}

// drainFlags are the flags of 'clade drain'.
type drainFlags struct {
	api.DrainOptions
	undo, noWait, machine bool
	rack                  string
}

// drained is what 'clade drain' acts on: a node, or all nodes of a machine or rack.
type drained struct {
	node    *report.NodeStatus
	machine *report.MachineStatus // nil for a single node or a rack
	rack    *report.RackStatus    // nil for a node or a machine
	ids     []raid.NodeID
	text    string         // names it in a message
	undo    string         // the command that ends the drain
	json    map[string]any // names it in the result
}

// choose finds what the arguments name. Without any, --rack names it.
func (f *drainFlags) choose(cmd *cobra.Command, t *Target, args []string) (drained, error) {
	if len(args) == 0 {
		s, r, err := lookUp(cmd.Context(), t, f.rack, findRack)
		if err != nil {
			return drained{}, err
		}
		names := nodeNames(s.LocalStatus, r.Nodes)
		return drained{node: s.Node(r.Nodes[0]), rack: r, ids: r.Nodes,
			text: fmt.Sprintf("rack %s (%s)", r.Name, strings.Join(names, ", ")),
			undo: refusal.Command("drain", "--rack", r.Name, "--undo"),
			json: map[string]any{"rack": r.Name, "nodes": names}}, nil
	}
	s, n, err := lookUp(cmd.Context(), t, args[0], findNodeToDrain)
	if err != nil {
		return drained{}, err
	}
	_, notNode := findNode(s, args[0])
	if m := findMachine(s, args[0]); m != nil && (f.machine || notNode != nil) {
		names := nodeNames(s.LocalStatus, m.Nodes)
		return drained{node: s.Node(m.Nodes[0]), machine: m, ids: m.Nodes,
			text: fmt.Sprintf("machine %s (%s)", m.Name, strings.Join(names, ", ")),
			undo: refusal.Command("drain", "--machine", names[0], "--undo"),
			json: map[string]any{"machine": m.Name, "nodes": names}}, nil
	}
	if f.machine {
		fmt.Fprintf(cmd.ErrOrStderr(),
			"no other node is known to share the machine of %s; if one does, see operate/racks.md in the manual\n",
			n.Name)
	} else if why := onlyTheNode(s.LocalStatus, n, args[0]); why != "" {
		warn(cmd, why)
	}
	return drained{node: n, ids: []raid.NodeID{n.ID}, text: "node " + n.Name,
		undo: refusal.Command("drain", n.Name, "--undo"), json: map[string]any{"node": n.Name}}, nil
}

func (f *drainFlags) run(cmd *cobra.Command, env *commandEnv, d drained) error {
	ctx := cmd.Context()
	result, err := ask(env.node, func(c *client.Client) (*api.Result, error) {
		switch {
		case d.rack != nil && f.undo:
			return nil, c.Racks().Undrain(ctx, d.rack.Name)
		case d.rack != nil:
			return c.Racks().DrainWith(ctx, d.rack.Name, f.DrainOptions)
		case d.machine != nil && f.undo:
			return nil, c.UndrainMachine(ctx, d.node.Name)
		case f.undo:
			return nil, c.Undrain(ctx, d.node.Name)
		}
		return c.DrainWith(ctx, d.node.Name, d.machine != nil, f.DrainOptions)
	})
	text := d.text + " can serve volumes again"
	switch {
	case err != nil:
	case f.undo && (d.rack != nil || d.machine != nil):
		var still []string
		if still, err = d.stillDrained(cmd, env.node); len(still) > 0 {
			text = "the drain of " + d.text + " has ended; still drained: " + strings.Join(still, ", ")
		}
	case f.undo:
	case f.noWait:
		text = d.text + " is draining; see clade status"
	default:
		text = d.text + " serves no volume any more; after the maintenance: " + d.undo
		err = d.await(cmd, env, result)
	}
	if err != nil {
		return err
	}
	if f.DryRun {
		return env.out.dryRun(cmd, result)
	}
	d.json["draining"] = !f.undo
	if why := d.stopWarning(ctx, env.node); why != "" && !f.undo {
		d.json["warning"] = why
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: "+why)
	}
	return env.out.print(cmd, d.json, func(w io.Writer) { fmt.Fprintln(w, text) })
}

// stillDrained warns of the nodes that have a separate drain, and returns their names.
func (d drained) stillDrained(cmd *cobra.Command, t *Target) (names []string, _ error) {
	ctx := cmd.Context()
	if err := t.request(func(c *client.Client) error { return c.Sync(ctx) }); err != nil {
		return nil, err
	}
	s, err := t.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, id := range d.ids {
		if n := s.Node(id); n != nil && n.Draining && !n.Leaving && !n.Retiring {
			names = append(names, n.Name)
			warn(cmd, "node "+n.Name+" was also drained separately; to end that: "+
				refusal.Command("drain", n.Name, "--undo"))
		}
	}
	return names, nil
}

// stopWarning says why the nodes must not be stopped yet, though they serve nothing.
func (d drained) stopWarning(ctx context.Context, t *Target) string {
	switch s, err := t.Status(ctx); {
	case err != nil || s.Node(d.node.ID) == nil:
		return ""
	case d.rack != nil:
		if r := s.Racks.Of(d.node.ID); r != nil && r.Stop != nil {
			return r.Stop.Warning
		}
		return ""
	case d.machine != nil && s.MachineOf(d.node.ID) != nil:
		return s.MachineWarning(s.MachineOf(d.node.ID))
	default:
		return s.StopWarning(s.Node(d.node.ID))
	}
}

// await waits until the nodes serve no volume. A dry run fails where the drain would be blocked.
func (d drained) await(cmd *cobra.Command, env *commandEnv, started *api.Result) (err error) {
	for _, id := range d.ids {
		op := *cmp.Or(started.Operation, &api.Operation{State: api.StateDone})
		if !started.DryRun && op.State != api.StateBlocked {
			if len(d.ids) > 1 {
				op = api.Operation{ID: fmt.Sprintf("%s-%d", api.KindDrain, id)}
			}
			progress := follower{node: env.node, label: "draining", total: time.Minute}
			op, err = progress.follow(cmd, op)
		}
		switch {
		case err != nil:
			return err
		case op.State == api.StateBlocked && started.DryRun:
			return refusal.Fail(refusal.Failed, "This was a dry run: nothing was changed.", "%s", op.Message)
		case op.State == api.StateBlocked:
			return refusal.Fail(refusal.Failed, "The handoff waits for an undrained node that the hosts can reach, "+
				"over AoE or NVMe/TCP.\nTo let it serve again: "+d.undo, "%s", op.Message)
		case started.DryRun:
		case op.State != api.StateDone:
			return refusal.Fail(refusal.Failed, "See: clade status. To let it serve again: "+d.undo,
				"the drain has not finished: %s", cmp.Or(op.Message, "it was ended"))
		case op.Message != "":
			fmt.Fprintln(cmd.ErrOrStderr(), op.Message+"; see clade status")
		}
	}
	return nil
}
