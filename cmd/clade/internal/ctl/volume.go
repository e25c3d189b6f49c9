package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/refusal"
	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cluster/wire"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

// NewVolumeCommand returns 'clade volume'.
func NewVolumeCommand() *cobra.Command {
	var t Target
	return t.group(&cobra.Command{
		Use:   "volume",
		Short: "Create and manage volumes",
	}, volumeCreateCommand(&t), volumeListCommand(&t), volumeShowCommand(&t), volumeGrowCommand(&t), volumeWidenCommand(&t),
		volumeMoveCommand(&t), volumeScrubCommand(&t), volumeForceCommand(&t), volumeClientsCommand(&t), volumeDeleteCommand(&t),
		volumeAttachCommand(&t), volumeDetachCommand(&t), volumeLimitCommand(&t), volumeDomainCommand(&t),
		volumeRenameCommand(&t))
}

// createFlags are the flags of volume create.
type createFlags struct {
	slot                             int
	name, size, layout, unit, domain string
	extent, serial, from             string
	disks                            []uint
	macs                             uint8
	strict, noWait, thin             bool

	copyOf       membership.UUID // id of the snapshot that --from names
	featureLevel int             // of the cluster; only known with --from
}

func volumeCreateCommand(t *Target) *cobra.Command {
	var f createFlags
	cmd := &cobra.Command{
		Use:   "create [NAME] --size SIZE",
		Short: "Create a volume",
		Long: `Create a volume and wait until it is served.

The layout K+M stores K data shards and M parity shards on the disks of K+M machines,
so M machines may fail simultaneously. The default layout depends on how many machines
have disks, including those that are down or drained; while a node is down, the volume
may start degraded. The default slot is the first free one.

A volume is thick-provisioned unless you add --thin: it reserves its full capacity now.

With --from, the volume is thin and starts as a full copy of a snapshot. The command
returns when the copy is complete; until then, hosts cannot use the volume.`,
		Example: `  clade volume create db --size 100GiB
  clade volume create archive --size 1TiB --thin --layout 4+2 --slot 2`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		PreRun: func(cmd *cobra.Command, _ []string) {
			if cmd.Flags().Changed("from") { // the snapshot has a size
				delete(cmd.Flag("size").Annotations, cobra.BashCompOneRequiredFlag)
			}
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				if f.name != "" && f.name != args[0] {
					return cli.WrongUsage(cmd, "two names were given: %q and --name %q", args[0], f.name)
				}
				f.name = args[0]
			}
			if cmd.Flags().Changed("from") {
				return f.createFrom(cmd, t)
			}
			c, reply, err := f.create(cmd, t)
			if err != nil {
				return err
			}
			return f.await(cmd, t, c, reply.Volume)
		},
	}
	fl := cmd.Flags()
	fl.IntVar(&f.slot, "slot", -1, "slot (AoE minor), 0 to 254 (default: the first free one from 1 up)")
	fl.StringVar(&f.size, "size", "", "size, as in 10GiB"+cli.SizeUnits)
	fl.StringVar(&f.layout, "layout", "", "data+parity, as in 2+1 (default: chosen by the number of nodes)")
	fl.StringVar(&f.name, "name", "", "name, like the argument (default: vol<slot>)")
	fl.StringVar(&f.unit, "unit", "64KiB", "stripe unit, a power of two from 4KiB to 1MiB")
	fl.StringVar(&f.domain, "domain", "",
		"failure domain: machine, node or disk (default: machine, or node if all nodes run on one machine)")
	fl.StringVar(&f.extent, "extent", "", "size of an extent (default 1GiB)")
	fl.UintSliceVar(&f.disks, "disks", nil, "use only these disks")
	fl.StringVar(&f.serial, "serial", "", "serial number that initiators see (default: generated)")
	fl.Uint8Var(&f.macs, "macs", 0,
		"MAC addresses on each SAN path; Linux queues 64 frames for each (default: enough for 2MiB, at most 8)")
	fl.BoolVar(&f.strict, "strict", false, "check the lease with the disks before each read: for nodes in virtual machines whose clock may stop")
	fl.BoolVar(&f.thin, "thin", false,
		"thin provisioning: allocate space on write; the size may exceed the capacity")
	fl.StringVar(&f.from, "from", "", "copy a snapshot into it, as in e7.1@monday (then --size may be left out)")
	cli.WaitFlags(cmd, &f.noWait, "the volume is served")
	fl.Lookup("slot").DefValue = "0" // keeps "(default -1)" out of the help
	_ = cmd.MarkFlagRequired("size") // fails only for a flag that does not exist
	return cmd
}

// create chooses the values of flags that were left out, and proposes the volume. If another command has just taken the chosen slot, it
// uses the next one.
func (f *createFlags) create(cmd *cobra.Command, t *Target) (*membership.Create, *wire.AdminReply, error) {
	given := *f
	for {
		*f = given
		if err := f.choose(cmd, t); err != nil {
			return nil, nil, err
		}
		c, err := f.command(cmd)
		if err == nil {
			err = t.known(cmd.Context(), c.Disks)
		}
		if err != nil {
			return nil, nil, err
		}
		reply, err := t.propose(cmd.Context(), c)
		if err == nil || cmd.Flags().Changed("slot") {
			return c, reply, err
		}
		s, serr := t.Status(cmd.Context())
		if serr != nil || !slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Slot == c.Slot }) {
			return nil, nil, err
		}
	}
}

// command turns the flags into the command for the cluster.
func (f *createFlags) command(cmd *cobra.Command) (*membership.Create, error) {
	if f.slot < 0 || f.slot > membership.MaxSlot {
		return nil, cli.WrongUsage(cmd, "--slot %d: 0 to %d", f.slot, membership.MaxSlot)
	}
	k, m, ok := strings.Cut(f.layout, "+")
	data, err1 := strconv.Atoi(k)
	parity, err2 := strconv.Atoi(m)
	if !ok || err1 != nil || err2 != nil {
		return nil, cli.WrongUsage(cmd, "--layout %q: write data+parity, as in 2+1", f.layout)
	}
	size, err := cli.ParseSize(cmd, f.size)
	if err != nil {
		return nil, err
	}
	unit, err := cli.ParseSize(cmd, f.unit)
	if err != nil {
		return nil, err
	}
	extent, err := cli.ParseSize(cmd, f.extent)
	if err != nil {
		return nil, err
	}
	if _, err := cli.ParseAddress(f.name); err == nil || strings.Trim(f.name, "0123456789") == "" && f.name != "" {
		return nil, cli.WrongUsage(cmd, "the name %s looks like an address or a slot: choose another", f.name)
	}
	size = cli.WholeBlocks(cmd, f.size, size)
	unit, extent = cli.AsBinary(f.unit, unit, cli.PowerOfTwo), cli.AsBinary(f.extent, extent, cli.MultipleOf(1<<20))
	if extent%(1<<20) != 0 || extent>>20 > math.MaxUint32 {
		return nil, cli.WrongUsage(cmd, "--extent %s: want a multiple of 1MiB, as in 1GiB", f.extent)
	}
	if unit > raid.RegionBytes {
		return nil, cli.WrongUsage(cmd, "--unit %s: want a power of two from 4KiB to 1MiB", f.unit)
	}
	c := &membership.Create{Slot: uint8(f.slot), Name: f.name, SizeBytes: size, Layout: raid.Layout{K: data, M: parity, UnitBytes: int(unit)},
		ExtentMiB: uint32(extent >> 20), Domain: membership.FailureDomain(f.domain), Strict: f.strict, Thin: f.thin,
		Identity: membership.Identity{Serial: f.serial, MACs: f.macs}}
	c.SetCopyOf(f.copyOf, f.featureLevel)
	if c.Name == "" {
		c.Name = fmt.Sprintf("vol%d", f.slot)
	}
	if err := c.Valid(); err != nil {
		return nil, cli.WrongUsage(cmd, "%w", err)
	}
	c.Disks, err = diskSet(cmd, f.disks)
	return c, err
}

// diskSet is what --disks names.
func diskSet(cmd *cobra.Command, numbers []uint) (out raid.DiskSet, err error) {
	for _, d := range numbers {
		if d > math.MaxUint32 {
			return nil, cli.WrongUsage(cmd, "--disks: there is no disk %d", d)
		}
		out = out.With(raid.DiskID(d))
	}
	return out, nil
}

// known refuses disks that the cluster does not have.
func (t *Target) known(ctx context.Context, disks raid.DiskSet) error {
	if len(disks) == 0 {
		return nil
	}
	s, err := t.Status(ctx)
	for _, d := range disks {
		if err == nil {
			_, err = findDisk(s, fmt.Sprint(d))
		}
	}
	return err
}

// await waits until a volume is there and, unless told not to, served; then it prints it.
func (f *createFlags) await(cmd *cobra.Command, t *Target, c *membership.Create, id raid.VolumeID) error {
	byID := func(s *runtime.Status) *report.VolumeStatus {
		for i := range s.Volumes {
			if s.Volumes[i].ID == id {
				return &s.Volumes[i]
			}
		}
		return nil
	}
	s, err := t.WaitFor(cmd.Context(), 15*time.Second, func(s *runtime.Status) bool {
		v := byID(s)
		return v != nil && (f.noWait || v.Health == "healthy" || v.Health == "degraded")
	})
	if err != nil {
		return cli.Fail(cli.Failed, "This may take a while. See what is wrong: clade status", "volume %q exists but is not served yet: %w", c.Name, err)
	}
	v := byID(s)
	warnCrowded(cmd, c, v)
	unprotected := strings.HasSuffix(v.Layout, "+0")
	if unprotected {
		warn(cmd, fmt.Sprintf("layout %s has no redundancy: if a disk fails, the volume loses data. To add parity "+
			"later: %s",
			v.Layout, refusal.Command("volume", "migrate", v.Address, "--layout",
				strings.TrimSuffix(v.Layout, "0")+"1")))
	}
	return t.Print(cmd, v, func(w io.Writer) {
		fmt.Fprintf(w, "volume %s, %s, layout %s", named(v), humanize.IBytes(v.SizeBytes), v.Layout)
		if v.OwnerName != "" {
			fmt.Fprintf(w, ", served by %s", v.OwnerName)
		}
		fmt.Fprintln(w)
		if !cmd.Flags().Changed("layout") && f.from == "" { // a copy must not be formatted
			if !unprotected {
				fmt.Fprintln(w, tolerance(s, c.Layout, cmp.Or(v.Domain, c.Domain)))
			}
			fmt.Fprintf(w, "\nTo use it, on a Linux host of the SAN:\n\n  dev=$(%s) && mkfs.ext4 $dev && mount "+
				"$dev /mnt\n",
				refusal.Command("host", "connect", v.Address))
		}
	})
}

func volumeDeleteCommand(t *Target) *cobra.Command {
	var yes, force bool
	cmd := &cobra.Command{
		Use: "delete VOLUME", Short: "Delete a volume and all its data", Args: cli.ExactArgs(1),
		Long: `Delete a volume, its snapshots and all its data.

The command refuses while a host has the volume open (see clade volume clients), unless
you add --force. That host then gets no responses, even from a new volume in the same
slot, until it has closed the device.`,
		RunE: about(t, findVolume, func(cmd *cobra.Command, _ []string, _ *runtime.Status, v *report.VolumeStatus) error {
			if !force {
				if err := mayDelete(cmd.Context(), t, v); err != nil {
					return err
				}
				if err := mayDeleteShown(cmd.Context(), t, v); err != nil {
					return err
				}
			}
			size := humanize.IBytes(v.SizeBytes)
			if err := cli.Confirm(cmd, yes, "All data of volume %s (%s, %s) will be lost%s.", v.Address, v.Name, size, withSnapshots(v)); err != nil {
				return err
			}
			if _, err := t.request(cmd.Context(), wire.AdminRequest{Kind: "delete", Vol: v.ID}); err != nil {
				return err
			}
			return t.Print(cmd, map[string]any{"volume": v.Address, "deleted": true},
				func(w io.Writer) { fmt.Fprintf(w, "volume %s is deleted\n", named(v)) })
		}),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&force, "force", false, "delete it even if a host has it open")
	return cmd
}
