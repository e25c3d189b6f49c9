//go:build linux

// Package lab has the commands that run whole clusters on this machine.
package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/integration/lab"
)

// labOptions are the flags that lab commands share.
type labOptions struct {
	name string
	json bool
}

// NewCommand returns 'clade lab'.
func NewCommand() *cobra.Command {
	o := &labOptions{}
	cmd := &cobra.Command{
		Use:   "lab",
		Short: "Run whole clusters on this machine, and inject faults",
		Long: `Run whole clusters on this machine, and inject faults.

A lab is a cluster of real processes in its own network namespaces, with a switch
per SAN path, and sparse files as disks. It does not touch this machine's network or
other labs. Without root, labs run in a user namespace. Only torture, calm, conformance,
loop devices, and the faults that filter frames need root.`,
		Example: `  clade lab up --nodes 3 --layout 2+1
  clade lab status
  clade lab fault kill n1
  clade lab fault restart n1
  clade lab up --name dr --shelf 9 --connect lab
  clade lab up --name cloud --san none --nvme
  clade lab up --name big --disks 12 --disk-size 15TB --link-rate 1Gbit
  clade lab down`,
		SilenceUsage: true, SilenceErrors: true,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	f := cmd.PersistentFlags()
	f.StringVar(&o.name, "name", "lab", "name of the lab")
	f.BoolVar(&o.json, "json", false, "print the result as JSON")
	cmd.AddCommand(o.upCommand(), o.downCommand(), o.statusCommand(), o.faultCommand(), o.replaceCommand(), o.demoCommand(), o.tortureCommand(),
		o.calmCommand(), o.conformanceCommand(), burnCommand(), relayCommand(), cardCommand(),
		o.execCommand(), o.dirCommand(), holdCommand())
	for _, c := range cmd.Commands() {
		run := c.RunE
		c.Args = cli.Args(c.Args)
		c.RunE = func(cmd *cobra.Command, args []string) error { return labError(cmd, run(cmd, args)) }
	}
	return cmd
}

// labError gives an error of a lab its exit code.
func labError(cmd *cobra.Command, err error) error {
	var usage *lab.UsageError
	switch {
	case errors.As(err, &usage):
		return cli.WrongUsage(cmd, "%w", err)
	case errors.Is(err, lab.ErrNoLab):
		return refusal.Fail(refusal.Unreachable, "", "%w", err)
	}
	return err
}

// labContext ends at SIGINT and SIGTERM, so that what was made is taken down.
func labContext(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
}

func (o *labOptions) upCommand() *cobra.Command {
	spec := lab.Spec{}
	var size, layout, san string
	cmd := &cobra.Command{
		Use: "up", Short: "Create a lab and wait until its volumes are healthy", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := enterLabs(true); err != nil {
				return cannotCreateLab(err)
			}
			for _, name := range []string{"nodes", "per-machine", "disks", "mtu", "san-paths", "shelf"} {
				if cmd.Flag(name).Value.String() == "0" { // in a Spec that is the default
					return cli.WrongUsage(cmd, "--%s 0: choose more", name)
				}
			}
			spec.NoSAN = san == "none"
			if san != "" && !spec.NoSAN {
				return cli.WrongUsage(cmd, "--san %s: a lab has its own interfaces; write none, or omit it", san)
			}
			if !cmd.Flags().Changed("san-paths") {
				spec.SANPaths = 0
			}
			bytes, err := cli.ParseSize(cmd, "size", size)
			if err != nil {
				return fmt.Errorf("--size: %w", err)
			}
			bytes = cli.WholeBlocks(cmd, size, bytes)
			spec.Name, spec.SizeBytes, spec.Layout = o.name, bytes, layout
			if !cmd.Flags().Changed("nodes") && spec.PerMachine > 0 {
				spec.Nodes = max(spec.Nodes, spec.Racks) * spec.PerMachine
			}
			if !cmd.Flags().Changed("disks") && strings.Count(spec.Classes, ",")+1 != spec.Nodes {
				spec.Disks = strings.Count(spec.Classes, ",") + 1
			}
			if spec.Slots < 0 {
				return cli.WrongUsage(cmd, "--slots %d: choose 0 or more", spec.Slots)
			}
			if spec.Slots == 0 {
				spec.Slots = -1 // in a Spec 0 is the default
			}
			ctx, cancel := labContext(cmd)
			defer cancel()
			l, err := lab.Up(ctx, spec, func(step string) { fmt.Fprintln(cmd.ErrOrStderr(), "lab:", step) })
			if err == nil {
				err = l.AttachInitiators(ctx)
			}
			if err == nil {
				err = l.StartBackupAgents()
			}
			if err != nil {
				return err
			}
			return o.report(ctx, cmd, l)
		},
	}
	f := cmd.Flags()
	f.IntVar(&spec.Nodes, "nodes", 3, "storage nodes")
	f.IntVar(&spec.PerMachine, "per-machine", 1, "nodes that share a machine (m1, m2, ...); without --nodes there are three machines")
	spec.HardwareFlags(f)
	f.IntVar(&spec.Racks, "racks", 0, "racks (a, b, ...) that share the machines; each witness gets a further one")
	f.StringVar(&spec.Classes, "classes", "", "class of each disk of a node, as in ssd,hdd, or of each disk of the lab")
	f.StringVar(&layout, "layout", "2+1", "k+m: data and parity")
	f.StringVar(&size, "size", "1GiB", "size of each volume")
	f.IntVar(&spec.Witnesses, "witness", 0, "witness nodes, without disks")
	f.IntVar(&spec.Slots, "slots", 1, "volumes, in slots 1 and up; 0 for none")
	f.IntVar(&spec.MTU, "mtu", 9000, "MTU of the SAN")
	f.IntVar(&spec.SANPaths, "san-paths", 1, "SAN switches, and interfaces of each node")
	f.BoolVar(&spec.NVMe, "nvme", false, "also serve NVMe/TCP, to hosts behind a router")
	f.StringVar(&san, "san", "", "none: serve only NVMe/TCP")
	f.StringVar(&spec.Dir, "dir", "",
		"directory for its files (default /var/lib/clade-lab/NAME; without root, /var/tmp/clade-lab-UID/NAME)")
	f.Uint16Var(&spec.Shelf, "shelf", 7, "shelf of the cluster")
	f.StringVar(&spec.Connect, "connect", "", "another lab that this one can reach, to rehearse replication")
	f.BoolVar(&spec.BlockDevices, "block-devices", false, "disks are loop devices, not plain files")
	f.BoolVar(&spec.VolatileCache, "volatile-cache", false, "disks lose unsynced bytes when their process dies, as at a power cut")
	return cmd
}

func (o *labOptions) downCommand() *cobra.Command {
	var all, dryRun bool
	cmd := &cobra.Command{
		Use: "down", Short: "Remove a lab: processes, namespaces, files", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_ = enterLabs(false) // this user has no labs
			if dryRun {
				return o.rehearseDown(cmd, all)
			}
			swept, err := lab.Sweep()
			if err != nil {
				return err
			}
			names := []string{o.name}
			if all {
				if names, err = lab.List(); err != nil {
					return err
				}
			}
			var errs []error
			for _, name := range names {
				l, err := lab.Open(name)
				switch {
				case err == nil:
					err = l.Down()
				case errors.Is(err, lab.ErrNoLab) && slices.Contains(swept, name):
					err = nil // the sweep took it
				}
				errs = append(errs, err)
			}
			if err := errors.Join(errs...); err != nil {
				return err
			}
			if o.json {
				return cli.PrintJSON(cmd.OutOrStdout(), map[string]any{"down": names, "swept": append([]string{}, swept...)})
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "all labs of this machine")
	return cli.WithDryRun(&dryRun, cmd)
}

func (o *labOptions) rehearseDown(cmd *cobra.Command, all bool) (err error) {
	names := []string{o.name}
	if all {
		if names, err = lab.List(); err != nil {
			return err
		}
	}
	result := cli.Effects("The remains of abandoned labs, if any, are removed.")
	for _, name := range names {
		if _, err := lab.Open(name); err != nil {
			return err
		}
		result.Effects = append(result.Effects, "Lab "+name+" is removed, with all its volumes.")
	}
	return cli.PrintDryRun(cmd, o.json, result)
}

func (o *labOptions) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show a lab's nodes and volumes", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := o.open()
			if errors.Is(err, lab.ErrNoLab) {
				names, lerr := lab.List()
				if lerr == nil && len(names) > 0 {
					return fmt.Errorf("lab %s: %w; there are: %s", o.name, lab.ErrNoLab, strings.Join(names, ", "))
				}
				return fmt.Errorf("lab %s: %w; create it: clade lab up", o.name, lab.ErrNoLab)
			}
			if err != nil {
				return err
			}
			ctx, cancel := labContext(cmd)
			defer cancel()
			return o.report(ctx, cmd, l)
		},
	}
}

func (o *labOptions) replaceCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "replace NODE",
		Short: "Remove a node with its disks, and replace it with a new one",
		Long: `Remove a node with its disks, and replace it with a new one. The new node
joins under another name, its empty disks take over the shards of the lost ones, and
the lost node leaves the cluster. 'clade lab status' shows the resync.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			l, err := o.open()
			if err != nil {
				return err
			}
			ctx, cancel := labContext(cmd)
			defer cancel()
			name, err := l.Replace(ctx, args[0])
			if err != nil {
				return err
			}
			if o.json {
				return o.report(ctx, cmd, l)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s has replaced %s\n", name, args[0])
			return nil
		},
	}
}

const faultHelp = `Inject or heal a fault of a node of a lab, or of 'all'. In a lab with --per-machine,
m1 stands for all nodes of the first machine, and they share their cables. With --racks,
a stands for all nodes of the first rack.

  kill                SIGKILL of the worker; its guardian tells the other nodes
                      that it is dead, and exits. --all-processes also kills the
                      guardian, as when the machine dies: there is no proof of death
  stop, cont          SIGSTOP and SIGCONT of all its processes
  restart             start it again; with 'all': start those that are dead
  cut-san             unplug its SAN cables
  cut-cluster         unplug its cluster cable
  cut-hosts           unplug its cable to the NVMe/TCP hosts (lab up --nvme)
  cut-san-oneway      it can send on the SAN, but receives nothing
  cut-cluster-oneway  the same on the cluster network
  mute-san            it receives on the SAN, but what it sends is lost
  mute-cluster        the same on the cluster network
  small-frames        its switch ports on the SAN lose large frames only
  slow-cluster NODE RATE
                      limit what it receives on the cluster network, as in 100Mbit
  heal                undo all cuts, and slow-cluster
  cap-disks NODE IOPS[,RATE]
                      change the caps of its disks (lab up --disk-iops), as in 100 or
                      3000,125MB; 0 removes them
  stall-disks NODE TIME
                      its disks complete nothing for this time, as an SSD during garbage
                      collection (lab up --disk-iops)
  flap-san NODE TIME  unplug its SAN cables for 1 s in every 4 s; returns after this time
  slow-card NODE TIME its SAN cards apply new MAC addresses and promiscuous mode only at
                      this interval, as i40e does at 1s and iavf at 2s; 0s ends it
  slow-log NODE TIME  delay each commit of its Raft log, as a slow system disk does;
                      0s ends it
  powerloss           SIGKILL of all its processes; with --volatile-cache (lab up) its
                      disks also lose unsynced data
  image NODE[,NODE]   copy its data directory and disks, as a hypervisor's snapshot does
  restore NODE[,NODE] cut its power, and restore its last image; it stays off until
                      restart. restore-system restores only the data directory, and
                      restore-disks only the disks
  ignore-flushes NODE[,NODE]
                      like image, but it keeps running: its disks may lose later writes
  lose-cache NODE[,NODE] PERCENT
                      cut its power; its disks lose that share of the pages written
                      since ignore-flushes. For its system disk, use restore-system
  clock-ahead NODE TIME, clock-behind NODE TIME
                      shift its wall clock, as in 1y; 0s corrects it. The clock of
                      this machine is not changed

In a lab with --racks:

  delay-racks TIME    delay the cluster network and the SAN between rack a, which has the
                      initiator, and each other rack, in each direction; 0s ends it

These faults take no node. They affect the link between labs (lab up --connect):

  cut-link            disconnect the labs
  delay-link TIME     delay frames in each direction, as in 50ms
  heal-link           undo both`

func (o *labOptions) faultCommand() *cobra.Command {
	var whole bool
	cmd := &cobra.Command{
		Use:   "fault FAULT [NODE] [TIME]",
		Short: "Inject or heal a fault of a node, or of 'all'",
		Long:  faultHelp,
		Args:  cobra.RangeArgs(1, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			fault := lab.Fault(args[0])
			if whole {
				if fault != lab.FaultKill {
					return cli.WrongUsage(cmd, "--all-processes goes with kill only")
				}
				fault = lab.FaultKillAll
			}
			inject, err := faultInjector(fault, args[1:])
			if err != nil {
				return err
			}
			l, err := o.open()
			if err != nil {
				return err
			}
			if err := inject(l); err != nil {
				return err
			}
			if fault == lab.FaultPowerLoss && !l.Spec.VolatileCache {
				fmt.Fprintln(cmd.ErrOrStderr(), "lab: the kernel keeps what the nodes wrote, synced or not: a lab made with --volatile-cache loses it")
			}
			if !o.json {
				return nil
			}
			ctx, cancel := labContext(cmd)
			defer cancel()
			return o.report(ctx, cmd, l)
		},
	}
	cmd.Flags().BoolVar(&whole, "all-processes", false,
		"kill the guardian too, so that the other nodes must wait for the lease to expire")
	return cmd
}

// report prints a lab.
func (o *labOptions) report(ctx context.Context, cmd *cobra.Command, l *lab.Lab) error {
	r, err := l.Status(ctx)
	if err != nil {
		return err
	}
	if o.json {
		return cli.PrintJSON(cmd.OutOrStdout(), r)
	}
	printLab(cmd.OutOrStdout(), r)
	return nil
}

func printLab(w io.Writer, r *lab.Report) {
	fmt.Fprintf(w, "lab %s: shelf %d, files in %s\n", r.Name, r.Shelf, r.Dir)
	if r.Page != "" {
		fmt.Fprintf(w, "web UI: %s\n", r.Page)
	}
	if len(r.Connected) > 0 {
		fmt.Fprintf(w, "connected to lab %s\n", strings.Join(r.Connected, ", "))
	}
	nodes := table.NewWriter()
	nodes.SetOutputMirror(w)
	nodes.AppendHeader(table.Row{"node", "state", "worker", "guardian", "namespace"})
	for _, n := range r.Nodes {
		nodes.AppendRow(table.Row{n.Name, n.State, n.Pid, n.GuardianPid, n.Netns})
	}
	nodes.Render()
	var racks []string
	for _, n := range r.Nodes {
		if n.Rack != "" {
			racks = append(racks, n.Name+" in "+n.Rack)
		}
	}
	if len(racks) > 0 {
		fmt.Fprintln(w, cli.Wrap("racks: "+strings.Join(racks, ", "), "  ", cli.Columns))
	}
	volumes := table.NewWriter()
	volumes.SetOutputMirror(w)
	volumes.AppendHeader(table.Row{"volume", "size", "layout", "owner", "epoch", "serving MACs", "health"})
	for _, v := range r.Volumes {
		volumes.AppendRow(table.Row{v.Address, humanize.IBytes(v.Size), v.Layout, v.Owner, v.Epoch,
			cli.SomeMACs(cli.Texts(v.ServingMACs, cli.MACText)), v.Health})
	}
	volumes.Render()
	fmt.Fprintf(w, "nodes: %s\n", refusal.Command("status", "--dir", filepath.Dir(r.Nodes[0].Admin)))
	if n := r.NVMe; n != nil {
		volume := "VOLUME"
		if len(r.Volumes) > 0 {
			volume = r.Volumes[0].Address
		}
		fmt.Fprintf(w, "NVMe/TCP: %s %s\n", refusal.Command("lab", "exec", "--name", r.Name), refusal.Command("bench",
			volume, "--nvme", n.Addresses[0], "--nqn", n.NQN, "--key-file", n.KeyFile))
		fmt.Fprintf(w, "hosts' switch: bridge %s in namespace %s, gateway %s/24\n", n.Bridge, n.Netns, n.Gateway)
	}
	if r.SAN.Bridge == "" {
		return
	}
	fmt.Fprintf(w, "initiators: %s %s\n", refusal.Command("lab", "exec", "--name", r.Name),
		refusal.Command("initiator", "discover", "-i", r.Initiator.Interface))
	fmt.Fprintf(w, "SAN switch: bridge %s in namespace %s\n", r.SAN.Bridge, r.SAN.Netns)
}
