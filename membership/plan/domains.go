package plan

import (
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

// separate schedules migrations for the shards of a volume that share a failure domain. Either of
// two such shards may migrate.
func (p *scheduler) separate(v *membership.Volume) {
	if !v.Separating || p.whyImmobile(v).exists() {
		return
	}
	for no := 0; no < len(v.Data.Extents) && !p.enough() && p.steps < searchMax; no++ {
		k := extentKey{v, no}
		disks := p.at(k)
		for _, from := range slices.Backward(disks) {
			if !p.sharesDomain(k, from) {
				continue
			}
			if to := p.best(k, from, 0); to != nil && p.mayMigrate(v, from, to) {
				p.move(k, from, to.ID, membership.MoveSeparate)
			} else {
				p.steps += len(p.list)
			}
		}
	}
}

func (x *diskState) shares(d membership.FailureDomain, o *diskState) bool {
	return d.Kind().Same(&x.Disk, &o.Disk)
}

// sharesDomain reports whether another shard of an extent is in the failure domain of the shard on
// disk on.
func (p *scheduler) sharesDomain(k extentKey, on raid.DiskID) bool {
	x := p.disk(on)
	return x != nil && slices.ContainsFunc(p.at(k), func(d raid.DiskID) bool {
		o := p.disk(d)
		return d != on && o != nil && x.shares(k.vol.Domain, o)
	})
}

// planSeparated clears Volume.Separating for volumes whose shards are all in different failure
// domains.
func (p *Planner) planSeparated(s *membership.State, nowNs int64) (out []Decision) {
	if nowNs-p.separatedNs < movesEveryNs {
		return nil
	}
	p.separatedNs = nowNs
	for _, v := range s.Volumes {
		if v.Separating && len(v.Destinations()) == 0 && v.Concentration(s, v.Domain).Shards == 1 {
			out = append(out, Decision{Propose: &membership.SetDomain{Vol: v.ID(), Domain: v.Domain, Was: v.Domain},
				Why: fmt.Sprintf("all shards of volume %s are now on different %ss", v.Name, v.Domain)})
		}
	}
	return out
}
