//go:build linux

package csi

import (
	"cmp"
	"context"
	"slices"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	resources "clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
)

// order is a CreateVolume request that was checked.
type order struct {
	name   string // in the cluster
	size   uint64 // without a LUKS header
	within *spec.CapacityRange
	*parameters

	fromSnapshot, fromVolume string // at most one
	sourceClass              membership.DiskClass
	sourceStrict             bool
}

func (o *order) copies() bool { return o.fromSnapshot != "" || o.fromVolume != "" }

// spec describes the order's volume. The cluster chooses what the parameters leave out.
func (o *order) spec(slot *int) resources.VolumeSpec {
	v := resources.VolumeSpec{Name: o.name, SizeBytes: o.size, Slot: slot, Thin: o.thin != nil && *o.thin,
		FailureDomain: string(o.domain), UnitBytes: uint64(o.layout.UnitBytes), Class: string(o.diskClass),
		PreferClass: string(o.sourceClass), Access: resources.AccessNobody, Exclusive: true, NoWait: true}
	v.Strict = o.sourceStrict
	if o.strict != nil {
		v.Strict, v.NotStrict = *o.strict, !*o.strict
	}
	if o.encrypts() {
		v.SizeBytes += headerBytes
		v.Labels = membership.Labels{labelEncrypted: "true"}
	}
	if o.layout.K != 0 {
		v.Layout = o.layout.Shards()
	}
	return v
}

// usesOf checks capabilities, and returns the least size that suits them all.
func usesOf(capabilities []*spec.VolumeCapability, encrypted bool) (leastBytes int64, err error) {
	for _, c := range capabilities {
		u, err := useOf(c, encrypted)
		if err != nil {
			return 0, err
		}
		leastBytes = max(leastBytes, u.leastBytes())
	}
	return leastBytes, nil
}

func orderOf(req *spec.CreateVolumeRequest) (*order, error) {
	switch {
	case req.GetName() == "":
		return nil, invalid("name is missing")
	case len(req.GetVolumeCapabilities()) == 0:
		return nil, invalid("volume_capabilities are missing")
	case len(req.GetMutableParameters()) > 0:
		return nil, invalid("this plugin has no mutable parameters")
	}
	p, err := parseParameters(req.GetParameters())
	if err != nil {
		return nil, invalid("%v", err)
	}
	o := &order{name: cladeName(req.GetName()), within: req.GetCapacityRange(), parameters: p}
	o.encrypted = new(p.encrypts()) // without the parameter, an encrypted volume does not match
	least, err := usesOf(req.GetVolumeCapabilities(), o.encrypts())
	if err != nil {
		return nil, invalid("%v", err)
	}
	if o.claim[LabelClaim] != "" {
		o.claim[LabelUse] = useLabel(req.GetVolumeCapabilities())
	}
	if source := req.GetVolumeContentSource(); source != nil {
		o.fromSnapshot, o.fromVolume = source.GetSnapshot().GetSnapshotId(), source.GetVolume().GetVolumeId()
		if !o.copies() {
			return nil, invalid("volume_content_source names neither a snapshot nor a volume")
		}
		o.thin = new(true) // the cluster copies only into thin volumes
	}
	o.size, err = sizeIn(o.within, defaultBytes, least)
	return o, err
}

// CreateVolume returns when the volume is served, and has all data of its source. No host may use it until it is published.
func (c *controller) CreateVolume(ctx context.Context, req *spec.CreateVolumeRequest) (*spec.CreateVolumeResponse, error) {
	o, err := orderOf(req)
	if err != nil {
		return nil, err
	}
	unlock, err := c.names.lock(ctx, o.name)
	if err != nil {
		return nil, err
	}
	out := &spec.CreateVolumeResponse{}
	if !o.copies() {
		defer unlock()
		return out, c.provide(ctx, o, out)
	}
	// A copy may take longer than the caller waits. It continues, and a repeated call waits for it.
	done := make(chan error, 1)
	go func() {
		defer unlock()
		err := c.provide(context.WithoutCancel(ctx), o, out)
		if err == nil {
			out.Volume.ContentSource = req.GetVolumeContentSource()
			c.log.Info("a copy has finished", "name", req.GetName())
		} else if ctx.Err() != nil {
			c.log.Warn("a copy has failed after its caller had left", "name", req.GetName(), "err", err)
		}
		done <- err
	}()
	select {
	case err := <-done:
		return out, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// provide creates and fills the order's volume, or checks the one that has its name.
func (c *controller) provide(ctx context.Context, o *order, out *spec.CreateVolumeResponse) error {
	return c.cluster.do(ctx, func(a *api) error {
		v, made, err := c.findOrCreate(ctx, a, o)
		if err != nil {
			return err
		}
		if !within(usableBytes(v), o.within) {
			return status.Errorf(codes.AlreadyExists, "%s has that name and %d bytes", v.Address, usableBytes(v))
		}
		if err := o.match(v); err != nil {
			return status.Error(codes.AlreadyExists, err.Error())
		}
		if err := o.matchSource(v); err != nil {
			return err
		}
		if err := a.label(ctx, o, v, made); err != nil {
			return err
		}
		v, served, err := a.watch(ctx, v.Serial, clusterMax, func(v *report.VolumeStatus) bool { return v.Active })
		if err != nil {
			return err
		}
		if !served {
			return status.Errorf(codes.Unavailable, "%s exists, but is not served yet. See: clade status", v.Address)
		}
		if err := a.fill(ctx, o, v, made); err != nil {
			return err
		}
		if err := a.guardDeletion(ctx, o, v); err != nil {
			return err
		}
		out.Volume = volumeOf(v)
		return o.replication.start(ctx, a, v)
	})
}

// findOrCreate returns the volume with the order's name. The cluster lets only one of several controllers have a name or a slot.
func (c *controller) findOrCreate(ctx context.Context, a *api, o *order) (v *report.VolumeStatus, made bool, err error) {
	unlock, err := c.names.lock(ctx, "") // calls of one process would all choose the same slot
	if err != nil {
		return nil, false, err
	}
	defer unlock()
	var refused error
	for range membership.SlotsPerShelf {
		s, err := a.status(ctx)
		if err != nil {
			return nil, false, err
		}
		if i := slices.IndexFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Name == o.name }); i >= 0 {
			return &s.Volumes[i], made, nil
		}
		if refused != nil && !is(refused, refusal.Exists) { // the name is looked for once more: an earlier call may have taken the last room
			return nil, false, a.tooLarge(ctx, o.size, refused)
		}
		if err := cmp.Or(o.replication.checkPeer(s), o.checkDeletionGuards(s), a.measure(ctx, o)); err != nil {
			return nil, false, err
		}
		slot, err := freeSlot(s)
		if err != nil {
			return nil, false, err
		}
		if refused = a.create(ctx, o, o.spec(slot)); status.Code(refused) == codes.Unavailable {
			return nil, false, refused
		}
		made = refused == nil
	}
	return nil, false, status.Errorf(codes.Aborted, "others take every slot first: %v", refused)
}
