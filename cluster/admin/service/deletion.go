package service

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// DeleteVolume deletes a volume with its snapshots, or moves it to the trash.
func (s *Service) DeleteVolume(ctx context.Context, name string, opt api.DeleteOptions) (*api.Result, error) {
	read, find := s.cluster.about(name).latest, findVolume
	if opt.Purge {
		read, find = s.cluster.latest, findInTrash
	}
	st, v, err := lookUp(ctx, read, find, name)
	if err != nil {
		return nil, err
	}
	c, err := s.checkDeletion(ctx, v, opt)
	if err != nil {
		return nil, err
	}
	result := s.describeDeletion(ctx, v, c.Mode, opt.DryRun)
	if err := s.checkLeavesGroups(ctx, v, result); err != nil {
		return nil, err
	}
	if err := s.checkGroupRetention(ctx, st, v, opt, result); err != nil {
		return nil, err
	}
	if !opt.DeleteSnapshots && !opt.Purge && membership.CapKeepsSnapshots.At(st.Cluster.FeatureLevel) {
		if err := s.checkNoManualSnapshots(ctx, v); err != nil {
			return nil, err
		}
	}
	err = s.cluster.checkClosed(ctx, v, opt.Force || opt.Purge, result, "volume", "delete", v.Address)
	if err != nil {
		return result, err
	}
	q := wire.AdminRequest{Kind: "delete", Vol: v.ID, DeleteMode: c.Mode, AfterClones: opt.AfterClones}
	if _, err = s.cluster.act(ctx, q, result); err != nil || opt.DryRun {
		return result, err
	}
	// The leader has deleted the volume, but this node may still list it.
	deleted := func(st *Status) bool {
		now := st.volumeByID(v.ID)
		return now == nil || (now.Trash != nil && !opt.Purge)
	}
	// In the trash it needs an owner again. Until then, a status would report the cluster as down.
	st, _, err = s.cluster.about(api.VolumeByID(uint64(v.ID))).await(ctx, visibleWait, func(st *Status) bool {
		now := st.volumeByID(v.ID)
		return deleted(st) && (now == nil || now.Served() || !v.Served())
	})
	if err == nil && !deleted(st) {
		return nil, fail(api.CodeNoAnswer, "ask another node", "volume %s is deleted, but this node lists it", v.Name)
	}
	return result, err
}

// checkGroupRetention covers the other members of a group that the volume's label selects.
func (s *Service) checkGroupRetention(ctx context.Context, st *Status, v *report.VolumeStatus, opt api.DeleteOptions,
	result *api.Result) error {
	g := first(st.Cluster.Groups, func(g *api.Group) bool { return g.Name == v.Group })
	if g == nil {
		return nil
	}
	if opt.DeleteSnapshots {
		ctx = WithConfirmation(ctx, true)
	}
	others := *st
	others.Cluster.Volumes = slices.DeleteFunc(slices.Clone(st.Cluster.Volumes),
		func(x report.VolumeStatus) bool { return x.ID == v.ID })
	leaves := &membership.GroupRemove{Group: membership.GroupID(g.ID), Volumes: []raid.VolumeID{v.ID}}
	return s.checkRetention(ctx, &others, leaves, result)
}

// discard deletes a volume that a failed request has just created, and any snapshot copied to it.
func (s *Service) discard(ctx context.Context, v *report.VolumeStatus) (*api.Result, error) {
	opt := DiscardOptions(v)
	opt.DeleteSnapshots = true
	return s.DeleteVolume(ctx, v.Address, opt)
}

// IsManual reports whether a snapshot was taken by a person or a program, and stays until they
// delete it.
func IsManual(x *wire.Snapshot) bool {
	return !x.Scheduled && !x.Temporary && !x.Received && x.Set == "" && !slices.Contains(x.PinnedBy, "backup")
}

func (s *Service) checkNoManualSnapshots(ctx context.Context, v *report.VolumeStatus) error {
	if v.Space == nil { // it has never had a snapshot
		return nil
	}
	next := "to delete them too, add delete_snapshots=true, or run: " + refusal.Command("volume", "delete", v.Address)
	has, err := s.node.Snapshots(ctx, v.ID)
	if err != nil {
		return fail(api.CodeConflict, next, "volume %s may have snapshots, which cannot be listed: %v", v.Name, err)
	}
	if x := first(has.Snapshots, IsManual); x != nil {
		return fail(api.CodeInUse, next, "volume %s has manual snapshots, such as %s", v.Name, x.Name)
	}
	return nil
}

// checkDeletion returns the command for a request, or the refusal that no option overrides.
func (s *Service) checkDeletion(ctx context.Context, v *report.VolumeStatus, opt api.DeleteOptions) (
	*membership.Delete, error) {
	c := &membership.Delete{Vol: v.ID}
	switch {
	case opt.ID != 0 && opt.ID != uint64(v.ID):
		return nil, fail(api.CodeNotFound, "", "volume %s has id %d, not %d", v.Name, v.ID, opt.ID)
	case opt.AfterClones && !opt.DryRun:
		return nil, invalid("after_clones is an option of a dry run")
	case opt.Purge && opt.SkipTrash:
		return nil, invalid("purge and skip_trash exclude each other")
	case opt.Purge:
		c.Mode = membership.DeletePurge
	case opt.SkipTrash && v.TrashSeconds > 0: // otherwise the feature level may lack the mode
		c.Mode = membership.DeleteSkipTrash
	}
	if v.Protected || v.Trash != nil {
		state, err := s.node.State(ctx)
		if err != nil {
			return nil, err
		}
		if err := cmp.Or(c.CheckMode(state), c.CheckProtection(state)); err != nil {
			return nil, fail(cmp.Or(string(refusal.CodeOf(err)), api.CodeConflict), "", "%v", err)
		}
	}
	if opt.AfterClones {
		return c, nil
	}
	return c, CheckNoClones("volume "+v.Name, v.Clones)
}

// describeSnapshots says what becomes of the snapshots of a volume or group. It names the manual
// ones, which the map has by id. The others come and go without a new confirmation.
func describeSnapshots(ctx context.Context, noun string, count int, fate string, manual map[string]string) string {
	text, claims := fmt.Sprintf("Its %s (%d) %s", noun, max(count, len(manual)), fate), []string{fate}
	if len(manual) > 0 {
		text += ", including " + membership.ShortList(slices.Sorted(maps.Values(manual)))
	}
	for id := range manual {
		claims = append(claims, fate+id)
	}
	return itemized(ctx, text+".", claims)
}

// manualSnapshots returns the names of a volume's manual snapshots by id, if they can be listed.
func (s *Service) manualSnapshots(ctx context.Context, v *report.VolumeStatus) map[string]string {
	manual := map[string]string{}
	if !v.Served() {
		return manual
	}
	if has, err := s.node.Snapshots(ctx, v.ID); err == nil {
		for i := range has.Snapshots {
			if x := &has.Snapshots[i]; IsManual(x) {
				manual[x.ID] = x.Name
			}
		}
	}
	return manual
}

func (s *Service) describeDeletion(ctx context.Context, v *report.VolumeStatus, mode membership.DeleteMode,
	dryRun bool) *api.Result {
	subject := fmt.Sprintf("Volume %s (%s, %s)", v.Name, v.Address, humanize.IBytes(v.SizeBytes))
	effect, snapshots := subject+" and all its data will be permanently deleted.", "are deleted too"
	if mode == membership.DeleteNormally && v.TrashSeconds > 0 {
		effect = fmt.Sprintf("%s will be moved to the trash, and permanently deleted after %s.",
			subject, TrashPeriodText(v.TrashSeconds))
		snapshots = "stay with it"
	}
	result := newResult(dryRun, effect)
	if dryRun && v.Space != nil {
		if manual := s.manualSnapshots(ctx, v); v.Space.Snapshots+len(manual) > 0 {
			result.Effects = append(result.Effects,
				describeSnapshots(ctx, "snapshots", v.Space.Snapshots, snapshots, manual))
		}
	}
	if warning := DeletionWarning(v); warning != "" {
		result.Warnings = append(result.Warnings, warning)
	}
	if len(v.Attached) > 0 {
		result.Warnings = append(result.Warnings, "It is attached to "+strings.Join(v.Attached, ", ")+".")
	}
	return result
}
