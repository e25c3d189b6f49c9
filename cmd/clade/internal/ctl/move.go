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
	var t Target
	cmd := &cobra.Command{
		Use:   "handoff VOLUME NODE",
		Short: "Hand off a volume to another node",
		Long: `Hand off a volume to another node, and wait until that node serves it. No data is
copied. Hosts see a pause of less than 0.15 s.`,
		Example: "  clade handoff e7.1 n2",
		Args:    cli.ExactArgs(2),
		RunE: about(&t, findVolume, func(cmd *cobra.Command, args []string, s *report.LocalStatus, v *report.VolumeStatus) error {
			n, err := findNode(s, args[1])
			if err != nil {
				return err
			}
			out := map[string]any{"volume": v.Address, "node": n.Name}
			if v.Owner == n.ID && v.Active && !n.Draining {
				return t.Print(cmd, out, func(w io.Writer) {
					fmt.Fprintf(w, "%s is served by %s already\n", named(v), n.Name)
				})
			}
			began := time.Now()
			if err := t.update(cmd.Context(), v, api.VolumeUpdate{Node: n.Name}); err != nil {
				return err
			}
			return t.Print(cmd, out, func(w io.Writer) {
				fmt.Fprintf(w, "%s is served by %s (this took %s)\n", named(v), n.Name,
					time.Since(began).Round(time.Millisecond))
			})
		}),
	}
	t.addFlags(cmd)
	return cmd
}

// NewDrainCommand returns 'clade drain'.
func NewDrainCommand() *cobra.Command {
	var t Target
	var f drainFlags
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Hand off all volumes of a node or machine, before maintenance",
		Long: `Hand off all volumes that a node serves to other nodes before maintenance, and wait
until it serves none. A drained node serves no volume, and new shards avoid it; its disks
keep their data and stay in use. Run the command with --undo after the maintenance.

If the cluster needs the node because another one is down, a warning says what to wait
for before you stop the node.

To drain all nodes of a machine together, give the name of the machine, or --machine
and one of its nodes.`,
		Example: "  clade drain n2\n  clade drain n2 --undo\n  clade drain --machine n2",
		Args:    cli.ExactArgs(1),
		RunE:    about(&t, findNodeOrMachine, f.run(&t)),
	}
	t.addFlags(cmd)
	cmd.Flags().BoolVar(&f.undo, "undo", false, "let the node serve volumes again")
	cmd.Flags().BoolVar(&f.machine, "machine", false, "drain all nodes on the same machine")
	cli.WaitFlags(cmd, &f.noWait, "the node serves no volume")
	cli.DryRunFlag(cmd, &f.DryRun, "show what would be handed off, and change nothing")
	return cmd
}

// drainFlags are the flags of 'clade drain'.
type drainFlags struct {
	api.ActionOptions
	undo, noWait, machine bool
}

// drained is what 'clade drain' acts on: a node, or all nodes of a machine.
type drained struct {
	node    *report.NodeStatus
	machine *report.MachineStatus // nil for a single node
	ids     []raid.NodeID
	text    string         // names it in a message
	undo    string         // the command that ends the drain
	json    map[string]any // names it in the result
}

func (f *drainFlags) choose(cmd *cobra.Command, s *report.LocalStatus, n *report.NodeStatus, arg string) drained {
	_, notNode := findNode(s, arg)
	if m := findMachine(s, arg); m != nil && (f.machine || notNode != nil) {
		names := cli.Texts(m.Nodes, func(id raid.NodeID) string { return s.Node(id).Name })
		text := fmt.Sprintf("machine %s (%s)", m.Name, strings.Join(names, ", "))
		return drained{s.Node(m.Nodes[0]), m, m.Nodes, text, refusal.Command("drain", "--machine", names[0], "--undo"),
			map[string]any{"machine": m.Name, "nodes": names}}
	}
	if f.machine {
		fmt.Fprintf(cmd.ErrOrStderr(),
			"no other node is known to share the machine of %s; if one does, see machines.md in the manual\n", n.Name)
	} else if why := onlyTheNode(s, n, arg); why != "" {
		warn(cmd, why)
	}
	return drained{n, nil, []raid.NodeID{n.ID}, "node " + n.Name, refusal.Command("drain", n.Name, "--undo"),
		map[string]any{"node": n.Name}}
}

func (f *drainFlags) run(t *Target) func(*cobra.Command, []string, *report.LocalStatus, *report.NodeStatus) error {
	return func(cmd *cobra.Command, args []string, s *report.LocalStatus, n *report.NodeStatus) error {
		if f.undo && f.DryRun {
			return cli.WrongUsage(cmd, "--undo cannot be combined with --dry-run")
		}
		ctx, d := cmd.Context(), f.choose(cmd, s, n, args[0])
		result, err := ask(t, func(c *client.Client) (*api.Result, error) {
			drain, undrain := c.Drain, c.Undrain
			if d.machine != nil {
				drain, undrain = c.DrainMachine, c.UndrainMachine
			}
			if f.undo {
				return nil, undrain(ctx, d.node.Name)
			}
			return drain(ctx, d.node.Name, f.ActionOptions)
		})
		text := d.text + " can serve volumes again"
		switch {
		case err != nil || f.undo:
		case f.noWait:
			text = d.text + " is draining; see clade status"
		default:
			text = d.text + " serves no volume any more; after the maintenance: " + d.undo
			err = d.await(cmd, t, result)
		}
		if err != nil {
			return err
		}
		if f.DryRun {
			return t.printDryRun(cmd, result)
		}
		d.json["draining"] = !f.undo
		if why := d.stopWarning(ctx, t); why != "" && !f.undo {
			d.json["warning"] = why
			fmt.Fprintln(cmd.ErrOrStderr(), "warning: "+why)
		}
		return t.Print(cmd, d.json, func(w io.Writer) { fmt.Fprintln(w, text) })
	}
}

// stopWarning says why the nodes must not be stopped yet, though they serve nothing.
func (d drained) stopWarning(ctx context.Context, t *Target) string {
	switch s, err := t.Status(ctx); {
	case err != nil || s.Node(d.node.ID) == nil:
		return ""
	case d.machine != nil && s.MachineOf(d.node.ID) != nil:
		return s.MachineWarning(s.MachineOf(d.node.ID))
	default:
		return s.StopWarning(s.Node(d.node.ID))
	}
}

// await waits until the nodes serve no volume. A dry run fails where the drain would be blocked.
func (d drained) await(cmd *cobra.Command, t *Target, started *api.Result) (err error) {
	for _, id := range d.ids {
		op := *cmp.Or(started.Operation, &api.Operation{State: api.StateDone})
		if !started.DryRun && op.State != api.StateBlocked {
			if len(d.ids) > 1 {
				op = api.Operation{ID: fmt.Sprintf("%s-%d", api.KindDrain, id)}
			}
			op, err = t.follow(cmd, "draining", op, patience{time.Minute, 0})
		}
		switch {
		case err != nil:
			return err
		case op.State == api.StateBlocked && started.DryRun:
			return cli.Fail(cli.Failed, "This was a dry run: nothing was changed.", "%s", op.Message)
		case op.State == api.StateBlocked:
			return cli.Fail(cli.Failed, "They are handed off as soon as another node can serve them. "+
				"To let it serve again: "+d.undo, "%s", op.Message)
		case started.DryRun:
		case op.State != api.StateDone:
			return cli.Fail(cli.Failed, "See: clade status. To let it serve again: "+d.undo,
				"the drain has not finished: %s", cmp.Or(op.Message, "it was ended"))
		case op.Message != "":
			fmt.Fprintln(cmd.ErrOrStderr(), op.Message+"; see clade status")
		}
	}
	return nil
}
