package restore

import (
	"context"
	"maps"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/refusal"
)

// space checks that the volumes of a restore fit together, before any is created. Each
// volume's owner checks again when its turn comes.
type space struct {
	offers map[api.CapacityOptions]*api.VolumeOffer
	// reserved is a fraction of each disk class's free space, whose size depends on the layout.
	reserved map[string]float64
}

// reserve counts all unfinished volumes of a job, or none.
func (s *space) reserve(ctx context.Context, c Cluster, members []*Member) error {
	reserved := map[string]float64{}
	maps.Copy(reserved, s.reserved)
	for _, m := range members {
		class := m.kind.Class
		need := m.DataBytes - min(m.allocatedBytes, m.DataBytes)
		if m.Skipped || need == 0 {
			continue
		}
		offer, err := s.offer(ctx, c, m.kind)
		if err != nil {
			return err
		}
		if offer == nil || offer.Refusal != "" { // the free space is unknown
			continue
		}
		if free := uint64(float64(offer.FreeBytes) * max(1-reserved[class], 0)); need > free {
			return refusal.Refuse(refusal.NoRoom, "Free some space, add disks, or choose another --layout or --class.",
				"not enough space for %s: it has %s of data to restore, and %s is left for layout %s",
				m.Name, humanize.IBytes(need), humanize.IBytes(free), m.Layout)
		}
		reserved[class] += float64(need) / float64(offer.FreeBytes)
	}
	s.reserved = reserved
	return nil
}

// offer asks only once for each kind of volume, because the node examines all volumes to answer.
func (s *space) offer(ctx context.Context, c Cluster, kind api.CapacityOptions) (*api.VolumeOffer, error) {
	if s.offers == nil {
		s.offers = map[api.CapacityOptions]*api.VolumeOffer{}
	}
	if s.offers[kind] == nil {
		capacity, err := c.CapacityFor(ctx, kind)
		if err != nil {
			return nil, err
		}
		s.offers[kind] = capacity.NewVolume
	}
	return s.offers[kind], nil
}
