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
		Short: "Create, list, show, grow, widen, attach, limit, scrub, force and delete volumes",
	}, volumeCreateCommand(&t), volumeListCommand(&t), volumeShowCommand(&t), volumeGrowCommand(&t), volumeWidenCommand(&t),
		volumeMoveCommand(&t), volumeScrubCommand(&t), volumeForceCommand(&t), volumeClientsCommand(&t), volumeDeleteCommand(&t),
		volumeAttachCommand(&t), volumeDetachCommand(&t), volumeLimitCommand(&t), volumeDomainCommand(&t))
}

// createFlags are the flags of volume create.
type createFlags struct {
	slot                             int
	name, size, layout, unit, domain string
	extent, serial, from             string
	disks                            []uint
	macs                             uint8
	strict, noWait, thin             bool
}

func volumeCreateCommand(t *Target) *cobra.Command {
	var f createFlags
	cmd := &cobra.Command{
		Use:   "create --size SIZE",
		Short: "Create a volume",
		Long: `Create a volume and wait until it is served.

The layout K+M spreads K data shards and M parity shards over the disks of K+M
machines: any M of them may fail at once. Without --layout, the command chooses one that
fits the machines with disks; without --slot, the first free slot.

With --from, the volume is thin and begins as a full copy of a snapshot. The command
ends when all is copied; until then hosts cannot write to the volume.`,
		Example: "  clade volume create --size 100GiB\n  clade volume create --slot 2 --size 1TiB --layout 4+2 --unit 128KiB --name db",
		Args:    cli.Args(cobra.NoArgs),
		PreRun: func(cmd *cobra.Command, _ []string) {
			if cmd.Flags().Changed("from") { // the snapshot has a size
				delete(cmd.Flag("size").Annotations, cobra.BashCompOneRequiredFlag)
			}
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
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
	fl.StringVar(&f.layout, "layout", "", "data+parity, as in 2+1 (default: what fits the nodes)")
	fl.StringVar(&f.name, "name", "", "name (default: vol<slot>)")
	fl.StringVar(&f.unit, "unit", "64KiB", "stripe unit, a power of two from 4KiB to 1MiB")
	fl.StringVar(&f.domain, "domain", "",
		"what the shards of an extent must not share: machine, node or disk (default:\nmachine; node if all nodes run on one)")
	fl.StringVar(&f.extent, "extent", "", "size of an extent (default 1GiB)")
	fl.UintSliceVar(&f.disks, "disks", nil, "use only these disks")
	fl.StringVar(&f.serial, "serial", "", "serial number that initiators see (default: made from the cluster's id)")
	fl.Uint8Var(&f.macs, "macs", 0, "MACs that serve it on each SAN path: Linux keeps 64 frames going to each (default: enough\nfor 2MiB, at most 8)")
	fl.BoolVar(&f.strict, "strict", false, "check the lease with the disks before each read: for nodes in virtual machines whose clock may stop")
	fl.BoolVar(&f.thin, "thin", false, "take room only for what is written; the size may be more than the disks have")
	fl.StringVar(&f.from, "from", "", "copy a snapshot into it, as in e7.1@monday (then --size may be left out)")
	fl.BoolVar(&f.noWait, "no-wait", false, "do not wait until the volume is served")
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
		return nil, cli.WrongUsage(cmd, "--name %s would be taken for a volume's address or slot: choose another", f.name)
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
	return t.Print(cmd, v, func(w io.Writer) {
		fmt.Fprintf(w, "volume %s (%s), %s, layout %s", v.Address, v.Name, humanize.IBytes(v.SizeBytes), v.Layout)
		if v.OwnerName != "" {
			fmt.Fprintf(w, ", served by %s", v.OwnerName)
		}
		fmt.Fprintln(w)
		if !cmd.Flags().Changed("layout") && f.from == "" { // a copy must not be formatted
			fmt.Fprintln(w, bears(s, c.Layout, cmp.Or(v.Domain, c.Domain)))
			fmt.Fprintf(w, "\nTo use it, on a Linux host of the SAN:\n\n  modprobe aoe && sleep 1 && mkfs.ext4 /dev/etherd/%[1]s && mount /dev/etherd/%[1]s /mnt\n", v.Address)
		}
	})
}

func volumeListCommand(t *Target) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the volumes", Args: cli.Args(cobra.NoArgs),
		RunE: t.withStatus(func(cmd *cobra.Command, s *runtime.Status) error {
			return t.Print(cmd, s.Volumes, func(w io.Writer) {
				printVolumes(w, s, 0)
				printRooms(w, s)
				printShown(w, s)
				printTaken(w, s)
			})
		}),
	}
}

func volumeShowCommand(t *Target) *cobra.Command {
	return &cobra.Command{
		Use: "show VOLUME", Short: "Show one volume: e7.1, its name, or its slot", Args: cli.ExactArgs(1),
		RunE: about(t, findVolume, func(cmd *cobra.Command, _ []string, _ *runtime.Status, v *report.VolumeStatus) error {
			return t.Print(cmd, v, func(w io.Writer) { printVolume(w, v) })
		}),
	}
}

func printVolume(w io.Writer, v *report.VolumeStatus) {
	line := func(key, format string, args ...any) { fmt.Fprintf(w, "%-10s%s\n", key, fmt.Sprintf(format, args...)) }
	line("volume", "%s (%s)", v.Address, v.Name)
	line("health", "%s", v.Health)
	if v.Suspended != "" {
		line("", "%s", v.Suspended)
	}
	line("size", "%s (%d bytes)", humanize.IBytes(v.SizeBytes), v.SizeBytes)
	line("on disks", "%s", humanize.IBytes(v.DisksBytes))
	printRoom(line, v)
	for _, x := range v.Shown {
		line("shown", "snapshot %s as %s", x.Name, x.Address)
	}
	if v.Growing != "" {
		line("", "grows to %s: %s", humanize.IBytes(v.GrowsToBytes), v.Growing)
	}
	line("layout", "%s, unit %s", v.Layout, humanize.IBytes(uint64(v.UnitBytes)))
	if v.NextLayout != "" {
		line("", "moves to %s: see clade moves", v.NextLayout)
	}
	if v.Crowded != nil {
		line("domain", "%s; machine %s has %d shards of an extent", v.Domain, v.Crowded.Machine, v.Crowded.Shards)
	}
	if v.OwnerName == "" {
		line("owner", "none")
	} else {
		line("owner", "%s, epoch %d", v.OwnerName, v.Epoch)
	}
	line("in sync", "%s", v.InSync.Text())
	if len(v.Stale) > 0 {
		line("stale", "%s, until resynced", raid.DiskSet(v.Stale).Text())
	}
	for _, r := range v.Resync {
		line("resync", "disk %d %s", r.Disk, bar(r.Done, r.Total, 30))
	}
	if v.Scrub.Total > 0 {
		line("scrubbed", "%s", scrubText(&v.Scrub))
	}
	path := 0
	for macs := range slices.Chunk(v.ServingMACs, max(1, v.MACsPerPath)) {
		line("MACs", "on SAN path %d:", path)
		for some := range slices.Chunk(cli.Texts(macs, cli.MACText), 4) {
			line("", "%s", strings.Join(some, " "))
		}
		path++
	}
	if v.MACsPerPath == 1 {
		line("", "one MAC limits how many requests hosts keep in flight: see 'clade volume widen --help'")
	}
	line("serial", "%s", v.Serial)
	if v.Config != "" {
		line("config", "%q", v.Config)
	}
	if v.Access != "" { // older nodes do not say
		line("hosts", "%s", accessText(v))
	}
	if v.Limit != nil {
		line("limit", "%s", limitText(v.Limit))
	}
	if len(v.Reserved) > 0 {
		line("reserved", "for %v", v.Reserved)
	}
	if len(v.Mask) > 0 {
		line("mask", "%v", v.Mask)
	}
}

func volumeDeleteCommand(t *Target) *cobra.Command {
	var yes, force bool
	cmd := &cobra.Command{
		Use: "delete VOLUME", Short: "Delete a volume and all its data", Args: cli.ExactArgs(1),
		Long: `Delete a volume and all its data.

This is refused while a host has the volume open: see clade volume clients. With
--force it is deleted anyway. That host then gets no answers, also from a new volume in
the same slot, until it has closed the device.`,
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
				func(w io.Writer) { fmt.Fprintf(w, "volume %s is deleted\n", v.Address) })
		}),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.Flags().BoolVar(&force, "force", false, "delete it even if a host has it open")
	return cmd
}
