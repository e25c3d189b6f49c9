package ctl

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

// NewDiskCommand returns 'clade disk'.
func NewDiskCommand() *cobra.Command {
	env := newCommandEnv()
	return env.group(&cobra.Command{
		Use:   "disk",
		Short: "Add, replace, evacuate and remove disks",
	}, diskListCommand(env), readOnly(diskShowCommand(env)), diskCandidatesCommand(env), diskAddCommand(env),
		diskReplaceCommand(env), diskAttachCommand(env), diskDetachCommand(env), diskRemoveCommand(env),
		diskWipeCommand(env), diskRepairCommand(env), diskForgetCommand(env), diskDismissCommand(env),
		diskEvacuateCommand(env), diskSetCommand(env))
}

func diskListCommand(env *commandEnv) *cobra.Command {
	var wide bool
	cmd := &cobra.Command{
		Use: "list", Short: "List disks", Args: cli.Args(cobra.NoArgs),
		Long: `List the disks of the cluster, and problems with the disks of this node.

ALLOCATED is the space reserved for volumes and snapshots, and WRITTEN the part of it
that holds data. ALLOCATED and FREE add up to CAPACITY. All figures include parity.

A second table identifies the physical drives, if any is known. LATENCY is the time that
a durable write takes.`,
		RunE: withStatus(env, func(cmd *cobra.Command, s *report.LocalStatus) error {
			all := struct {
				Disks []report.DiskStatus `json:"disks"`
				Local []report.LocalDisk  `json:"local"`
			}{s.Disks, s.LocalDisks}
			return env.out.print(cmd, all, func(w io.Writer) {
				printDisks(w, s)
				if wide || slices.ContainsFunc(s.Disks, isIdentified) {
					printDrives(w, s.Disks)
				}
			})
		}),
	}
	cmd.Flags().BoolVar(&wide, "wide", false, "print the table of drives even if none is identified")
	return cmd
}

func printDisks(w io.Writer, s *report.LocalStatus) {
	classes := classColumn(s)
	head := []any{"DISK", "NODE", "STATE", "WRITTEN", "ALLOCATED", "FREE", "CAPACITY", "PATH"}
	tw := cli.PlainTable(w, classes.insert(head, 2, "CLASS")...)
	for i := range s.Disks {
		d := &s.Disks[i]
		tw.AppendRow(classes.insert(table.Row{d.ID, d.NodeName, diskState(d), cmp.Or(writtenText(d), "-"),
			humanize.IBytes(d.UsedMiB << 20), humanize.IBytes(d.FreeMiB << 20), humanize.IBytes(d.CapacityMiB << 20),
			d.Label}, 2, d.Class))
	}
	tw.Render()
	printTwice(w, s.Disks)
	for _, d := range s.LocalDisks {
		if d.Err != "" {
			fmt.Fprintln(w, cli.Wrap(fmt.Sprintf("! %s: %s", d.Path, d.Err), "  ", cli.Columns))
			fmt.Fprintln(w, cli.Wrap("  -> "+d.Do, "     ", cli.Columns))
		}
	}
}

// printTwice says which disks do not gain from writing long writes once, and why.
func printTwice(w io.Writer, list []report.DiskStatus) {
	var reasons []string
	by := map[string][]string{}
	for i := range list {
		if why := list[i].Twice; why != "" {
			if by[why] == nil {
				reasons = append(reasons, why)
			}
			by[why] = append(by[why], fmt.Sprint(list[i].ID))
		}
	}
	for _, why := range reasons {
		what := "disk "
		if len(by[why]) > 1 {
			what = "disks "
		}
		fmt.Fprintln(w, cli.Wrap(fmt.Sprintf("Large writes are written twice on %s%s: %s",
			what, strings.Join(by[why], ", "), why), "  ", cli.Columns))
	}
}

// deviceFlags are the flags of the commands that format a device.
type deviceFlags struct {
	api.DiskSpec
	size string
}

func (f *deviceFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.Force, "force", false, "destroy the data on the device")
	DestroyFlag(cmd, &f.Destroy)
	cmd.Flags().StringVar(&f.size, "size", "", "if PATH does not exist, create a file of this size, as in 10GiB")
	cmd.Flags().StringVar(&f.Node, "node", "", "the node that has the device (default: the node that is asked)")
}

// parse completes the specification of the device at a path.
func (f *deviceFlags) parse(cmd *cobra.Command, t *Target, path string) (err error) {
	if f.Node == "" && strings.Contains(t.addr, ",") {
		return refusal.UsageError("--api lists several nodes: name the one that has the device with --node")
	}
	f.Path, f.Exclusive = path, true
	if f.Node == "" { // another node has another working directory
		if f.Path, err = filepath.Abs(path); err != nil {
			return refusal.Fail(refusal.Usage, "", "%w", err)
		}
	}
	f.SizeBytes, err = cli.ParseSize(cmd, "size", f.size)
	return err
}

// added returns a new disk as the commands print it. After a dry run, d is nil.
func (f *deviceFlags) added(d *api.Disk) *diskformat.Added {
	d = cmp.Or(d, &api.Disk{})
	detected := f.Class == "" && d.Class != "" && d.Class == d.DetectedClass
	return &diskformat.Added{Path: f.Path, Disk: d.ID, UUID: d.UUID, CapacityMiB: d.CapacityBytes >> 20,
		Destroyed: d.Destroyed, Warning: d.Warning, Class: membership.DiskClass(d.Class),
		ClassDetected: detected, ClassGuessed: detected && d.ClassGuessed}
}

func diskAddCommand(env *commandEnv) *cobra.Command {
	var device deviceFlags
	cmd := &cobra.Command{
		Use:   "add PATH",
		Short: "Format a block device or a file as a disk",
		Long: `Format a block device or a file as a disk of this node, or of the node in --node.

A device that is not blank is refused: the command then says what --force would
destroy. A disk that a cluster may still need is accepted only if --destroy also
names the data that would be lost. With --size, a missing file is created.

The disk's class is detected: ssd or hdd. Virtual disks and the volumes of RAID
controllers do not reveal it, and get ssd. See also: clade disk set.`,
		Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := device.parse(cmd, env.node, args[0]); err != nil {
				return err
			}
			if err := repeatDiskAdd(cmd, env, &device); err != nil || env.repeat.found() {
				return err
			}
			d, err := ask(env.node, func(c *client.Client) (*api.Disk, error) {
				return c.AddDisk(cmd.Context(), device.DiskSpec)
			})
			if err != nil {
				return SayDestroy(cmd, args, err)
			}
			warnIfUnfit(cmd, d)
			if device.DryRun {
				return env.out.effects(cmd, FormatEffect(device.added(d)))
			}
			return env.out.print(cmd, device.added(d), func(w io.Writer) {
				remarks := cmd.ErrOrStderr()
				if s, err := env.node.Status(cmd.Context()); err == nil && report.Classes(s.Disks).Matter() {
					remarks = w
				}
				PrintNewDisk(w, remarks, *device.added(d))
			})
		},
	}
	device.add(cmd)
	ClassFlag(cmd, &device.Class)
	return env.repeat.addFlag(cli.WithDryRun(&device.DryRun, cmd))
}

func diskReplaceCommand(env *commandEnv) *cobra.Command {
	var device deviceFlags
	var giveUp []string
	var f moveFlags
	cmd := &cobra.Command{
		Use:   "replace DISK PATH",
		Short: "Replace a failed or working disk with an empty disk",
		Long: `Replace a failed or working disk with an empty disk on this node, or on the node in
--node. The old disk may be on any node. A new disk that is not blank requires --force.

If the old disk works, it stays in use until its data has been migrated, so no volume
loses redundancy; then it is removed from the cluster. The new disk gets a new number.
See 'clade migration'; 'clade disk replace DISK --undo' keeps both disks.

If the old disk has failed, the new disk takes over its number, and the rebuild starts
immediately. If the failed disk returns, it is rejected.

Volumes without redundancy, and volumes that have lost too many disks, lose their data
with a failed disk. The command names them, and continues only if --give-up names them
too. They are then reported as lost until you delete them. A volume that was just
created or grown may still be waiting for the disk: --give-up must name it as well, but
it loses nothing.`,
		Example: "  clade disk replace 3 /dev/sdc",
		Args: func(cmd *cobra.Command, args []string) error {
			if f.undo && len(args) == 1 {
				return nil
			}
			return cli.ExactArgs(2)(cmd, args)
		},
		RunE: about(env, findDisk, func(cmd *cobra.Command, args []string, s *report.LocalStatus,
			d *report.DiskStatus) error {
			if f.undo {
				return f.evacuate(cmd, env, s, d)
			}
			if err := device.parse(cmd, env.node, args[1]); err != nil {
				return err
			}
			spec := api.ReplacementSpec{DiskSpec: device.DiskSpec}
			for _, name := range giveUp {
				v, err := env.node.volumes().find(cmd.Context(), name)
				if err != nil {
					return err
				}
				spec.GiveUp = append(spec.GiveUp, byID(v))
			}
			defer env.node.notices.onInterrupt("A replacement that has already started continues. " +
				"Repeat the command if the new disk does not appear in: clade disk list")()
			result, err := ask(env.node, func(c *client.Client) (*api.Result, error) {
				return c.ReplaceDisk(cmd.Context(), d.UUID, spec, api.ActionOptions{DryRun: f.dryRun})
			})
			if err != nil {
				return SayDestroy(cmd, args, err)
			}
			warnIfUnfit(cmd, result.Disk)
			warnIfUnlike(cmd, result.Disk, d.Class)
			added := device.added(result.Disk)
			added.ClassDetected, added.ClassGuessed = false, false // it may have the class of the old disk
			if device.Class == "" && len(s.Classes) < 2 {
				added.Class = ""
			}
			return printReplaced(cmd, env, added, d, f.dryRun)
		}),
	}
	f.add(cmd, "cancel the replacement of a working disk")
	cmd.Flags().Lookup("yes").Usage = "has no effect: this command does not ask"
	device.add(cmd)
	cmd.Flags().StringSliceVar(&giveUp, "give-up", nil, "volumes that are lost with the old disk, as in db,logs")
	return cmd
}

// warnIfUnfit passes on the node's doubt about a new disk. d may be nil.
func warnIfUnfit(cmd *cobra.Command, d *api.Disk) {
	if d != nil && d.Warning != "" {
		warn(cmd, d.Warning)
	}
}

// printReplaced says what becomes of a disk that was replaced, or would be.
func printReplaced(cmd *cobra.Command, env *commandEnv, r *diskformat.Added, old *report.DiskStatus,
	dryRun bool) error {
	out := struct {
		*diskformat.Added
		Replaces raid.DiskID `json:"replaces"`
		DryRun   bool        `json:"dry_run,omitempty"`
	}{r, old.ID, dryRun}
	how := fmt.Sprintf("%s of shards, which takes %s if hosts are busy, and less if not", humanize.IBytes(old.UsedMiB<<20),
		report.About(report.UnderLoadNs(*cmp.Or(old.WrittenMiB, &old.UsedMiB))))
	if old.UsedMiB == 0 {
		how = "no shards"
	}
	return env.out.print(cmd, out, func(w io.Writer) {
		if dryRun {
			fmt.Fprintln(w, cli.Wrap(fmt.Sprintf("%s can replace disk %d, and would get %s", r.Path, old.ID, how), "  ", cli.Columns))
			fmt.Fprintln(w, "this was a dry run: nothing was changed")
			return
		}
		PrintDiskAdded(w, r)
		if r.Disk == uint32(old.ID) {
			fmt.Fprintln(w, "its shards are being rebuilt; follow it with: clade status --watch")
			return
		}
		fmt.Fprintln(w, cli.Wrap(fmt.Sprintf("migrating disk %d to disk %d: %s. Disk %d stays in use until it is "+
			"empty, and is then removed; follow it with: clade migration", old.ID, r.Disk, how, old.ID), "  ",
			cli.Columns))
	})
}

// FormatEffect describes for a dry run what formatting a device does.
func FormatEffect(d *diskformat.Added) string {
	if d.Destroyed == "" {
		return d.Path + " is formatted as a new disk."
	}
	return d.Path + " is formatted as a new disk. This destroys " + d.Destroyed + "."
}

// PrintDiskAdded shows a disk that was formatted.
func PrintDiskAdded(w io.Writer, r *diskformat.Added) {
	fmt.Fprintf(w, "disk %d: %s, capacity %s\n", r.Disk, r.Path, humanize.IBytes(r.CapacityMiB<<20))
	printDiskClass(w, r)
	if r.Destroyed != "" {
		fmt.Fprintf(w, "destroyed there: %s\n", r.Destroyed)
	}
}

func diskAttachCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use:   "attach DISK [PATH]",
		Short: "Attach a disk of the cluster that has been moved to this machine",
		Long: `Attach a disk of the cluster that has been moved to this node's machine.

The previous node must have released the disk: that node is down, the disk is missing
there, or it was detached. PATH is where the disk is now. Omit it if the disk was
attached here before, or if config.toml names it. If two machines' disks were swapped,
attach each disk on the machine that has it now.`,
		Example: "  clade disk attach 3 /dev/sdc",
		Args:    cli.Args(cobra.RangeArgs(1, 2)),
		RunE: about(env, findDisk, func(cmd *cobra.Command, args []string, s *report.LocalStatus,
			d *report.DiskStatus) error {
			if len(args) == 2 {
				return attachPath(cmd, env, d, args[1], s.MissingDisks())
			}
			if err := env.node.run(cmd.Context(), api.OpAttachDisk, nil, d.UUID); err != nil {
				return err
			}
			return env.out.print(cmd, map[string]any{"disk": d.ID, "attached": true},
				func(w io.Writer) { fmt.Fprintf(w, "disk %d now belongs to this node\n", d.ID) })
		}),
	}
}

// attachPath attaches a disk whose path may be new to the node.
func attachPath(cmd *cobra.Command, env *commandEnv, d *report.DiskStatus, path string, missing raid.DiskSet) error {
	if strings.Contains(env.node.addr, ",") {
		return refusal.UsageError("--api lists several nodes: give only the one that has the device")
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return refusal.Fail(refusal.Usage, "", "%w", err)
	}
	var r diskformat.Added
	q := disks.AddRequest{Path: path, Attach: uint32(d.ID), Missing: missing} // the resource API only formats devices
	if err := env.node.post(cmd.Context(), lowlevel.PathDisk, q, &r); err != nil {
		return err
	}
	return env.out.print(cmd, r, func(w io.Writer) {
		fmt.Fprintf(w, "disk %d now belongs to this node: %s\n", d.ID, path)
	})
}

func diskDetachCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	cmd := &cobra.Command{
		Use:   "detach DISK",
		Short: "Take a disk offline, so that it can be moved to another node",
		Long: `Take a disk offline, so that it can be moved to another node.

The disk is neither read nor written until you attach it again, to this node or another,
with 'clade disk attach'. Volumes that depend on it stop until then.`,
		Args: cli.ExactArgs(1),
		RunE: about(env, findDisk, func(cmd *cobra.Command, _ []string, _ *report.LocalStatus,
			d *report.DiskStatus) error {
			if err := f.send(cmd, env, api.OpDetachDisk, d.UUID); err != nil || f.dryRun {
				return err
			}
			return env.out.print(cmd, map[string]any{"disk": d.ID, "detached": true}, func(w io.Writer) {
				fmt.Fprintf(w, "disk %d is detached from node %s; to use it again, on the machine that has it then: clade disk attach %d\n", d.ID,
					d.NodeName, d.ID)
				fmt.Fprintf(w, "to replace it with an empty disk: clade disk replace %d PATH\n", d.ID)
			})
		}),
	}
	return f.add(cmd)
}

// The node erases only a removed disk's keys, and leaves its data.
const wipeAdvice = "Before it leaves the site, erase it with: clade disk wipe PATH"

func diskRemoveCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	cmd := &cobra.Command{
		Use: "remove DISK", Short: "Remove an unused disk from the cluster", Args: cli.ExactArgs(1),
		RunE: about(env, findDisk, func(cmd *cobra.Command, _ []string, _ *report.LocalStatus,
			d *report.DiskStatus) error {
			question := fmt.Sprintf("Disk %d (%s) will be removed from the cluster.", d.ID, d.Place())
			err := f.request(cmd, env, question, func(c *client.Client, opt api.ActionOptions) (*api.Result, error) {
				return c.DeleteDisk(cmd.Context(), d.UUID, opt)
			})
			if err != nil || f.dryRun {
				return err
			}
			return env.out.print(cmd, map[string]any{"disk": d.ID, "removed": true},
				func(w io.Writer) { fmt.Fprintf(w, "disk %d is removed. %s\n", d.ID, wipeAdvice) })
		}),
	}
	return f.add(cmd)
}
