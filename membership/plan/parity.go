package plan

import (
	"cmp"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// parity schedules added parity: the volume's shards leave the reserved disks, which then get the
// new shards.
func (p *scheduler) parity(v *membership.Volume) {
	if v.MissingParity() == 0 || (v.Planned != nil && v.Planned.Parity > 0) {
		return
	}
	blocked := len(p.plan.Blocked)
	if p.leave(v, v.Choice.For, membership.MoveParity); len(p.plan.Blocked) > blocked || p.enough() {
		return
	}
	at := func(no int) []raid.DiskID { return p.at(extentKey{v, no}) }
	candidates := spaceOf(p.list).Only(v.Choice.Within(p.s, v.Choice.For, membership.Fallback))
	why := p.whyImmobile(v)
	dests := v.PlaceParity(p.s, spaceOf(p.disks), candidates, at)
	if why.exists() || dests == nil {
		unavailable := Obstacle{Cause: fmt.Sprintf("%s needs %s for more parity, which cannot receive shards now",
			p.name(v), v.Choice.For.Text()), Remedy: "bring back what is missing, or repeat the command"}
		p.plan.Blocked = append(p.plan.Blocked, Blocked{Vol: v.ID(), MiB: columnMiB(v) * uint64(v.MissingParity()),
			Reason: membership.MoveParity, NoSpace: !why.exists(),
			Why: cmp.Or(why, unavailable)})
		return
	}
	for added := range slices.Chunk(dests, v.MissingParity()) {
		p.noteWeakened(v, append(raid.DestDisks(added), at(int(added[0].Extent))...), v.Choice.Parity)
	}
	for _, t := range dests {
		mib := p.mib(extentKey{v, int(t.Extent)})
		p.take(t.Disk, mib)
		p.plan.Moves = append(p.plan.Moves,
			Step{membership.ShardMove{Extent: t.Extent, To: t.Disk}, v.ID(), uint64(mib), membership.MoveParity})
	}
}

// columnMiB returns the space that one shard of each extent takes.
func columnMiB(v *membership.Volume) (mib uint64) {
	for i := range v.Data.Extents {
		mib += uint64(v.Data.Extents[i].Regions)
	}
	return mib
}

// reserveParityDisks fills in the disks for added parity and the amount to copy, unless the command
// names the disks.
func reserveParityDisks(c *membership.VolumeMove, s *membership.State) (err error) {
	v := s.Volume(c.Vol)
	if v == nil || c.Parity <= v.Data.Layout.M || len(c.For) > 0 || c.Check(s, v) != nil {
		return nil
	}
	choice := v.Choice
	open := s.Eligible(membership.BlocksMigration)
	if c.Class != "" {
		choice = membership.Choice{Class: membership.NamedClass(string(c.Class))}
	}
	if len(c.Disks) > 0 {
		choice.Disks = raid.NewDiskSet(c.Disks...)
		open = open.And(choice.Disks)
	}
	for _, disks := range choice.Tiers(s, open) {
		blocked := reserveParityAmong(c, s, disks)
		if blocked == nil {
			return nil
		}
		if blocked.NoSpace {
			blocked.Why = inClass(&choice, blocked.Why)
		}
		err = blockedError{blocked}
	}
	return err
}

// reserveParityAmong is reserveParityDisks for some candidates. It first tries disks that hold
// nothing of the volume, then whole failure domains, starting with the one that holds the least.
func reserveParityAmong(c *membership.VolumeMove, s *membership.State, candidates raid.DiskSet) *Blocked {
	v := s.Volume(c.Vol)
	domains, unused := parityDomains(c, s, v, candidates)
	tries, l := []raid.DiskSet{unused}, v.Data.Layout
	if v.Choice.Parity == c.Parity && len(c.Disks) == 0 { // the command is repeated
		tries, c.MiB = slices.Insert(tries, 0, v.Choice.For), v.Choice.ParityMiB
	}
	for i := range max(len(domains)-l.Width(), 0) {
		tries = append(tries, raid.NewDiskSet(slices.Concat(domains[:i+1]...)...))
	}
	var why Obstacle
	for _, c.For = range tries {
		after, r := s.DryRun(c)
		if r.Err != nil {
			continue
		}
		plan := Migrations(after, Options{Lost: CurrentOptions(s).Lost})
		used := raid.DiskSet(nil)
		if i := slices.IndexFunc(plan.Blocked, func(x Blocked) bool { return x.Vol == c.Vol }); i >= 0 {
			if !plan.Blocked[i].NoSpace {
				why = plan.Blocked[i].Why
			}
			continue
		}
		mib := uint64(0)
		for _, m := range plan.Moves {
			if m.Vol == c.Vol && m.Why == membership.MoveParity {
				mib += m.MiB
				used = used.With(cmp.Or(m.From, m.To))
			}
		}
		c.MiB = max(c.MiB, mib)
		if len(used) > 0 { // otherwise the migration is already planned
			c.For = used
		}
		return nil
	}
	c.For = nil
	name := fmt.Sprintf("%s as %d+%d", s.Address(v.Slot), l.K, c.Parity)
	unit := v.Domain.Noun(s)
	switch {
	case why.exists():
		return &Blocked{Why: why}
	case len(domains) < l.K+c.Parity && len(c.Disks) > 0:
		why = tooFewChosenDisks(name, fmt.Sprintf("disks on %d %ss", l.K+c.Parity, unit), len(domains))
	case len(domains) < l.K+c.Parity:
		why = lacksDomain(v, unit, "%s needs disks on %d %ss, but only %d are available",
			name, l.K+c.Parity, unit, len(domains))
	default:
		why = lacksSpace("%s needs %d MiB more, on disks that hold none of its shards, "+
			"and there is not enough space", name,
			columnMiB(v)*uint64(c.Parity-l.M))
	}
	return &Blocked{Why: why, NoSpace: true}
}

// parityDomains groups the candidates by failure domain, the domains with the least of the volume
// first. unused lists those disks that hold nothing of the volume.
func parityDomains(c *membership.VolumeMove, s *membership.State, v *membership.Volume,
	candidates raid.DiskSet) (domains []raid.DiskSet, unused raid.DiskSet) {
	domain := c.DomainAfter(s, v)
	for _, id := range candidates {
		d := s.Disk(id)
		if !v.Uses(d.ID) {
			unused = append(unused, d.ID)
		}
		k := slices.IndexFunc(domains, func(x raid.DiskSet) bool {
			return domain.Joins(s, s.Disk(x[0]).Node, d.Node)
		})
		if k < 0 {
			k, domains = len(domains), append(domains, nil)
		}
		domains[k] = append(domains[k], d.ID)
	}
	has := func(x raid.DiskSet) (mib uint64) {
		for _, d := range x {
			mib += v.UsedMiB(d)
		}
		return mib
	}
	slices.SortStableFunc(domains, func(a, b raid.DiskSet) int { return cmp.Compare(has(a), has(b)) })
	return domains, unused
}
