package service

import (
	"context"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Classes executes the requests about disk classes.
type Classes struct{ cluster gateway }

// List lists the classes with their capacity. It is empty before the upgrade is finished.
func (s Classes) List(ctx context.Context) ([]api.Class, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	out := []api.Class{}
	classes := report.Classes(st.Cluster.Disks)
	for _, name := range classes.Names() {
		capacity := st.Cluster.Classes.Of(name, st.Cluster.Capacity)
		class := api.Class{Name: string(name), Capacity: *capacityOf(capacity)}
		for _, id := range classes.Disks(name) {
			class.Disks = append(class.Disks, uint32(id))
		}
		out = append(out, class)
	}
	return out, nil
}

// UpdateDisk changes the class of a disk.
func (s Classes) UpdateDisk(ctx context.Context, id string, change api.DiskUpdate) (*api.Disk, error) {
	_, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err == nil {
		err = checkDiskClass(change.Class)
	}
	if err != nil {
		return nil, err
	}
	c := &membership.DiskSetClass{Disks: raid.DiskSet{d.ID}, Class: membership.DiskClass(change.Class)}
	if _, err := s.cluster.propose(ctx, c); err != nil {
		return nil, err
	}
	st, d, err := lookUp(ctx, s.cluster.latest, findDisk, id)
	if err != nil {
		return nil, err
	}
	return new(st.diskOf(d)), nil
}

// checkDiskClass returns why a disk cannot be given a class.
func checkDiskClass(class string) error {
	if err := membership.DiskClass(class).Valid(); err != nil {
		return invalid("%v", err)
	}
	return nil
}

// CheckVolumeClass returns why a volume cannot be given a class. An empty class is no request.
func CheckVolumeClass(s *report.Status, class string) error {
	if class == "" {
		return nil
	}
	if err := membership.DiskClass(class).Among(report.Classes(s.Disks).Names()); err != nil {
		return invalid("%v", err)
	}
	return nil
}

// checkReplicaClass is CheckVolumeClass for a class of another cluster, which checks whether
// the class exists.
func checkReplicaClass(class string) error {
	switch class {
	case "", api.ClassAny:
		return nil
	}
	return checkDiskClass(class)
}

// sourceSearchMax bounds the search for the source of a stream, which asks volume by volume.
const sourceSearchMax = 5 * time.Second

// ofSnapshot returns the class of the oldest volume that has a snapshot (P3), because a stream
// records no class. It returns "" if it finds none: the restore proceeds anyway.
func (s Classes) ofSnapshot(ctx context.Context, id string, sizeBytes uint64) membership.DiskClass {
	ctx, cancel := context.WithTimeout(ctx, sourceSearchMax)
	defer cancel()
	st, err := s.cluster.status(ctx)
	if err != nil || len(st.Cluster.Classes) == 0 {
		return ""
	}
	for i := 0; i < len(st.Cluster.Volumes) && ctx.Err() == nil; i++ {
		v := &st.Cluster.Volumes[i]
		if v.Space == nil || !v.Active || v.SizeBytes < sizeBytes {
			continue
		}
		has, err := s.cluster.node.Snapshots(ctx, v.ID)
		if err == nil && slices.ContainsFunc(has.Snapshots, func(x wire.Snapshot) bool { return x.ID == id }) {
			return v.Class
		}
	}
	return ""
}
