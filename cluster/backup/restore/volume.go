package restore

import (
	"cmp"
	"context"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
)

// planVolume looks the new volume up by its name alone: "1" must not mean the volume in slot 1.
func (p *Plan) planVolume(ctx context.Context, m *Member) (err error) {
	if m.replacesOriginal() {
		m.snapshots = m.source.Settings.Snapshots
	}
	var got backup.Settings
	if v := p.existing[m.Name]; v != nil {
		got, err = backup.SettingsOf(v), p.adopt(ctx, m, v)
	} else {
		got, err = p.fit(ctx, m)
	}
	m.Layout = got.Layout
	m.kind = api.CapacityOptions{Layout: got.Layout, Class: got.Class, Domain: got.FailureDomain}
	if err == nil && !m.Skipped {
		m.compare(got)
	}
	return err
}

// adopt accepts an existing volume only if an earlier restore of the same backup has created it.
func (p *Plan) adopt(ctx context.Context, m *Member, v *report.VolumeStatus) error {
	exists := refusal.Refuse(refusal.Exists, "A restore never overwrites a volume. Choose another name, or delete it.",
		"volume %s exists", m.Name)
	if legacy := legacyMark(m.source); v.CopyOf == legacy.String() {
		m.mark = legacy
	}
	if v.CopyOf != m.mark.String() {
		return exists
	}
	has, err := p.cluster.snapshots(ctx, uint64(v.ID))
	if err != nil {
		return err
	}
	m.Skipped = has.Receiving == nil
	if m.Skipped && p.Exclusive {
		return exists
	}
	if !m.Skipped {
		m.ResumeAt = has.Receiving.AtBytes
	}
	if has.Schedule != nil && *has.Schedule != (wire.Schedule{}) {
		m.snapshots = api.Schedule{} // the volume keeps its own
	}
	m.id, m.Address = uint64(v.ID), v.Address
	m.Access, m.Hosts = v.Access, v.Attached
	m.allocatedBytes = v.AllocatedBytes
	return nil
}

// fit specifies a new volume with those of the original's settings that this cluster can provide,
// and returns these. Only a rejection drops a setting: after any other failure, nothing is known.
func (p *Plan) fit(ctx context.Context, m *Member) (got backup.Settings, _ error) {
	old := m.source.Settings
	m.spec = api.VolumeSpec{Name: m.Name, SizeBytes: m.SizeBytes, Thin: true, Labels: m.source.Labels,
		Receives: m.mark.String(), Strict: old.Strict || p.history.volumes[m.source.Serial].Strict,
		Layout: p.Chosen.Layout, Class: p.Chosen.Class,
		Access: p.access(m), Hosts: p.Chosen.Hosts, NVMe: p.Chosen.NVMe}
	try := func(changes ...func(*api.VolumeSpec)) error {
		spec := m.spec
		for _, change := range changes {
			change(&spec)
		}
		dryRun := spec
		dryRun.DryRun, dryRun.Exclusive = true, true
		v, err := p.cluster.CreateVolume(ctx, dryRun)
		if err == nil {
			m.spec = spec
			m.Access, m.Hosts = v.Access, v.Hosts
			got = backup.Settings{Layout: v.Layout, FailureDomain: v.FailureDomain, Class: spec.Class,
				UnitBytes: spec.UnitBytes, MACs: spec.MACs}
		}
		return err
	}
	wishes := []func(*api.VolumeSpec){
		func(s *api.VolumeSpec) { s.Layout, s.FailureDomain = cmp.Or(s.Layout, old.Layout), old.FailureDomain },
		func(s *api.VolumeSpec) { s.Class = cmp.Or(s.Class, old.Class) },
		func(s *api.VolumeSpec) { s.UnitBytes = old.UnitBytes },
		func(s *api.VolumeSpec) { s.MACs = old.MACs },
	}
	err := try(wishes...)
	if err == nil {
		return got, nil
	}
	for _, wish := range wishes {
		if !client.Temporary(err) {
			err = try(wish)
		}
	}
	if err != nil && !client.Temporary(err) {
		err = try()
	}
	return got, err
}

// compare lists how a volume differs from the original, except for its address and its access.
func (m *Member) compare(got backup.Settings) {
	old := m.source.Settings
	if old.Layout != "" && (got.Layout != old.Layout || got.FailureDomain != old.FailureDomain) {
		m.differs("its layout is %s across %ss, instead of %s across %ss",
			got.Layout, got.FailureDomain, old.Layout, old.FailureDomain)
	}
	if old.Class != "" && got.Class != old.Class {
		m.differs("its disk class is %s, instead of %s", cmp.Or(got.Class, "the default"), old.Class)
	}
	if old.UnitBytes != 0 && got.UnitBytes != old.UnitBytes {
		m.differs("it has the default stripe unit, instead of %s", humanize.IBytes(old.UnitBytes))
	}
	if old.MACs != 0 && got.MACs != old.MACs {
		m.differs("it has the default number of MAC addresses, instead of %d", old.MACs)
	}
	if old.Thick {
		m.differs("it is thin, whereas the original was thick")
	}
	if old.CloneOf != "" {
		m.differs("it is a full copy, whereas the original was a clone of %s", old.CloneOf)
	}
	if !m.replacesOriginal() { // nobody expects the following of a copy
		return
	}
	if old.Replicated {
		m.differs("it is not replicated")
	}
	if m.source.Group != "" && m.Group == "" {
		m.differs("it is not in group %s", m.source.Group)
	}
	if old.Address == "" {
		m.differs("an older release took its backup, without its shelf, schedules, hosts and --strict")
	}
}
