package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/raid"
)

func volumeCloneCommand(env *commandEnv) *cobra.Command {
	var f createFlags
	var flatten bool
	cmd := &cobra.Command{
		Use: "clone VOLUME[@SNAPSHOT] [NAME]", Short: "Create an instant copy-on-write clone",
		Args: cli.Args(cobra.RangeArgs(1, 2)),
		Long: `Create an instant copy-on-write clone of a snapshot, or of a volume's current contents.

The clone is a writable thin volume. It stores only what is written to it, and reads all
other blocks from its parent. Until it is flattened, it is only as available as its parent,
and neither the parent nor the snapshot can be deleted.

With --flatten, the clone is usable immediately, and becomes independent in the background.
For a full copy, see clade volume create --from.`,
		Example: `  clade volume clone golden@v1 vm1 --size 40GiB
  clade volume clone db db-test --flatten`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.takeName(cmd, args[1:]); err != nil {
				return err
			}
			f.from = args[0]
			return f.clone(cmd, env, flatten)
		},
	}
	f.add(cmd)
	for name, usage := range map[string]string{
		"size":   "size, if larger than the snapshot's" + cli.SizeUnits,
		"layout": "data+parity, as in 2+1 (default: the parent's)",
		"unit":   "stripe unit, a power of two from 4KiB to 1MiB (default: the parent's)",
		"domain": "failure domain: rack, machine, node or disk (default: the parent's, unless --layout is given)",
		"thin":   "has no effect: a clone is always thin",
	} {
		cmd.Flag(name).Usage = usage
	}
	cmd.Flag("unit").DefValue = ""
	cmd.Flags().BoolVar(&flatten, "flatten", false, "make the clone independent of its parent in the background")
	return env.repeat.addFlag(cli.ExitByCode(cmd))
}

// clone clones the volume or the snapshot that f.from names.
func (f *createFlags) clone(cmd *cobra.Command, env *commandEnv, flatten bool) error {
	spec := api.CloneSpec{Flatten: flatten}
	var err error
	if spec.VolumeSpec, err = f.spec(cmd); err != nil {
		return err
	}
	if err := checkClusterSlot(cmd, env.node, max(f.slot, 0)); err != nil {
		return err
	}
	if cmd.Flags().Changed("thin") && !f.thin {
		return cli.WrongUsage(cmd, "a clone is always thin")
	}
	if !cmd.Flags().Changed("unit") {
		spec.UnitBytes = 0
	}
	spec.Name, spec.NoWait = cmp.Or(f.name, "vol"+api.SlotPlaceholder), f.noWait
	if err := env.repeat.allowExistingVolume(cmd.Context(), &spec.VolumeSpec); err != nil {
		return err
	}
	parent, err := f.cloneSource(cmd, env.node, &spec)
	if err != nil {
		return err
	}
	v, err := ask(env.node, func(c *client.Client) (*api.Volume, error) {
		return c.Clones().Create(cmd.Context(), byID(parent), spec)
	})
	if err != nil {
		return err
	}
	if spec.Snapshot == "" && !flatten {
		warn(cmd, fmt.Sprintf("the clone pins a snapshot of %s, which takes more space as that volume is "+
			"overwritten, and is kept even if the disks fill. To release it: %s",
			parent.Name, refusal.Command("volume", "flatten", v.Name)))
	}
	return f.await(cmd, env, v.Name, raid.VolumeID(v.ID))
}

// cloneSource finds the parent, enters its snapshot into spec, and checks spec.
func (f *createFlags) cloneSource(cmd *cobra.Command, t *Target, spec *api.CloneSpec) (*report.VolumeStatus, error) {
	var parent *report.VolumeStatus
	var err error
	x := &wire.Snapshot{}
	if strings.Contains(f.from, "@") {
		parent, x, err = t.snapshots().find(cmd.Context(), f.from)
	} else {
		parent, err = t.volumes().find(cmd.Context(), f.from)
	}
	if err != nil {
		return nil, err
	}
	spec.Snapshot = x.ID
	least := cmp.Or(x.SizeBytes, parent.SizeBytes)
	sized := spec.VolumeSpec
	if sized.Thin, sized.SizeBytes = true, cmp.Or(spec.SizeBytes, least); sized.SizeBytes < least {
		return nil, cli.WrongUsage(cmd, "--size %s is less than the %s (%d bytes) of the source; leave it out",
			f.size, humanize.IBytes(least), least)
	}
	if err := service.CheckVolumeSpec(sized); err != nil {
		return nil, cli.WrongUsage(cmd, "%w", err)
	}
	return parent, nil
}

// warnAboutParent warns of what a new clone inherits from its parent besides the data.
func warnAboutParent(cmd *cobra.Command, v *report.VolumeStatus) {
	if o := v.Origin; o != nil && o.State == report.OriginLinked && o.Weakness != "" {
		warn(cmd, fmt.Sprintf("%s. To make the clone independent: %s", o.Weakness,
			refusal.Command("volume", "flatten", v.Address)))
	}
}

// originText completes the sentence "the volume is".
func originText(o *report.OriginStatus) string {
	source := cmp.Or(o.Parent, "(deleted volume)") + "@" + o.Snapshot
	text := "a clone of " + source
	switch {
	case o.State == report.OriginIndependent:
		return "independent; it was cloned from " + source
	case o.State == report.OriginFlattening:
		text += fmt.Sprintf(", and is being flattened (%d%%)", o.Percent)
	case o.State == report.OriginCancelling:
		text += "; its flatten is being cancelled"
	case o.OutOfSpace:
		text += "; its flatten was cancelled because the disks were full"
	}
	if why := cmp.Or(o.Waiting, o.Unavailable, o.Degraded); why != "" {
		text += "; " + why
	}
	return text
}

// dependsOnParent reports whether a volume is a clone that has not been flattened.
func dependsOnParent(v report.VolumeStatus) bool {
	return v.Origin != nil && v.Origin.State != report.OriginIndependent
}

// originColumn says whether a table of volumes has the column ORIGIN, which only clones need.
type originColumn bool

func originColumnOf(volumes []report.VolumeStatus) originColumn {
	return originColumn(slices.ContainsFunc(volumes, dependsOnParent))
}

// cell returns the column's cell for a row, or for the header if v is nil.
func (shown originColumn) cell(v *report.VolumeStatus) []any {
	switch {
	case !bool(shown):
		return nil
	case v == nil:
		return []any{"ORIGIN"}
	case !dependsOnParent(*v):
		return []any{"-"}
	case v.Origin.State == report.OriginFlattening:
		return []any{fmt.Sprintf("%s@%s, flattening %d%%", v.Origin.Parent, v.Origin.Snapshot, v.Origin.Percent)}
	}
	return []any{v.Origin.Parent + "@" + v.Origin.Snapshot}
}

// parentNames returns the name and the address of the volume that v depends on, if any.
func parentNames(v *report.VolumeStatus) []string {
	if !dependsOnParent(*v) {
		return nil
	}
	return []string{v.Origin.Parent, v.Origin.Address}
}
