package report

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// Capacity is the space of the whole cluster. The figures add up:
//
//	raw    = usable + parity + unusable
//	usable = allocated + free
//
// Allocated, written and provisioned space are the sums over all volumes.
type Capacity struct {
	RawBytes    uint64 `json:"raw_bytes"`    // of all disks
	UsableBytes uint64 `json:"usable_bytes"` // what volumes can hold, without parity
	ParityBytes uint64 `json:"parity_bytes"` // for allocated and free space, and copies made by migrations
	// UnusableBytes is raw space that no volume of Layout can get: on disks that are being
	// evacuated or are gone, under orphaned data, or on a node that is much larger than the others.
	UnusableBytes uint64 `json:"unusable_bytes"`

	AllocatedBytes uint64 `json:"allocated_bytes"` // reserved for volumes and snapshots, written or not
	FreeBytes      uint64 `json:"free_bytes"`      // what volumes of Layout can still allocate
	WrittenBytes   uint64 `json:"written_bytes"`   // the part of the allocated space that holds data
	// The part of the allocated space that volumes in the trash hold.
	TrashBytes uint64 `json:"trash_bytes,omitempty"`

	ProvisionedBytes uint64  `json:"provisioned_bytes"` // the sizes of all volumes, as hosts see them
	Overcommit       float64 `json:"overcommit"`        // provisioned / usable; above 1 the disks can fill up

	// Layout is the one with the most provisioned space, or the default if there is no volume.
	Layout  string  `json:"layout"`
	Rebuild Rebuild `json:"rebuild"`

	Holders []Holder `json:"holders"` // in the order in which they are released

	tooFewDomains bool // for Layout, so nothing counts as free even on empty disks
}

// Text summarizes the capacity in one line.
func (c *Capacity) Text() string {
	text := fmt.Sprintf("%s usable of %s raw: %s allocated (%s written), %s free; %s provisioned",
		humanize.IBytes(c.UsableBytes), humanize.IBytes(c.RawBytes), humanize.IBytes(c.AllocatedBytes),
		humanize.IBytes(c.WrittenBytes), humanize.IBytes(c.FreeBytes), humanize.IBytes(c.ProvisionedBytes))
	if c.Overcommit > 1 {
		text += fmt.Sprintf(", overcommitted %.2fx", c.Overcommit)
	}
	if c.TrashBytes > 0 {
		text += "; " + humanize.IBytes(c.TrashBytes) + " in the trash"
	}
	return text
}

// addVolumeUsage fills in the allocated and written space of each volume.
func (w *View) addVolumeUsage(out *Status) {
	for i, v := range w.State.Volumes {
		x := &out.Volumes[i]
		x.AllocatedBytes = allocatedBytes(v)
		x.WrittenBytes = min(writtenBytes(w.Heard, x), x.AllocatedBytes)
	}
}

// WithFree returns the figures for another layout, with which freeBytes are free.
func (c *Capacity) WithFree(layout raid.Layout, freeBytes uint64) *Capacity {
	out := *c
	assumed, _ := raid.ParseLayout(c.Layout)
	rawFree := c.FreeBytes / uint64(max(assumed.K, 1)) * uint64(assumed.Width())
	taken := c.RawBytes - c.UnusableBytes
	out.addFree(layout, freeBytes, taken-min(rawFree, taken))
	return &out
}

// addCapacity fills in the space of the cluster. MoveWatch adds Rebuild.
func addCapacity(w *View, out *Status) {
	c := &Capacity{}
	disks := c.addDisks(out.Disks)
	taken := uint64(0)
	for i := range out.Volumes {
		x := &out.Volumes[i]
		c.AllocatedBytes += x.AllocatedBytes
		c.WrittenBytes += x.WrittenBytes
		c.ProvisionedBytes += x.SizeBytes
		c.TrashBytes += x.trashBytes()
		taken += x.DisksBytes
	}
	layout, domain := typicalLayout(w.State, disks)
	c.addFree(layout, freeMiB(w.State, disks, layout, domain)<<20, taken)
	c.tooFewDomains = domain.Kind().Count(w.State.Space().Only(disks)) < layout.Width()
	c.Holders, out.Capacity = w.holders(out), c
	w.addClassCapacities(out)
}

// addDisks adds the raw space of some disks, and returns those that volumes can use.
func (c *Capacity) addDisks(all []DiskStatus) (usable raid.DiskSet) {
	for i := range all {
		d := &all[i]
		c.RawBytes += d.CapacityMiB << 20
		// A disk that is away, or will be replaced, still counts: a reboot does not change the
		// capacity.
		if !d.Emptying && !d.NeedsRack && (d.State == "ok" || d.State == "unreachable" || d.UsedMiB > d.KeepsMiB) {
			usable = append(usable, d.ID)
		}
	}
	return usable
}

// addFree computes the figures that follow from the free space and the raw space that is taken.
func (c *Capacity) addFree(layout raid.Layout, freeBytes, taken uint64) {
	c.Layout, c.FreeBytes = layout.Shards(), freeBytes
	c.UsableBytes = c.AllocatedBytes + c.FreeBytes
	taken = min(taken+c.FreeBytes/uint64(layout.K)*uint64(layout.Width()), c.RawBytes)
	c.ParityBytes, c.UnusableBytes = taken-min(c.UsableBytes, taken), c.RawBytes-taken
	if c.UsableBytes > 0 {
		c.Overcommit = float64(c.ProvisionedBytes) / float64(c.UsableBytes)
	}
}

// allocatedBytes returns the space that is reserved for a volume and its snapshots, without parity.
func allocatedBytes(v *membership.Volume) uint64 {
	mib := uint64(0)
	for i := range v.Data.Extents {
		mib += v.Data.Extents[i].MiB(v.Data.Layout)
	}
	if v.Growth != nil {
		mib += v.Growth.MiB(v.Data.Layout)
	}
	return mib << 20
}

// writtenBytes returns how much of a volume's allocated space holds data. The block map of a thin
// volume knows that exactly. For the others, the disks know which 1 MiB regions they have written.
func writtenBytes(heard []Heard, v *VolumeStatus) uint64 {
	if v.Thin && v.Space.Known {
		return v.Space.UsedBytes
	}
	var shards, written uint64
	for i := range heard {
		share := heard[i].Load.Volume(v.ID)
		shards, written = shards+share.ShardsMiB, written+share.WrittenMiB
	}
	return uint64(float64(v.AllocatedBytes) * float64(written) / float64(max(shards, 1)))
}

// freeMiB returns how much a volume with the given layout could allocate on some disks.
func freeMiB(s *membership.State, disks raid.DiskSet, l raid.Layout, domain membership.FailureDomain) uint64 {
	if len(disks) == 0 {
		return 0
	}
	probe := &membership.Volume{Data: &raid.Volume{Layout: l}, Domain: domain}
	for _, d := range disks {
		probe.Data.Members = append(probe.Data.Members, raid.Member{Disk: d})
	}
	return probe.PoolHeadroomMiB(s, disks)
}

// typicalLayout returns the layout and failure domain with the most provisioned space.
func typicalLayout(s *membership.State, disks raid.DiskSet) (raid.Layout, membership.FailureDomain) {
	type scheme struct {
		k, m   int
		domain membership.FailureDomain
	}
	sizes, best := map[scheme]uint64{}, scheme{}
	for _, v := range s.Volumes {
		x := scheme{v.Data.Layout.K, v.Data.Layout.M, v.Domain}
		sizes[x] += v.SizeBytes()
		if best.k == 0 || sizes[x] > sizes[best] {
			best = x
		}
	}
	if best.k > 0 {
		return raid.Layout{K: best.k, M: best.m}, best.domain
	}
	wanted := membership.Create{Disks: disks, SizeBytes: raid.RegionBytes}
	if offer, err := plan.NewVolume(s, plan.DiskHealth{Working: disks}, wanted); err == nil {
		return offer.Create.Layout, offer.Domain
	}
	// Nothing can be created now, but an outage does not change the capacity.
	return s.Space().Only(disks).Defaults(s)
}

// DiskHealth returns which disks work, for decisions that otherwise need only the state.
func (s *Status) DiskHealth() (health plan.DiskHealth) {
	for i := range s.Disks {
		switch d := &s.Disks[i]; d.State {
		case "ok":
			health.Working = health.Working.With(d.ID)
		case "missing":
			health.Missing = health.Missing.With(d.ID)
		}
	}
	return health
}
