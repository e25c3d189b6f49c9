package service

import (
	"context"
	"fmt"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Migrate moves a volume to another class, to other disks or to another layout.
func (s *Service) Migrate(ctx context.Context, name string, spec api.MigrationSpec, opt api.ActionOptions) (
	*api.Result, error) {
	if spec.Layout == "" && len(spec.Disks) == 0 && spec.Class == "" {
		return nil, invalid("give a layout, disks or a class")
	}
	st, v, err := lookUp(ctx, s.cluster.latest, findVolume, name)
	if err != nil {
		return nil, err
	}
	if err := CheckVolumeClass(&st.Cluster, spec.Class); err != nil {
		return nil, err
	}
	c, result := &membership.VolumeMove{Vol: v.ID, Class: membership.DiskClass(spec.Class)}, newResult(opt.DryRun)
	if c.Class != "" {
		result.Effects = append(result.Effects, fmt.Sprintf("Volume %s gets the class %s.", v.Name, c.Class))
	}
	if c.Disks, err = st.diskSet(spec.Disks); err != nil {
		return nil, err
	}
	if len(c.Disks) > 0 {
		result.Effects = append(result.Effects, fmt.Sprintf("Volume %s is pinned to %s.", v.Name, c.Disks.Text()))
	}
	if spec.Layout != "" {
		var warning string
		if c.Layout, warning, err = LayoutChange(&st.Cluster, v, spec.Layout); err != nil {
			return nil, err
		}
		result.Effects = append(result.Effects, fmt.Sprintf("Volume %s gets the layout %s.", v.Name, spec.Layout))
		if warning != "" {
			result.Warnings = append(result.Warnings, sentence(warning))
		}
	}
	if c.Layout.K == 0 && len(c.Disks) == 0 && c.Class == "" {
		return newResult(opt.DryRun, fmt.Sprintf("Volume %s has the layout %s already.", v.Name, v.Layout)), nil
	}
	err = s.planMigration(ctx, c, result, func(m *report.Move) bool { return m.Volume == v.Address })
	if err != nil || opt.DryRun {
		return result, err
	}
	return s.begin(ctx, c, result, api.KindMigrate, uint64(v.ID))
}

// LayoutChange returns the layout to propose for a volume, and a warning if the volume then
// tolerates fewer failures. The layout is zero if the volume has it, and is getting no other.
func LayoutChange(s *report.Status, v *report.VolumeStatus, layout string) (
	_ raid.Layout, warning string, _ error) {
	want, err := parseLayout(layout)
	has, _ := parseLayout(v.Layout) // a node has written it
	switch {
	case err != nil || (want == has && v.NextLayout == ""):
		return raid.Layout{}, "", err
	case want != has && v.Scrub.Lost > 0: // it would wait for those rows forever, and delay evacuations
		return raid.Layout{}, "", invalid("layout %s needs every block of volume %s, and some are lost; "+
			"clade status says what to do", layout, v.Name)
	case want.M == 0 && has.M > 0:
		warning = "the volume then has no redundancy: if a disk fails, it loses data"
	case want.M < has.M:
		warning = fmt.Sprintf("the volume then tolerates fewer disk failures: %d instead of %d", want.M, has.M)
	case v.Domain == membership.DomainRack && want.Width() > racksWithDisks(s):
		warning = "the layout has more shards than there are racks, so the volume's failure domain becomes the machine"
	}
	return want, warning, nil
}

// parseLayout reads the numbers of data and parity shards, such as 2+1.
func parseLayout(text string) (raid.Layout, error) {
	l, ok := raid.ParseLayout(text)
	if !ok || l.K < 1 || l.Width() > raid.ShardsMax {
		return l, invalid("layout %.40q: write data+parity, as in 2+2, with %d shards in all at most", text,
			raid.ShardsMax)
	}
	return l, nil
}

// CancelMigration cancels a volume's migration or, if there is none, unpins the volume.
func (s *Service) CancelMigration(ctx context.Context, name string) error {
	_, v, err := lookUp(ctx, s.cluster.about(name).latest, findVolume, name)
	if err == nil {
		_, err = s.cluster.propose(ctx, &membership.VolumeMove{Vol: v.ID, Undo: true})
	}
	return err
}

// UpdateMigrations changes the settings of all migrations.
func (s *Service) UpdateMigrations(ctx context.Context, change api.MigrationsUpdate, opt api.ActionOptions) (
	result *api.Result, err error) {
	result = newResult(opt.DryRun, "The settings of migrations change.")
	c := &membership.SetMoving{Stopped: change.Paused, Fast: change.Fast, Rebalance: change.Rebalance}
	if opt.DryRun {
		rebalances := func(m *report.Move) bool { return m.Reason == report.MoveSpread }
		return result, s.planMigration(ctx, c, result, rebalances)
	}
	if priority := raid.RebuildPriority(change.Priority); priority != "" {
		err = s.cluster.apply(ctx, &membership.SetRebuildPriority{Priority: priority}, result)
	}
	if err == nil && *c != (membership.SetMoving{}) {
		err = s.cluster.apply(ctx, c, result)
	}
	return result, err
}

// Widen serves a volume from more MAC addresses.
func (s *Service) Widen(ctx context.Context, name string, spec api.WidenSpec) (*api.Result, error) {
	_, v, err := lookUp(ctx, s.cluster.about(name).latest, findVolume, name)
	if err != nil {
		return nil, err
	}
	return s.cluster.perform(ctx, &membership.Widen{Vol: v.ID, MACs: spec.MACs}, api.ActionOptions{},
		"Volume "+v.Name+" is served from the requested number of MACs.")
}

func scrubOf(v *report.VolumeStatus) *api.Scrub {
	x := &v.Scrub
	out := &api.Scrub{Running: x.Left > 0, Passes: x.Asked, CorruptBlocks: x.Bad + x.Odd, UnrepairedBlocks: x.Kept,
		LostRows: x.Lost, SkippedRegions: x.Skipped}
	if out.Running {
		out.Percent = int(100 * (x.Total - x.Left) / x.Total)
	}
	return out
}

// Scrub returns the progress and the findings of a volume's scrubs.
func (s Monitoring) Scrub(ctx context.Context, name string) (*api.Scrub, error) {
	_, v, err := lookUp(ctx, s.cluster.about(name).status, findVolume, name)
	if err != nil {
		return nil, err
	}
	return scrubOf(v), nil
}

// scrubRequests limits how often StartScrub asks the owners of a volume that keeps failing over.
const scrubRequests = 3

// StartScrub starts a pass over a volume, and returns when this node shows it as running or done.
// After a failover it repeats the request, which only the previous owner has received.
func (s Monitoring) StartScrub(ctx context.Context, name string) (*api.Scrub, error) {
	for request := 1; ; request++ {
		_, before, err := lookUp(ctx, s.cluster.about(name).latest, findVolume, name)
		if err == nil {
			_, err = s.cluster.execute(ctx, wire.AdminRequest{Kind: "scrub", Vol: before.ID})
		}
		if err != nil {
			return nil, err
		}
		begun := func(v *report.VolumeStatus) bool { return v.Scrub.Left > 0 || v.Scrub.Asked > before.Scrub.Asked }
		_, v, err := s.cluster.awaitVolume(ctx, before.ID, visibleWait, func(v *report.VolumeStatus) bool {
			return begun(v) || v.Epoch != before.Epoch
		})
		switch {
		case err != nil:
			return nil, err
		case begun(v):
			return scrubOf(v), nil
		case v.Epoch == before.Epoch || request == scrubRequests:
			return nil, fail(api.CodeNoAnswer, "repeat the request", "the scrub of volume %s has not begun", v.Name)
		}
		name = api.VolumeByID(uint64(v.ID))
	}
}
