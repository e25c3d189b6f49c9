package service

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

const (
	defaultUnitBytes = 64 << 10
	// serveWait is how long a request waits for a new volume to be served.
	serveWait = 15 * time.Second
)

// CreateVolume creates a volume and reports whether it is new. If a volume of that name already
// matches the specification, that volume is the result, and an interrupted copy into it resumes.
func (s *Service) CreateVolume(ctx context.Context, spec api.VolumeSpec) (_ *api.Volume, created bool, _ error) {
	var sourceID raid.VolumeID
	var snapshot *wire.Snapshot
	strict := spec.Strict
	copyOf := (&wire.Snapshot{ID: spec.Receives}).RawID()
	if from := spec.FromSnapshot; from != nil {
		cluster := s.cluster.about(from.Volume)
		_, source, x, err := cluster.findSnapshot(ctx, cluster.latest, from.Volume, from.Snapshot)
		if err != nil {
			return nil, false, err
		}
		sourceID, snapshot, copyOf = source.ID, x, x.RawID()
		strict = inheritsStrict(spec, source)
		spec.PreferClass = cmp.Or(spec.PreferClass, string(source.Class))
		spec.Thin, spec.SizeBytes = true, cmp.Or(spec.SizeBytes, snapshot.SizeBytes)
		if spec.SizeBytes < snapshot.SizeBytes {
			return nil, false, invalid("size_bytes is less than the snapshot's %d bytes", snapshot.SizeBytes)
		}
	}
	if spec.Receives != "" && spec.Class == "" && spec.PreferClass == "" {
		spec.PreferClass = string(s.Classes.ofSnapshot(ctx, spec.Receives, spec.SizeBytes))
	}
	var planned *api.Volume
	id, created, err := s.creations.ensureVolume(ctx, s.cluster.about(spec.Name), spec, creation{
		same: func(st *Status, v *report.VolumeStatus) error {
			return cmp.Or(checkSameOrigin(st, v, copyOf), checkSame(st, v, spec))
		},
		create: func(st *Status, c *membership.Create) (raid.VolumeID, error) {
			c.Strict = strict
			c.SetCopyFrom(sourceID, copyOf, st.Cluster.FeatureLevel)
			if spec.DryRun {
				var err error
				planned, err = s.cluster.foreseeVolume(ctx, c)
				return 0, err
			}
			reply, err := s.creations.propose(ctx, s.cluster, c)
			if err != nil {
				return 0, err
			}
			return reply.Volume, nil
		},
	})
	if err != nil {
		return nil, false, err
	}
	if planned != nil {
		return planned, false, nil
	}
	if snapshot != nil && !spec.DryRun {
		if err := s.startCopy(ctx, id, sourceID, snapshot, created); err != nil {
			return nil, false, err
		}
	}
	v, err := s.cluster.awaitServed(ctx, id, spec.NoWait)
	return v, created, err
}

// awaitServed returns a new volume once it is served, or as it is after serveWait.
func (g gateway) awaitServed(ctx context.Context, id raid.VolumeID, noWait bool) (*api.Volume, error) {
	st, v, err := g.awaitVolume(ctx, id, serveWait, func(v *report.VolumeStatus) bool {
		return noWait || v.Served()
	})
	if err != nil {
		return nil, err
	}
	return volumeOf(v, g.operations(ctx, st)), nil
}

// creation has the steps in which creating a clone differs from creating another volume.
type creation struct {
	// same returns an error unless an earlier attempt of this request may have created the volume.
	same   func(*Status, *report.VolumeStatus) error
	create func(*Status, *membership.Create) (raid.VolumeID, error)
}

// ensureVolume creates the volume unless it exists. It starts over whenever a concurrent request
// has taken the name or the slot first.
func (x *creations) ensureVolume(ctx context.Context, g gateway, spec api.VolumeSpec,
	steps creation) (_ raid.VolumeID, created bool, _ error) {
	wanted, err := parseSpec(spec)
	if err != nil {
		return 0, false, err
	}
	defer x.forget(wanted)
	var taken error
	for triedSlot := -1; ; {
		asOf := time.Now()
		st, err := g.latest(ctx)
		if err != nil {
			return 0, false, err
		}
		v := first(st.Cluster.Volumes, func(v *report.VolumeStatus) bool { return v.Name == spec.Name })
		if v != nil && !spec.Exclusive {
			return v.ID, false, steps.same(st, v)
		}
		unknownSince := !st.complete() && st.SinceMs == nil // only a whole status dates its problems
		if spec.Layout == "" && (unknownSince || !st.settled()) {
			if st, _, err = g.whole().await(ctx, settleWait, (*Status).settled); err != nil {
				return 0, false, err
			}
		}
		if spec.Slot == nil {
			if st, err = g.awaitSlot(ctx, st); err != nil {
				return 0, false, err
			}
		}
		c, err := x.withDefaults(st, asOf, spec, wanted)
		if err != nil {
			return 0, false, err
		}
		if int(c.Slot) == triedSlot {
			return 0, false, taken
		}
		offer, err := g.offer(ctx, st, spec, *c)
		if err != nil {
			return 0, false, err
		}
		id, err := steps.create(st, &offer.Create)
		if err == nil {
			x.created(c.Slot)
			return id, true, nil
		}
		if !rejectedAs(err, refusal.Exists) {
			return 0, false, err
		}
		triedSlot, taken = int(c.Slot), err
	}
}

// CheckVolumeSpec returns what is wrong with a specification, whatever the state of the cluster.
func CheckVolumeSpec(spec api.VolumeSpec) error {
	_, err := parseSpec(spec)
	return err
}

// parseSpec validates a specification. The command has placeholders where defaults are needed.
func parseSpec(spec api.VolumeSpec) (*membership.Create, error) {
	c := &membership.Create{
		Name: nameInSlot(spec.Name, membership.MaxMinor), SizeBytes: wholeBlocks(spec.SizeBytes), Thin: spec.Thin,
		Layout:    raid.Layout{K: 1, UnitBytes: int(min(cmp.Or(spec.UnitBytes, defaultUnitBytes), 1<<30))},
		ExtentMiB: uint32(min(spec.ExtentBytes>>20, math.MaxUint32)), Strict: spec.Strict,
		Identity: membership.Identity{Serial: spec.Serial, MACs: spec.MACs},
		Domain:   membership.FailureDomain(spec.FailureDomain), Nobody: spec.Access == api.AccessNobody,
		Open: spec.Access == api.AccessOpen, Hosts: spec.Hosts, NVMe: spec.NVMe, Labels: spec.Labels,
		Class: membership.NamedClass(spec.Class),
	}
	if err := checkVolumeName(c.Name); err != nil {
		return nil, err
	}
	switch {
	case spec.SizeBytes == 0:
		return nil, invalid("a volume needs a size: size_bytes is missing or 0")
	case spec.Strict && spec.NotStrict:
		return nil, invalid("strict and not_strict exclude each other")
	case spec.ExtentBytes%(1<<20) != 0:
		return nil, invalid("extent_bytes must be a multiple of 1 MiB")
	case spec.Receives != "" && (!spec.Thin || (&wire.Snapshot{ID: spec.Receives}).RawID() == [16]byte{}):
		return nil, invalid("receives must be the id of a snapshot, and the volume must be thin")
	case spec.Access != "" && spec.Access != api.AccessOpen && !c.Nobody:
		return nil, invalid("access %.40q: choose open or nobody", spec.Access)
	}
	if spec.Slot != nil {
		if err := checkSlot(*spec.Slot); err != nil {
			return nil, err
		}
		c.Slot = membership.Slot(*spec.Slot)
	}
	if spec.Layout != "" {
		layout, ok := raid.ParseLayout(spec.Layout)
		if !ok {
			return nil, invalid("layout %.40q: write data+parity, such as 2+1", spec.Layout)
		}
		c.Layout.K, c.Layout.M = layout.K, layout.M
	}
	for _, disk := range spec.Disks {
		c.Disks = c.Disks.With(raid.DiskID(disk))
	}
	if err := c.Valid(); err != nil {
		return nil, invalid("%v", err)
	}
	return c, nil
}

func nameInSlot(name string, slot membership.Slot) string {
	return strings.Replace(name, api.SlotPlaceholder, fmt.Sprint(slot), 1)
}

// withDefaults fills in what the specification has left to the cluster, except for the layout.
func (x *creations) withDefaults(st *Status, asOf time.Time, spec api.VolumeSpec,
	wanted *membership.Create) (*membership.Create, error) {
	c := *wanted
	if _, err := st.diskSet(spec.Disks); err != nil {
		return nil, err
	}
	if err := CheckVolumeClass(&st.Cluster, spec.Class); err != nil {
		return nil, err
	}
	if err := CheckTransport(&st.Cluster, c.Hosts, c.NVMe); err != nil {
		return nil, err
	}
	c.Chosen = c.Disks
	if spec.Slot == nil {
		slot, err := x.chooseSlot(&st.Cluster, asOf, wanted)
		if err != nil {
			return nil, err
		}
		c.Slot = membership.Slot(slot)
	} else if err := report.SlotsOf(&st.Cluster).Check(*spec.Slot); err != nil {
		return nil, err
	}
	c.NotStrict = spec.NotStrict
	c.Inherit(membership.DiskClass(spec.PreferClass))
	c.Name, c.CreatedMs = nameInSlot(spec.Name, c.Slot), time.Now().UnixMilli()
	return &c, nil
}

// checkSame returns an error unless the request that created a volume may have been this one.
func checkSame(st *Status, v *report.VolumeStatus, spec api.VolumeSpec) error {
	c, err := parseSpec(spec)
	if err != nil {
		return err
	}
	otherLabel := func(key string) bool { return v.Labels[key] != c.Labels[key] }
	var differs string
	switch {
	case v.SizeBytes != c.SizeBytes:
		differs = fmt.Sprintf("size_bytes %d", v.SizeBytes)
	case v.Thin != c.Thin:
		differs = fmt.Sprintf("thin %t", v.Thin)
	case spec.Layout != "" && v.Layout != c.Layout.Shards():
		differs = "layout " + v.Layout
	case spec.Slot != nil && v.Slot != c.Slot:
		differs = fmt.Sprintf("slot %d", v.Slot)
	case c.Domain != "" && v.Domain != c.Domain:
		differs = "failure_domain " + string(v.Domain)
	case spec.Class != "" && v.Class != c.Class.Name:
		differs = "class " + string(v.Class)
	case spec.UnitBytes != 0 && v.UnitBytes != c.Layout.UnitBytes:
		differs = fmt.Sprintf("unit_bytes %d", v.UnitBytes)
	case spec.ExtentBytes != 0 && !mayHaveExtents(v, spec.ExtentBytes):
		differs = fmt.Sprintf("extent_bytes %d", v.ExtentBytes)
	case spec.Serial != "" && v.Serial != spec.Serial:
		differs = "serial " + v.Serial
	case c.Nobody && v.Access == report.AccessOpen, c.Open && v.Access != report.AccessOpen:
		differs = "access " + v.Access
	case !sameStrict(st, v, spec):
		differs = fmt.Sprintf("strict %t", v.Strict)
	case spec.MACs != 0 && v.MACsPerPath != int(spec.MACs):
		differs = fmt.Sprintf("macs %d", v.MACsPerPath)
	case !slices.Equal(v.ChosenDisks, c.Disks):
		differs = fmt.Sprintf("disks %v", []raid.DiskID(v.ChosenDisks))
	case slices.ContainsFunc(slices.Collect(maps.Keys(c.Labels)), otherLabel):
		differs = "other labels"
	case slices.ContainsFunc(spec.Hosts, func(host string) bool { return !slices.Contains(v.Attached, host) }):
		differs = "other hosts"
	case spec.NVMe && slices.ContainsFunc(spec.Hosts, func(host string) bool { return v.NVMeOf(host) == nil }):
		differs = "hosts that use AoE"
	default:
		return nil
	}
	return fail(api.CodeExists, "choose another name", "volume %s already exists with %s", v.Name, differs)
}

// mayHaveExtents reports whether a volume may have been created with an extent size. That size is
// rounded up to a MiB per data shard, and the first extent is smaller if it is the only one.
func mayHaveExtents(v *report.VolumeStatus, extentBytes uint64) bool {
	layout, _ := raid.ParseLayout(v.Layout)
	if v.ExtentBytes >= extentBytes {
		return v.ExtentBytes < extentBytes+uint64(layout.K)<<20
	}
	return v.ExtentBytes >= v.SizeBytes || v.Thin
}

// checkSameOrigin returns an error unless a volume was created for the given snapshot, or for none
// if that is zero. A copy that has begun needs no record, because the volume's owner compares it.
func checkSameOrigin(st *Status, v *report.VolumeStatus, snapshot membership.UUID) error {
	wanted := ""
	if snapshot != (membership.UUID{}) {
		wanted = hex.EncodeToString(snapshot[:])
	}
	unrecorded := v.CopyOf == "" && v.Space != nil && v.Space.Receiving
	if v.Origin != nil || v.IsReplica() || (v.CopyOf != wanted && !unrecorded) {
		return fail(api.CodeExists, "choose another name", "volume %s already exists with another origin", v.Name)
	}
	return nil
}

func checkVolumeName(name string) error {
	switch {
	case addressPattern.MatchString(strings.ToLower(name)),
		name != "" && strings.Trim(name, "0123456789") == "":
		return invalid("the name %.300q would be mistaken for a volume's address or slot", name)
	case len(name) > membership.MaxNameBytes:
		return invalid("a volume name has at most %d characters", membership.MaxNameBytes)
	}
	return nil
}

func checkSlot(slot int) error {
	if membership.CheckSlot(slot) != nil {
		return invalid("slot %d: choose 0 to %d, or a slot of a further shelf", slot, membership.MaxMinor)
	}
	return nil
}

// wholeBlocks rounds a size up. A size that would overflow is left for validation to reject.
func wholeBlocks(bytes uint64) uint64 {
	return max(bytes, (bytes+raid.BlockBytes-1)/raid.BlockBytes*raid.BlockBytes)
}
