//go:build linux

package host

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
)

// A volume that was connected over NVMe since the boot has a file in nvmeConnected. A persistent
// one also has a file in nvmePersistent. Changes need nvmeLock. The kernel may take a minute to
// change paths, so that needs only the volume's own pathsLock, which is taken first.
const (
	nvmeConnected  = runDir + "/nvme"
	nvmePersistent = "/etc/clade-host/nvme"
	nvmeLock       = "nvme"
)

func pathsLock(nguid string) string { return "nvme-" + nguid }

// nvmeVolume is the content of those files.
type nvmeVolume struct {
	// Name is the volume's name when it was first connected, or else its address. Addresses alone
	// would not do, because clusters without a common SAN may have the same shelf number.
	Name    string           `json:"name"`
	Address string           `json:"address"`
	Serial  string           `json:"serial"`
	NGUID   string           `json:"nguid"`
	Nodes   []netip.AddrPort `json:"nodes"`
	Names   []string         `json:"names,omitempty"` // of nodes, as they were given to --nvme
	KeyFile string           `json:"key_file,omitempty"`
	Cluster string           `json:"cluster,omitempty"` // its ID; earlier releases did not record it
	Digests fabrics.Digests  `json:"digests,omitzero"`

	subsystem *fabrics.Subsystem // nil: the kernel has none
}

func (v *nvmeVolume) String() string         { return v.Name }
func (v *nvmeVolume) file(dir string) string { return filepath.Join(dir, v.Name+".json") }
func (v *nvmeVolume) persistent() bool       { return machine.Exists(v.file(nvmePersistent)) }

// awaited reports whether a persistent volume has yet to be connected after a boot.
func (v *nvmeVolume) awaited() bool { return v.persistent() && !machine.Exists(v.file(nvmeConnected)) }

func (v *nvmeVolume) device() string {
	if v.subsystem == nil {
		return ""
	}
	return v.subsystem.Device
}

func (v *nvmeVolume) save(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return blockdev.WriteJSON(v.file(dir), v)
}

// update rewrites the files that the volume has.
func (v *nvmeVolume) update() (err error) {
	for _, dir := range []string{nvmePersistent, nvmeConnected} {
		if machine.Exists(v.file(dir)) {
			err = errors.Join(err, v.save(dir))
		}
	}
	return err
}

func (v *nvmeVolume) cluster() fabrics.Cluster {
	return fabrics.Cluster{Nodes: v.Nodes, Names: nodeNames, ID: v.Cluster, Volumes: []string{v.NGUID}}
}

// nodeNames returns the names by which any of a cluster's volumes were connected.
func nodeNames(cluster string) (names []string) {
	for _, file := range jsonFiles(nvmePersistent, nvmeConnected) {
		var v nvmeVolume
		if blockdev.ReadJSON(file, &v) == nil && v.Cluster == cluster {
			names = append(names, v.Names...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func jsonFiles(dirs ...string) (files []string) {
	for _, dir := range dirs {
		found, _ := filepath.Glob(filepath.Join(dir, "*.json")) // the pattern is valid
		files = append(files, found...)
	}
	return files
}

// nvmeVolumes returns the connected and the persistent volumes, ordered by name.
func nvmeVolumes() ([]*nvmeVolume, error) {
	byNGUID := map[string]*fabrics.Subsystem{} // the NQN changes when the fence agent reconnects
	for _, s := range fabrics.List() {
		byNGUID[hex.EncodeToString(s.NGUID[:])] = s
	}
	all, err := nvmeRecords()
	for _, v := range all {
		v.subsystem = byNGUID[v.NGUID]
	}
	return all, err
}

// nvmeRecords is nvmeVolumes without the subsystems, which take much longer to read.
func nvmeRecords() (all []*nvmeVolume, err error) {
	for _, file := range jsonFiles(nvmePersistent, nvmeConnected) {
		v := &nvmeVolume{}
		err := blockdev.ReadJSON(file, v)
		if errors.Is(err, fs.ErrNotExist) { // it is being disconnected
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	slices.SortStableFunc(all, func(a, b *nvmeVolume) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b *nvmeVolume) bool { return a.Name == b.Name }), nil
}

// findNVMe returns the volume that an argument names, or nil. It needs no answer from the cluster.
func findNVMe(arg string) (*nvmeVolume, error) {
	all, err := nvmeVolumes()
	number := blockdev.Number(arg)
	found := slices.DeleteFunc(all, func(v *nvmeVolume) bool {
		isDevice := number != 0 && number == blockdev.Number(v.device())
		return !isDevice && !slices.Contains([]string{v.Name, v.Address, v.Serial, stableName(v)}, arg)
	})
	switch len(found) {
	case 0:
		return nil, err
	case 1:
		return found[0], nil
	}
	return nil, refusal.Fail(refusal.Refused, "Give its device. See: clade host devices",
		"%q matches several volumes", arg)
}

// link gives the device its stable name.
func (v *nvmeVolume) link() error {
	match := fmt.Sprintf(`ENV{DEVTYPE}=="disk", ATTR{wwid}=="eui.%s"`, v.NGUID)
	return createLink(v, v.device(), match)
}

// describe returns what this host knows about the volume without asking the cluster.
func (v *nvmeVolume) describe() deviceRow {
	path := v.device()
	r := deviceRow{Volume: v.Address, Name: v.Name, Serial: v.Serial, Device: path, Transport: string(blockdev.NVMe),
		State: stateConnected, SizeBytes: blockdev.Bytes(path), Persistent: v.persistent(), Mounts: mountPoints(path)}
	if r.Persistent {
		r.Link = stableName(v)
	}
	if v.subsystem != nil {
		r.Paths = v.subsystem.Paths
	}
	switch {
	case v.awaited():
		r.State, r.Detail = stateWaiting, "see: journalctl -u "+followUnitName
	case v.subsystem == nil:
		r.State, r.Detail = stateFailed, "the kernel has deleted its paths. "+v.reconnectAdvice()
	case !v.subsystem.Serves():
		r.State, r.Detail = stateUnreachable, "no path leads to its owner. See: clade host check"
	}
	return r
}

func (v *nvmeVolume) reconnectAdvice() string {
	return "Unmount it, then run: " + refusal.Command("host", "connect", v.Name)
}

// probeNVMe describes all volumes, and asks each cluster whether they are still attached.
func probeNVMe(ctx context.Context) (rows []deviceRow, err error) {
	all, err := nvmeVolumes()
	if len(all) == 0 {
		return nil, err
	}
	listed := discoverAll(ctx, fabrics.List())
	for _, v := range all {
		r := v.describe()
		if v.subsystem != nil && listed.ended(v.subsystem) {
			r.State, r.Detail = stateFailed, endedCause+". "+v.reconnectAdvice()
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// removeDevice deletes the volume's paths.
func (v *nvmeVolume) removeDevice(ctx context.Context, force bool) error {
	if v.subsystem == nil {
		return nil
	}
	if !force {
		if err := awaitUnused(ctx, v.device(), forceAdvice(v)); err != nil {
			return err
		}
	}
	return fabrics.Disconnect(ctx, v.subsystem.NQN)
}

// reload returns the volume's current record, or nil if it has been disconnected.
func (v *nvmeVolume) reload() (*nvmeVolume, error) {
	all, err := nvmeVolumes()
	for _, current := range all {
		if current.NGUID == v.NGUID {
			return current, nil
		}
	}
	return nil, err
}

func (v *nvmeVolume) disconnect(ctx context.Context, force bool) error {
	return exclusively(pathsLock(v.NGUID), func() error {
		v, err := v.reload() // the follower may have connected it meanwhile
		if v == nil {
			return err
		}
		if err := v.removeDevice(ctx, force); err != nil {
			return err
		}
		return exclusively(nvmeLock, func() error { return v.forget(ctx) })
	})
}

// forget needs nvmeLock.
func (v *nvmeVolume) forget(ctx context.Context) error {
	v, err := v.reload() // it may have been renamed
	if v == nil {
		return err
	}
	if v.persistent() {
		err = removeLink(v)
	}
	return errors.Join(err, removeFiles(v.file(nvmePersistent), v.file(nvmeConnected)), updateFollower(ctx))
}
