package plan

import (
	"cmp"
	"fmt"

	"clade/membership"
	"clade/membership/placement"
	"clade/raid"
)

// DiskHealth is what heartbeats say about the disks, which the state does not record. A disk in
// neither set is on a node that does not answer, and is expected to return with that node.
type DiskHealth struct {
	Working raid.DiskSet
	Missing raid.DiskSet // its node is up, but cannot open it
}

// Offer describes the volume that a request would create now.
type Offer struct {
	Create membership.Create        // the request, with the defaults that the proposer must fill in
	Domain membership.FailureDomain // the one in effect, which Create may leave to Apply
	// FreeBytes is the space that volumes like this one can still allocate.
	FreeBytes uint64
	// LargestBytes is the size up to which one thick volume is certain to fit. It can be a little
	// less than FreeBytes, because all extents of a volume have the same size.
	LargestBytes uint64
}

// smallExtentsMax bounds the metadata of a volume that gets smaller extents in order to fit.
const smallExtentsMax = 4096

// NewVolume decides the layout, the failure domain and the extent size of a new volume, and how
// large it can be. A layout without data shards asks for the default. A volume that does not fit is
// not an error here: Apply rejects it, and names the disk that limits it.
func NewVolume(s *membership.State, health DiskHealth, wanted membership.Create) (Offer, error) {
	if wanted.Layout.K > 0 {
		offer, _ := offerFor(s, wanted)
		return offer, nil
	}
	if count := membership.AwaitedNodes(s); count > 0 {
		return Offer{}, &NoLayoutError{What: fmt.Sprintf("the cluster still waits for %d of its machines", count),
			Next: "start all machines that --peers lists, or choose the layout with --layout"}
	}
	choice := layoutChoice{state: s, health: health, racks: true}
	preferred, err := choice.complete(wanted)
	if err != nil {
		return Offer{}, err
	}
	offer, fits := offerFor(s, preferred)
	if fits || wanted.Class.Named || wanted.Domain == membership.DomainRack {
		return offer, nil
	}
	// A layout that survives a rack may take more space, and naming racks must not make a creation
	// fail that would have succeeded.
	choice.racks = false
	if usual, err := choice.complete(wanted); err == nil && usual.Layout != preferred.Layout {
		if other, fits := offerFor(s, usual); fits {
			return other, nil
		}
	}
	return offer, nil
}

// offerFor measures the space for a volume whose layout is known, and reports whether it fits.
func offerFor(s *membership.State, c membership.Create) (offer Offer, fits bool) {
	disks, domain := c.Candidates(s)
	offer = Offer{Create: c, Domain: domain, FreeBytes: disks.UsableMiB(c.Layout, domain) << 20}
	fits = c.Thin || c.Fits(s)
	k := uint64(c.Layout.K)
	// Each disk wastes less than one shard, so smaller extents fill the disks more completely.
	for shardMiB := membership.MaxExtentMiB / k; shardMiB > 0; shardMiB /= 2 {
		extents := min(placement.Capacity(disks, domain.Kind(), c.Layout.Width(), shardMiB), smallExtentsMax)
		bytes := extents * shardMiB * k << 20
		offer.LargestBytes = max(offer.LargestBytes, bytes)
		if !fits && c.ExtentMiB == 0 && c.SizeBytes <= bytes {
			offer.Create.ExtentMiB = uint32(shardMiB * k)
			fits = true
		}
	}
	// Where every extent uses every disk, extents of any size fill them.
	if len(disks) == c.Layout.Width() {
		offer.LargestBytes = offer.FreeBytes
	}
	return offer, fits
}

// complete fills in the default layout. A class that is only preferred decides the layout only if
// the volume keeps redundancy over machines with it.
func (x layoutChoice) complete(c membership.Create) (membership.Create, error) {
	layout, domain, err := x.on(c.Disks, c.Domain)
	class := cmp.Or(c.Class.Name, x.state.Defaults.Class)
	disks := membership.Classes(x.state.Disks).Disks(class)
	if class.Specific() && len(c.Disks) == 0 && len(disks) > 0 {
		classLayout, classDomain, classErr := x.on(disks, c.Domain)
		redundant := classErr == nil && classLayout.M > 0 && classDomain == ""
		if c.Class.Named || redundant {
			layout, domain, err = classLayout, classDomain, classErr
		}
	}
	c.Layout.K, c.Layout.M = layout.K, layout.M
	c.Domain = cmp.Or(c.Domain, domain)
	return c, err
}
