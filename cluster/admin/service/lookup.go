package service

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/raid"
)

// addressPattern matches AoE addresses. No new volume may have such a name.
var addressPattern = regexp.MustCompile(`^e?[0-9]+\.[0-9]+$`)

func first[T any](list []T, match func(*T) bool) *T {
	for i := range list {
		if match(&list[i]) {
			return &list[i]
		}
	}
	return nil
}

var listCommands = map[string]string{"volume": "see: clade volume list", "host": "see: clade host list",
	"disk": "see: clade disk list", "node": "see: clade node list", "group": "see: clade group list"}

func orNotFound[T any](found *T, kind, name string) (*T, error) {
	if found == nil {
		return nil, fail(api.CodeNotFound, listCommands[kind], "there is no %s %.300q", kind, name)
	}
	return found, nil
}

// lookUp reads a status, with gateway.status or gateway.latest, and finds a resource in it.
func lookUp[T any](ctx context.Context, read func(context.Context) (*Status, error),
	find func(*Status, string) (*T, error), name string) (*Status, *T, error) {
	st, err := read(ctx)
	if err != nil {
		return nil, nil, err
	}
	found, err := find(st, name)
	return st, found, err
}

// findVolume finds a volume by name, address or id. These forms are never ambiguous.
func findVolume(st *Status, name string) (*report.VolumeStatus, error) {
	return orNotFound(cmp.Or(st.Cluster.FindVolumes(name, volref.VolumeRoutes)...), "volume", name)
}

func findNode(st *Status, name string) (*report.NodeStatus, error) {
	return orNotFound(first(st.Cluster.Nodes, func(n *report.NodeStatus) bool { return n.Name == name }), "node", name)
}

func findHost(st *Status, name string) (*report.HostStatus, error) {
	return orNotFound(first(st.Cluster.Hosts, func(h *report.HostStatus) bool { return h.Name == name }), "host", name)
}

func findDisk(st *Status, id string) (*report.DiskStatus, error) {
	return orNotFound(first(st.Cluster.Disks, func(d *report.DiskStatus) bool {
		return fmt.Sprint(d.ID) == id || d.UUID == id
	}), "disk", id)
}

// diskSet returns the disks with the given ids, all of which must exist.
func (st *Status) diskSet(ids []uint32) (set raid.DiskSet, _ error) {
	for _, id := range ids {
		d, err := findDisk(st, fmt.Sprint(id))
		if err != nil {
			return nil, err
		}
		set = set.With(d.ID)
	}
	return set, nil
}

func (st *Status) volumeByID(id raid.VolumeID) *report.VolumeStatus {
	return first(st.Cluster.Volumes, func(v *report.VolumeStatus) bool { return v.ID == id })
}

func (st *Status) diskByID(id raid.DiskID) *report.DiskStatus {
	return first(st.Cluster.Disks, func(d *report.DiskStatus) bool { return d.ID == id })
}

// volumeNames translates the addresses by which the status refers to volumes.
func (st *Status) volumeNames(addresses []string) []string {
	return st.namesOfVolumes(func(v *report.VolumeStatus) bool { return slices.Contains(addresses, v.Address) })
}

func (st *Status) namesOfVolumes(match func(*report.VolumeStatus) bool) []string {
	names := []string{}
	for i := range st.Cluster.Volumes {
		if match(&st.Cluster.Volumes[i]) {
			names = append(names, st.Cluster.Volumes[i].Name)
		}
	}
	return names
}
