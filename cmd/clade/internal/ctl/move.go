package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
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
	var undo, noWait, machine bool
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Hand off all volumes of a node or machine, before maintenance",
		Long: `Hand off all volumes that a node serves to other nodes before maintenance, and wait
until it serves none. A drained node serves no volume and gets no new shards; its disks
keep their data and stay in use. Run the command with --undo after the maintenance.

If the cluster needs the node because another one is down, a warning says what to wait
for before you stop the node.

To drain all nodes of a machine together, give the name of the machine, or --machine
and one of its nodes.`,
		Example: "  clade drain n2\n  clade drain n2 --undo\n  clade drain --machine n2",
		Args:    cli.ExactArgs(1),
		RunE: about(&t, findNodeOrMachine, func(cmd *cobra.Command, args []string, s *report.LocalStatus, n *report.NodeStatus) error {
			wait, undrain := !noWait, refusal.Command("drain", n.Name, "--undo")
			if _, err := findNode(s, args[0]); (machine || err != nil) && findMachine(s, args[0]) != nil {
				return drainMachine(cmd, &t, s, findMachine(s, args[0]), undo, wait)
			} else if machine {
				fmt.Fprintf(cmd.ErrOrStderr(), "no other node is known to share the machine of %s; if one does, see machines.md in the manual\n", n.Name)
			} else if why := onlyTheNode(s, n, args[0]); why != "" {
				warn(cmd, why)
			}
			if err := t.do(func(c *client.Client) error {
				if undo {
					return c.Undrain(cmd.Context(), n.Name)
				}
				return errorOf(c.Drain(cmd.Context(), n.Name, api.ActionOptions{}))
			}); err != nil {
				return err
			}
			if wait && !undo {
				if err := awaitDrained(cmd, &t, n.Name, undrain); err != nil {
					return err
				}
			}
			out := map[string]any{"node": n.Name, "draining": !undo}
			if !undo {
				if why := stopWarning(cmd.Context(), &t, n.Name); why != "" {
					out["warning"] = why
					fmt.Fprintln(cmd.ErrOrStderr(), "warning: "+why)
				}
			}
			return t.Print(cmd, out, func(w io.Writer) {
				switch {
				case undo:
					fmt.Fprintf(w, "node %s can serve volumes again\n", n.Name)
				case wait:
					fmt.Fprintf(w, "node %s serves no volume any more; after the maintenance: %s\n", n.Name, undrain)
				default:
					fmt.Fprintf(w, "node %s is draining; see clade status\n", n.Name)
				}
			})
		}),
	}
	t.addFlags(cmd)
	cmd.Flags().BoolVar(&undo, "undo", false, "let the node serve volumes again")
	cmd.Flags().BoolVar(&machine, "machine", false, "drain all nodes on the same machine")
	cli.WaitFlags(cmd, &noWait, "the node serves no volume")
	return cmd
}

// stopWarning says why a node must not be stopped yet, though it serves nothing; "" if it may.
func stopWarning(ctx context.Context, t *Target, name string) string {
	s, n, err := lookUp(ctx, t, name, findNode)
	if err != nil {
		return ""
	}
	return s.StopWarning(n)
}

// takesVolumes reports whether volumes can be given to a node, as far as it depends on the node alone.
func takesVolumes(x *report.NodeStatus) bool {
	works := func(p wire.PathReport) bool { return p.Carrier && p.MTUOK }
	return x.State == "up" && !x.Witness && !x.Draining && slices.ContainsFunc(x.Paths, works)
}

// drainSilence is how long a drain may take before its progress is printed.
const drainSilence = 2 * time.Second

// awaitDrained is waitDrained, and names the volumes that stay. back is the command that ends the drain.
func awaitDrained(cmd *cobra.Command, t *Target, name, back string) error {
	still, err := waitDrained(cmd.Context(), cmd.ErrOrStderr(), t, name, back)
	if err == nil && len(still) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "suspended volumes stay on the node, because no other node can serve them either: %s; see clade status\n",
			strings.Join(still, ", "))
	}
	return err
}

// waitDrained waits until a node serves nothing, and prints how many volumes are left when that changes. It returns volumes that stay because no node
// can serve them.
func waitDrained(ctx context.Context, w io.Writer, t *Target, name, back string) (still []string, err error) {
	serves, said, alone, began := 0, 0, false, time.Now()
	_, err = t.WaitFor(ctx, 60*time.Second, func(s *report.LocalStatus) bool {
		n, err := findNode(s, name)
		if err != nil {
			return false
		}
		serves, still = n.Owns, nil
		for i := range s.Volumes {
			if v := &s.Volumes[i]; v.Owner == n.ID && (v.Health == "suspended" || v.Health == "lost") {
				serves--
				still = append(still, v.Address)
			}
		}
		if serves > 0 && serves != said && time.Since(began) > drainSilence {
			said = serves
			fmt.Fprintf(w, "draining: %s still serves %d volumes\n", name, serves)
		}
		alone = serves > 0 && !slices.ContainsFunc(s.Nodes, func(x report.NodeStatus) bool { return x.ID != n.ID && takesVolumes(&x) })
		return alone || serves == 0 && (len(still) == 0 || time.Since(began) > daemon.StandstillSettles)
	})
	if alone {
		return nil, cli.Fail(cli.Failed,
			"They are handed off as soon as another node can serve them. To let it serve again: "+back,
			"node %s still serves %d volumes, and no other node can take them", name, serves)
	}
	if err != nil {
		err = cli.Fail(cli.Failed, "Another node must be able to serve them. See: clade status. To let it serve again: "+back,
			"node %s still serves %d volumes: %w", name, serves, err)
	}
	return still, err
}
