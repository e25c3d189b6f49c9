//go:build linux

package csi

import (
	"cmp"
	"context"
	"slices"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"clade/cluster/admin/service"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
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
	}
	return 4 * mib // below, ext4 gets no journal
}

// sizeIn chooses a size in a range: whole MiB if the limit allows, and whole blocks otherwise. usual is for a range that requires nothing.
func sizeIn(r *spec.CapacityRange, usual, least int64) (uint64, error) {
	need, limit := r.GetRequiredBytes(), cmp.Or(r.GetLimitBytes(), volumeMax)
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
	return nil, status.Error(codes.ResourceExhausted, err.Error())
}

// roomMiB returns how much data of a layout fits into failure domains with so much free room. Each row needs room in as many different domains as
// the layout is wide, so a large domain counts only as far as the others keep up.
func roomMiB(free []uint64, l raid.Layout) uint64 {
	slices.Sort(free)
	sum := uint64(0)
	for _, f := range free {
		sum += f
	}
	for width := uint64(l.Width()); width > 0 && uint64(len(free)) >= width; width-- {
		largest := free[len(free)-1]
		if largest <= sum/width {
			return sum / width * uint64(l.K)
		}
		sum, free = sum-largest, free[:len(free)-1]
	}
	return 0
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
		if _, err := useOf(capability); err != nil && capability.GetAccessMode().GetMode() != spec.VolumeCapability_AccessMode_UNKNOWN {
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
	if p.diskClass.Specific() {
		s.Disks = slices.DeleteFunc(s.Disks, func(d report.DiskStatus) bool { return d.Class != p.diskClass })
	}
	layout, domain, err := p.placement(s)
	if err != nil {
		return none, nil
	}
	free := freeByDomain(s, cmp.Or(domain, membership.DomainMachine))
	if domain == "" && len(free) < layout.Width() { // the cluster then keeps shards on different nodes only
		free = freeByDomain(s, membership.DomainNode)
	}
	out := &spec.GetCapacityResponse{AvailableCapacity: int64(roomMiB(free, layout) * mib)}
	if p.thin != nil && *p.thin && out.AvailableCapacity > 0 { // it may exceed the free space
		out.MaximumVolumeSize = wrapperspb.Int64(thinMax)
	}
	return out, nil
}

// freeByDomain sums up the free MiB of the disks that take new volumes.
func freeByDomain(s *report.LocalStatus, domain membership.FailureDomain) (out []uint64) {
	leaves := map[raid.NodeID]bool{}
	for i := range s.Nodes {
		leaves[s.Nodes[i].ID] = s.Nodes[i].Draining || s.Nodes[i].Leaving
	}
	free := map[any]uint64{}
	for i := range s.Disks {
		d := &s.Disks[i]
		var key any = d.Node
		if r := s.Racks.Of(d.Node); domain == membership.DomainRack && r != nil {
			key = r
		} else if m := s.MachineOf(d.Node); domain.SpansMachines() && m != nil {
			key = m
		} else if domain == membership.DomainDisk {
			key = d.ID
		}
		if d.State == "ok" && !d.Emptying && !leaves[d.Node] {
			free[key] += d.FreeMiB
		}
	}
	for _, f := range free {
		out = append(out, f)
	}
	return out
}
