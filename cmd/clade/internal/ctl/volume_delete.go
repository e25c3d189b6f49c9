package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

func volumeDeleteCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	var opt api.DeleteOptions
	var labels labelSelector
	cmd := &cobra.Command{
		Use: "delete VOLUME...", Short: "Delete volumes and all their data", Args: labels.args,
		Long: `Delete volumes, their snapshots and all their data, after one confirmation. If any of
them cannot be deleted, none is.

The command refuses while a host has a volume open (see clade volume clients), unless
you add --force. That host then gets no responses, even from a new volume in the same
slot, until it has closed the device. A volume with clones can be deleted only together
with them, or after they have been flattened.

If the trash has a period (see clade volume trash), a deleted volume is kept there. --purge
deletes volumes that are in the trash, and no others. See also: clade volume protect.`,
		Example: "  clade volume delete vm1 vm2\n  clade volume delete --label env=test",
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		volumes, err := volumesToDelete(cmd, env.node, labels, args, opt.Purge)
		if err != nil {
			return err
		}
		s, err := env.node.Status(cmd.Context(), volumes[0].Address)
		if err != nil {
			return err
		}
		opt.DeleteSnapshots = membership.CapKeepsSnapshots.At(s.FeatureLevel) // the question names them
		plans, err := planDeletions(cmd.Context(), env.node, volumes, opt)
		if err != nil {
			return err
		}
		if f.dryRun {
			return env.out.dryRun(cmd, joinDryRuns(plans))
		}
		var losses []string
		for i, planned := range plans {
			v := &volumes[i]
			for _, warning := range planned.Warnings {
				warn(cmd, v.Name+": "+warning)
			}
			losses = append(losses, lossText(v))
		}
		if err := cli.Confirm(cmd, f.yes, "%s", strings.Join(losses, "\n")); err != nil {
			return err
		}
		// A clone is newer than its parent, and has to go first.
		slices.SortFunc(volumes, func(a, b report.VolumeStatus) int { return cmp.Compare(b.ID, a.ID) })
		c, err := env.node.client()
		if err != nil {
			return err
		}
		queue := deletions{waiting: volumes, remove: func(v *report.VolumeStatus) error {
			return errorOf(c.DeleteVolume(client.AcceptLoss(cmd.Context()), byID(v), opt))
		}}
		return forEach(cmd, env, volumes, func(v *report.VolumeStatus) (outcome, error) {
			if err := env.node.do(func(*client.Client) error { return queue.next() }); err != nil {
				return outcome{}, err
			}
			return deletionOutcome(cmd.Context(), c, v), nil
		})
	}
	labels.add(cmd)
	cmd.Flags().BoolVar(&opt.Force, "force", false, "delete it even if a host has it open")
	cmd.Flags().BoolVar(&opt.Purge, "purge", false, "permanently delete volumes that are in the trash")
	return f.add(cmd)
}

func volumesToDelete(cmd *cobra.Command, t *Target, labels labelSelector, args []string, purge bool) (
	[]report.VolumeStatus, error) {
	switch {
	case !purge:
		return labels.volumes(cmd, t, args)
	case len(args) == 0:
		return nil, cli.WrongUsage(cmd, "with --purge, name the volumes; see: clade volume trash")
	}
	return findInTrash(cmd.Context(), t, args)
}

// lossText is a volume's line in the question.
func lossText(v *report.VolumeStatus) string {
	subject := fmt.Sprintf("%s (%s, %s)", v.Address, v.Name, humanize.IBytes(v.SizeBytes))
	if v.Trash == nil && v.TrashSeconds > 0 {
		return fmt.Sprintf("Volume %s will be moved to the trash. After %s, all its data will be lost%s.",
			subject, service.TrashPeriodText(v.TrashSeconds), withSnapshots(v))
	}
	return fmt.Sprintf("All data of volume %s will be lost%s.", subject, withSnapshots(v))
}

// deletionOutcome mentions the trash only if the volume is found there.
func deletionOutcome(ctx context.Context, c *client.Client, v *report.VolumeStatus) outcome {
	keys := map[string]any{"volume": v.Address, "deleted": true}
	text := "volume " + named(v) + " is deleted"
	if v.Trash != nil || v.TrashSeconds == 0 {
		return outcome{keys, text}
	}
	if now, err := c.Volume(ctx, byID(v)); err == nil && now.Trash != nil {
		keys["trash"] = now.Trash
		text += fmt.Sprintf(", and stays in the trash until %s; to undo: %s", keptUntil(now.Trash),
			refusal.Command("volume", "undelete", now.Name))
	}
	return outcome{keys, text}
}

// planDeletions returns the dry run for each volume, or the refusal of the first that has one.
func planDeletions(ctx context.Context, t *Target, volumes []report.VolumeStatus, opt api.DeleteOptions) (
	[]*api.Result, error) {
	plans, errs := make([]*api.Result, len(volumes)), make([]error, len(volumes))
	return plans, t.do(func(c *client.Client) error {
		group, failed := errgroup.WithContext(ctx)
		group.SetLimit(simultaneousChanges)
		for i := 0; i < len(volumes) && failed.Err() == nil; i++ {
			group.Go(func() error {
				dry := opt
				dry.DryRun, dry.AfterClones = true, clonesAmong(&volumes[i], volumes)
				plans[i], errs[i] = c.DeleteVolume(ctx, byID(&volumes[i]), dry)
				return errs[i]
			})
		}
		_ = group.Wait()
		return cmp.Or(cmp.Or(errs...), ctx.Err())
	})
}

// deletions deletes several volumes simultaneously, and reports on them in their order. A volume
// with clones waits until all volumes before it are done.
type deletions struct {
	remove  func(*report.VolumeStatus) error
	waiting []report.VolumeStatus
	running []chan error
}

// next returns the result for the next volume.
func (d *deletions) next() error {
	for len(d.waiting) > 0 && len(d.running) < simultaneousChanges &&
		(len(d.running) == 0 || len(clonesInTheWay(&d.waiting[0])) == 0) {
		v, done := &d.waiting[0], make(chan error, 1)
		d.waiting, d.running = d.waiting[1:], append(d.running, done)
		go func() { done <- d.remove(v) }()
	}
	done := d.running[0]
	d.running = d.running[1:]
	return <-done
}

// clonesAmong reports whether a volume has clones, and all of them are among the volumes.
func clonesAmong(v *report.VolumeStatus, volumes []report.VolumeStatus) bool {
	clones := clonesInTheWay(v)
	return len(clones) > 0 && !slices.ContainsFunc(clones, func(clone string) bool {
		return !slices.ContainsFunc(volumes, func(x report.VolumeStatus) bool {
			outlastsParent := x.Trash == nil && x.TrashSeconds > 0 && v.TrashSeconds == 0
			return x.Name == clone && !outlastsParent
		})
	})
}

// clonesInTheWay returns the clones that have to be deleted before a volume.
func clonesInTheWay(v *report.VolumeStatus) []string {
	if v.Trash == nil && v.TrashSeconds > 0 {
		return v.Clones
	}
	return slices.Concat(v.Clones, v.TrashedClones)
}

// withSnapshots names the snapshots that are lost with a volume.
func withSnapshots(v *report.VolumeStatus) string {
	list := refusal.Command("snapshot", "list", v.Address)
	switch r := v.Space; {
	case r == nil || (r.Known && r.Snapshots == 0):
		return ""
	case !r.Known:
		return ", and all its snapshots"
	case r.Snapshots == 1:
		return ", and its snapshot (" + list + ")"
	default:
		return fmt.Sprintf(", and its %d snapshots (%s)", r.Snapshots, list)
	}
}
