//go:build linux

package csi

import (
	"cmp"
	"context"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"clade/cluster/admin/service"
	resources "clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

const (
	mib          = 1 << 20
	defaultBytes = 1 << 30
	volumeMax    = 1 << 57 // 2^48 sectors
	thinMax      = 256 << 40
)

// leastBytes is the smallest size at which a volume is of use.
func (u *use) leastBytes() int64 {
	switch {
	case u.block:
		return raid.BlockBytes
	case u.fs == "xfs":
		return 300 * mib // mkfs.xfs refuses less
	case u.encrypted:
		return 8 * mib // a journal needs 2,048 blocks, and these have 4 KiB
	}
	return 4 * mib // below, ext4 gets no journal
}

// sizeIn chooses a size in a range: whole MiB if the limit allows, and whole blocks otherwise. usual is for a range that requires nothing.
func sizeIn(r *spec.CapacityRange, usual, least int64) (uint64, error) {
	need := r.GetRequiredBytes()
	limit := cmp.Or(r.GetLimitBytes(), volumeMax)
	if need < 0 || limit < 0 {
		return 0, invalid("capacity_range has a negative size")
	}
	if need == 0 {
		need = min(usual, limit/raid.BlockBytes*raid.BlockBytes)
	}
	if need = max(need, least); need <= volumeMax {
		for _, unit := range []int64{mib, raid.BlockBytes} {
			if size := (need + unit - 1) / unit * unit; size <= limit {
				return uint64(size), nil
			}
		}
	}
	return 0, status.Errorf(codes.OutOfRange, "no size from %d to %d bytes is possible: it must be a multiple of 4 KiB from %d to %d bytes",
		r.GetRequiredBytes(), r.GetLimitBytes(), least, int64(volumeMax))
}

func usableBytes(v *report.VolumeStatus) uint64 { return UsableBytes(v.SizeBytes, Encrypted(v.Labels)) }

func within(size uint64, r *spec.CapacityRange) bool {
	return int64(size) >= r.GetRequiredBytes() && int64(size) <= cmp.Or(r.GetLimitBytes(), volumeMax)
}

// tooLarge tells a size that the cluster could never hold from one for which it has no room now. It returns other errors as they are.
func (a *api) tooLarge(ctx context.Context, size uint64, err error) error {
	if !is(err, refusal.NoRoom) && status.Code(err) != codes.InvalidArgument {
		return err
	}
	s, serr := a.status(ctx)
	if serr != nil {
		return err
	}
	allMiB := uint64(0)
	for i := range s.Disks {
		allMiB += s.Disks[i].CapacityMiB
	}
	if size/mib > allMiB && allMiB > 0 {
		return status.Errorf(codes.OutOfRange, "%d MiB are more than the %d MiB of all disks together: %v", size/mib, allMiB, err)
	}
	return err
}

// freeSlot returns the slot to ask for, so that a slot rests as long as possible: hosts remember a
// deleted volume by it. A cluster with several shelves does that itself, and the result is nil.
func freeSlot(s *report.LocalStatus) (*int, error) {
	slots := report.SlotsOf(s.Status)
	slot, err := slots.Rotate()
	switch {
	case err == nil && !slots.Several():
		return &slot, nil
	case err == nil || slots.Coming():
		return nil, nil //nolint:nilnil // the cluster chooses
	}
	if advice := s.Capacity.TrashAdvice(); advice != "" { // its volumes keep their slots
		return nil, status.Errorf(codes.ResourceExhausted, "%s. Otherwise %v", advice, err)
	}
	return nil, status.Error(codes.ResourceExhausted, err.Error())
}

// GetCapacity says how much can still be created. That is nothing when all slots are taken, whatever the disks have.
func (c *controller) GetCapacity(ctx context.Context, req *spec.GetCapacityRequest) (*spec.GetCapacityResponse, error) {
	p, err := parseParameters(req.GetParameters())
	if err != nil {
		return nil, invalid("%v", err)
	}
	none := &spec.GetCapacityResponse{MaximumVolumeSize: wrapperspb.Int64(0)}
	for _, capability := range req.GetVolumeCapabilities() {
		// Kubernetes asks with an unknown access mode.
		if _, err := useOf(capability, p.encrypts()); err != nil &&
			capability.GetAccessMode().GetMode() != spec.VolumeCapability_AccessMode_UNKNOWN {
			return none, nil
		}
	}
	var s *report.LocalStatus
	if err := c.cluster.do(ctx, func(a *api) (err error) { s, err = a.status(ctx); return err }); err != nil {
		return nil, err
	}
	if _, err := freeSlot(s); err != nil {
		return none, nil
	}
	if err := service.CheckVolumeClass(s.Status, string(p.diskClass)); err != nil {
		return nil, invalid("parameter class: %v", err)
	}
	offer, err := c.offer(ctx, s, p)
	if err != nil {
		return nil, err
	}
	offer.FreeBytes = UsableBytes(offer.FreeBytes, p.encrypts())
	offer.LargestBytes = UsableBytes(offer.LargestBytes, p.encrypts())
	if p.thin != nil && *p.thin && offer.FreeBytes > 0 { // it may exceed the free space
		return &spec.GetCapacityResponse{AvailableCapacity: int64(offer.FreeBytes),
			MaximumVolumeSize: wrapperspb.Int64(int64(UsableBytes(thinMax, p.encrypts())))}, nil
	}
	return &spec.GetCapacityResponse{AvailableCapacity: int64(offer.FreeBytes),
		MaximumVolumeSize: wrapperspb.Int64(int64(offer.LargestBytes))}, nil
}

// offer asks what a new volume would get. For a node that is too old to say, it plans the volume
// with the same function as a newer node.
func (c *controller) offer(ctx context.Context, s *report.LocalStatus, p *parameters) (*resources.VolumeOffer, error) {
	opt := resources.CapacityOptions{Class: string(p.diskClass), Domain: string(p.domain)}
	if p.layout.K > 0 {
		opt.Layout = p.layout.Shards()
	}
	if s.Capacity != nil {
		capacity, err := c.cluster.nodes.CapacityFor(ctx, opt)
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		if capacity.NewVolume != nil {
			return capacity.NewVolume, nil
		}
	}
	wanted := membership.Create{SizeBytes: mib, Layout: p.layout, Domain: p.domain,
		Class: membership.NamedClass(opt.Class)}
	offer, _ := plan.NewVolume(s.Hardware(), s.DiskHealth(), wanted) // a refusal offers nothing
	return &resources.VolumeOffer{FreeBytes: offer.FreeBytes, LargestBytes: offer.LargestBytes}, nil
}
