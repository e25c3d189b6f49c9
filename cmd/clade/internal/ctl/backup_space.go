package ctl

import (
	"context"
	"maps"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
)

// restoreSpace checks that the volumes of a restore fit together, before any is created. Each
// volume's owner checks again when its turn comes.
type restoreSpace struct {
	offers map[api.CapacityOptions]*api.VolumeOffer
	// reserved is a fraction of each disk class's free space, whose size depends on the layout.
	reserved map[string]float64
}

// reserve counts all new volumes of a job, or none.
func (s *restoreSpace) reserve(ctx context.Context, t *Target, members []*restoreMember) error {
	reserved := map[string]float64{}
	maps.Copy(reserved, s.reserved)
	for _, m := range members {
		v := m.planned
		class := m.spec.Class
		if v == nil || m.DataBytes == 0 {
			continue
		}
		offer, err := s.offer(ctx, t, api.CapacityOptions{Layout: v.Layout, Class: class, Domain: v.FailureDomain})
		if err != nil {
			return err
		}
		if offer == nil || offer.Refusal != "" { // the free space is unknown
			continue
		}
		if free := uint64(float64(offer.FreeBytes) * max(1-reserved[class], 0)); m.DataBytes > free {
			return refusal.Refuse(refusal.NoRoom, "Free some space, add disks, or choose another --layout or --class.",
				"not enough space for %s: it has %s of data, and %s is left for layout %s",
				m.Name, humanize.IBytes(m.DataBytes), humanize.IBytes(free), v.Layout)
		}
		reserved[class] += float64(m.DataBytes) / float64(offer.FreeBytes)
	}
	s.reserved = reserved
	return nil
}

// offer asks only once for each kind of volume, because the node examines all volumes to answer.
func (s *restoreSpace) offer(ctx context.Context, t *Target, kind api.CapacityOptions) (*api.VolumeOffer, error) {
	if s.offers == nil {
		s.offers = map[api.CapacityOptions]*api.VolumeOffer{}
	}
	if s.offers[kind] == nil {
		capacity, err := ask(t, func(c *client.Client) (*api.Capacity, error) { return c.CapacityFor(ctx, kind) })
		if err != nil {
			return nil, err
		}
		s.offers[kind] = capacity.NewVolume
	}
	return s.offers[kind], nil
}
