package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/raid"
)

// NewVolumeCommand returns 'clade volume'.
func NewVolumeCommand() *cobra.Command {
	env := newCommandEnv()
	return env.group(&cobra.Command{
		Use:   "volume",
		Short: "Create and manage volumes",
	}, volumeCreateCommand(env), volumeListCommand(env), readOnly(volumeShowCommand(env)), volumeGrowCommand(env),
		volumeWidenCommand(env), volumeMoveCommand(env), volumeScrubCommand(env), volumeForceCommand(env),
		readOnly(volumeClientsCommand(env)), volumeDeleteCommand(env), volumeAttachCommand(env),
		volumeDetachCommand(env), readOnlyIfBare(volumeLimitCommand(env)), volumeDomainCommand(env),
		volumeRenameCommand(env), volumeCloneCommand(env), volumeFlattenCommand(env), volumeDefaultAccessCommand(env),
		volumeDefaultClassCommand(env), volumeDefragmentCommand(env), volumeAutoDefragmentCommand(env),
		volumeDefaultStrictCommand(env), readOnlyIfBare(volumeStrictCommand(env)), volumeImportCommand(env),
		volumeClearReservationCommand(env), readOnlyIfBare(volumeLabelCommand(env)),
		volumeProtectCommand(env), volumeTrashCommand(env), volumeUndeleteCommand(env))
}

// createFlags are the flags of volume create.
type createFlags struct {
	slot                             int
	name, size, layout, unit, domain string
	extent, serial, from, class      string
	disks                            []uint
	macs                             uint8
	strict, noWait, thin             bool

	labels []string
	access accessFlags
}

func volumeCreateCommand(env *commandEnv) *cobra.Command {
	var f createFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "create [NAME] --size SIZE",
		Short: "Create a volume",
		Long: `Create a volume and wait until it is served.

The layout K+M stores K data shards and M parity shards on the disks of K+M machines,
so M machines may fail simultaneously. The default layout depends on how many machines
have disks, including those that are down or drained; while a node is down, the volume
may start degraded. With named racks, the default layout survives the loss of a rack.
The default slot is the next free one.

With --class, the volume uses only the disks of that class. Without it, Clade prefers
one class, ssd if possible, and uses other disks only if that class is full.

A volume is thick-provisioned unless you add --thin: it reserves its full capacity now.

With --from, the volume is thin and starts as a full copy of a snapshot. The command
returns when the copy is complete; until then, hosts cannot use the volume. The copy
continues if the command is interrupted or a node fails. To get a writable volume
immediately, without copying, see clade volume clone.`,
		Example: `  clade volume create db --size 100GiB
  clade volume create archive --size 1TiB --thin --layout 4+2 --slot 2`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		PreRun: func(cmd *cobra.Command, _ []string) {
			if cmd.Flags().Changed("from") { // the snapshot has a size
				delete(cmd.Flag("size").Annotations, cobra.BashCompOneRequiredFlag)
			}
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.takeName(cmd, args); err != nil {
				return err
			}
			if err := checkClusterSlot(cmd, env.node, max(f.slot, 0)); err != nil {
				return err
			}
			if cmd.Flags().Changed("from") {
				return f.createFrom(cmd, env)
			}
			spec, err := f.spec(cmd)
			if err != nil {
				return err
			}
			spec.DryRun = dryRun
			v, err := requestVolume(cmd.Context(), env, spec)
			if err != nil {
				return err
			}
			if dryRun {
				return env.out.print(cmd, v, func(w io.Writer) {
					fmt.Fprintf(w, "volume %s (%s) would be created with the layout %s and the failure domain %s\n",
						v.Address, v.Name, v.Layout, v.FailureDomain)
				})
			}
			return f.await(cmd, env, v.Name, raid.VolumeID(v.ID))
		},
	}
	f.add(cmd)
	cmd.Flags().StringVar(&f.from, "from", "",
		"copy a snapshot into it, as in e7.1@monday (then --size may be left out)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check the request and show the layout, but create nothing")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "from")
	_ = cmd.MarkFlagRequired("size") // fails only for a flag that does not exist
	return env.repeat.addFlag(cmd)
}

// add adds the flags that volume create and volume clone share.
func (f *createFlags) add(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.IntVar(&f.slot, "slot", -1, slotFlagHelp)
	fl.StringVar(&f.size, "size", "", "size, as in 10GiB"+cli.SizeUnits)
	fl.StringVar(&f.layout, "layout", "", "data+parity, as in 2+1 (default: chosen by the number of nodes)")
	fl.StringVar(&f.name, "name", "", "name, like the argument (default: vol<slot>)")
	fl.StringVar(&f.unit, "unit", "64KiB", "stripe unit, a power of two from 4KiB to 1MiB")
	fl.StringVar(&f.domain, "domain", "",
		"failure domain: rack, machine, node or disk (default: rack if there are K+M named racks,\n"+
			"otherwise machine, or node if all nodes run on one machine)")
	fl.StringVar(&f.extent, "extent", "", "size of an extent (default 1GiB, more for volumes above 4TiB)")
	fl.UintSliceVar(&f.disks, "disks", nil, "use only these disks")
	fl.StringVar(&f.class, "class", "", "use only disks of this class, or any (default: chosen, or the source's)")
	fl.StringVar(&f.serial, "serial", "", "serial number that initiators see (default: generated)")
	fl.Uint8Var(&f.macs, "macs", 0,
		"for AoE: MACs on each SAN path; Linux queues 64 frames for each (default: enough for 2MiB, at most 8)")
	fl.BoolVar(&f.strict, "strict", false,
		"check the lease with the disks before each read, for nodes in virtual machines\n"+
			"(default: on if the source is strict, or see clade volume default-strict)")
	fl.BoolVar(&f.thin, "thin", false,
		"thin provisioning: allocate space on write; the size may exceed the capacity")
	f.access.add(cmd)
	fl.StringArrayVarP(&f.labels, "label", "l", nil, "set a label, KEY=VALUE (repeatable)")
	cli.WaitFlags(cmd, &f.noWait, "the volume is served")
	fl.Lookup("slot").DefValue = "0" // keeps "(default -1)" out of the help
}

// takeName takes the volume's name from an optional argument.
func (f *createFlags) takeName(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if f.name != "" && f.name != args[0] {
		return cli.WrongUsage(cmd, "two names were given: %q and --name %q", args[0], f.name)
	}
	f.name = args[0]
	return nil
}

// requestVolume creates a volume. It does not wait until the volume is served.
func requestVolume(ctx context.Context, env *commandEnv, spec api.VolumeSpec) (*api.Volume, error) {
	spec.Name, spec.NoWait = cmp.Or(spec.Name, "vol"+api.SlotPlaceholder), true
	if err := service.CheckVolumeSpec(spec); err != nil {
		return nil, refusal.UsageError("%w", err)
	}
	if err := env.repeat.allowExistingVolume(ctx, &spec); err != nil {
		return nil, err
	}
	return ask(env.node, func(c *client.Client) (*api.Volume, error) { return c.CreateVolume(ctx, spec) })
}

// spec turns the flags into a specification. The cluster chooses what they leave out.
func (f *createFlags) spec(cmd *cobra.Command) (spec api.VolumeSpec, err error) {
	spec = api.VolumeSpec{Name: f.name, Thin: f.thin, FailureDomain: f.domain, Strict: f.strict,
		Serial: f.serial, MACs: f.macs, Layout: f.layout, Class: f.class}
	spec.NotStrict = cmd.Flags().Changed("strict") && !f.strict
	if cmd.Flags().Changed("slot") {
		spec.Slot = &f.slot
		if err := checkSlotFlag(cmd, f.slot); err != nil {
			return spec, err
		}
	}
	if cmd.Flags().Changed("layout") && !strings.Contains(f.layout, "+") {
		return spec, cli.WrongUsage(cmd, "--layout %q: write data+parity, as in 2+1", f.layout)
	}
	if spec.Labels, err = parseLabels(cmd, f.labels); err != nil {
		return spec, err
	}
	if err := f.access.enter(cmd, &spec); err != nil {
		return spec, err
	}
	size, errSize := cli.ParseSize(cmd, "size", f.size)
	unit, errUnit := cli.ParseAligned(cmd, f.unit, config.PowerOfTwo)
	extent, errExtent := cli.ParseAligned(cmd, f.extent, config.MultipleOf(1<<20))
	if err := cmp.Or(errSize, errUnit, errExtent); err != nil {
		return spec, err
	}
	spec.SizeBytes = cli.WholeBlocks(cmd, f.size, size)
	spec.UnitBytes, spec.ExtentBytes = unit, extent
	if spec.ExtentBytes%(1<<20) != 0 {
		return spec, cli.WrongUsage(cmd, "--extent %s: want a multiple of 1MiB, as in 1GiB", f.extent)
	}
	if spec.UnitBytes == 0 || spec.UnitBytes > raid.RegionBytes {
		return spec, cli.WrongUsage(cmd, "--unit %s: want a power of two from 4KiB to 1MiB", f.unit)
	}
	spec.Disks, err = diskIDs(cmd, f.disks)
	return spec, err
}

// diskIDs is diskSet for the resource API.
func diskIDs(cmd *cobra.Command, numbers []uint) (ids []uint32, _ error) {
	set, err := diskSet(cmd, numbers)
	for _, id := range set {
		ids = append(ids, uint32(id))
	}
	return ids, err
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

// await waits until a volume is there and, unless told not to, served; then it prints it.
func (f *createFlags) await(cmd *cobra.Command, env *commandEnv, name string, id raid.VolumeID) error {
	s, err := env.node.WaitFor(cmd.Context(), 15*time.Second, func(s *report.LocalStatus) bool {
		v := s.Volume(id)
		return v != nil && (f.noWait || v.Served())
	})
	if err != nil {
		return refusal.Fail(refusal.Failed, "This may take a while. See what is wrong: clade status",
			"volume %q exists but is not served yet: %w", name, err)
	}
	v := s.Volume(id)
	layout, _ := raid.ParseLayout(v.Layout) // a node has written it
	warnCrowded(cmd, layout, v)
	warnInOneRack(cmd, s, v)
	warnIfOutside(cmd, v)
	warnIfFull(cmd, env.node)
	warnAboutParent(cmd, v)
	protection := checkProtection(cmd, env.node, id, v.Served())
	return env.out.print(cmd, v, func(w io.Writer) {
		fmt.Fprintf(w, "volume %s, %s, layout %s", named(v), humanize.IBytes(v.SizeBytes), v.Layout)
		if class := volumeClassText(s, v); class != "" {
			fmt.Fprintf(w, ", class %s", class)
		}
		if v.OwnerName != "" {
			fmt.Fprintf(w, ", served by %s", v.OwnerName)
		}
		fmt.Fprintln(w)
		if v.Origin != nil {
			fmt.Fprintln(w, cli.Wrap("it is "+originText(v.Origin), "  ", cli.Columns))
		}
		printRestriction(w, v)
		if !cmd.Flags().Changed("layout") && f.from == "" { // a copy must not be formatted
			if protection != "" {
				fmt.Fprintln(w, cli.Wrap(protection, "  ", cli.Columns))
			}
			printFirstUse(w, s, v)
		}
	})
}
