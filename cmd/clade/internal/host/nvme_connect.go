//go:build linux

package host

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"net/netip"
	"path/filepath"
	"time"

	"clade/cluster/core/nvme/target"
	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/ctl"
)

// wantsNVMe reports whether the flags, or an earlier connection of the volume, select NVMe.
func (o *connectOptions) wantsNVMe(volume string) (bool, error) {
	hasFlags := len(o.nodes) > 0 || o.keyFile != "" || o.digests != fabrics.Digests{}
	switch {
	case o.transport == string(blockdev.NVMe) || (o.transport == "auto" && hasFlags):
		if len(o.Interfaces) > 0 {
			return false, refusal.UsageError("--interface does not apply to NVMe, which follows this host's IP routes")
		}
		return true, nil
	case hasFlags:
		return false, refusal.UsageError("--nvme, --key-file and digests need --transport nvme")
	case o.transport != "auto" || len(o.Interfaces) > 0 || connectedOverSAN(volume):
		return false, nil
	}
	known, err := findNVMe(volume)
	return known != nil, err
}

func (o *connectOptions) connectNVMe(ctx context.Context, arg string) (row deviceRow, err error) {
	nodes, err := fabrics.ParseNodes(ctx, o.nodes)
	if err != nil {
		return row, err
	}
	if err := fabrics.Load(); err != nil {
		return row, err
	}
	found, err := o.locateAdmitted(ctx, func() (*fabrics.Volume, error) { return o.locate(ctx, nodes, arg) }, arg)
	if err != nil {
		return row, err
	}
	if err := found.AwaitUnused(ctx, fabrics.Host{NQN: fabrics.LocalNQN()}); err != nil {
		return row, err
	}
	err = exclusively(pathsLock(hex.EncodeToString(found.NGUID[:])), func() error {
		v, err := o.connectPaths(ctx, found)
		if err != nil {
			return err
		}
		return exclusively(nvmeLock, func() (err error) {
			o.refresh(v)
			if o.persistent || v.persistent() {
				err = v.persist(ctx)
			}
			row = v.describe()
			return errors.Join(err, v.shareKey(ctx, o.keyFile != ""), updateFollower(ctx))
		})
	})
	return row, err
}

// refresh adopts what the connect of another volume may have changed in v's record while this
// command did not hold nvmeLock.
func (o *connectOptions) refresh(v *nvmeVolume) {
	current, _ := v.reload() // the next reader of the records reports the error
	if current == nil {
		return
	}
	v.Name = current.Name
	if o.keyFile == "" {
		v.KeyFile = current.KeyFile
	}
}

// connectPaths needs the volume's pathsLock.
func (o *connectOptions) connectPaths(ctx context.Context, found *fabrics.Volume) (*nvmeVolume, error) {
	v, err := recordOf(found, o.keyFile)
	if err != nil {
		return nil, err
	}
	v.Digests = cmp.Or(o.digests, v.Digests)
	if len(o.nodes) > 0 {
		v.Names = o.nodes
	}
	if err := v.claimName(ctx, o.persistent); err != nil {
		return nil, err
	}
	return v, v.connect(ctx, found, o.timeout, func() error {
		o.refresh(v)
		if other, err := v.namesake(); other != nil || err != nil { // connected in the meantime
			return cmp.Or(err, v.nameTaken())
		}
		return v.save(nvmeConnected)
	})
}

// locate asks the nodes of --nvme, or else those that the admin API names.
func (o *connectOptions) locate(ctx context.Context, nodes []netip.AddrPort, arg string) (*fabrics.Volume, error) {
	h, err := fabrics.LocalHost(o.keyFile)
	if err != nil {
		return nil, err
	}
	if len(nodes) > 0 {
		return fabrics.Locate(ctx, h, nodes, arg)
	}
	listeners, volume, err := o.finder.FindNVMe(ctx, arg)
	if errors.Is(err, ctl.ErrNoAPI) {
		return locateInKnownCluster(ctx, h, arg)
	}
	if err == nil {
		nodes, err = fabrics.ParseNodes(ctx, listeners)
	}
	if err != nil {
		return nil, err
	}
	return fabrics.Cluster{Nodes: nodes, Volumes: []string{volume.Serial}}.Locate(ctx, h, volume.Address)
}

func locateInKnownCluster(ctx context.Context, h fabrics.Host, arg string) (*fabrics.Volume, error) {
	known, err := findNVMe(arg)
	if err != nil {
		return nil, err
	}
	if known != nil {
		found, err := known.cluster().Locate(ctx, h, arg)
		if refusal.CodeOf(err) == refusal.NotFound {
			if renamed, _ := known.cluster().Locate(ctx, h, known.NGUID); renamed != nil {
				return renamed, nil
			}
		}
		return found, err
	}
	if clusters := fabrics.ByLogin(fabrics.List()); len(clusters) == 1 {
		return fabrics.ClusterOf(clusters[0]...).Locate(ctx, h, arg)
	}
	return nil, refusal.Fail(refusal.Usage, "Add the NVMe address of any node, as in: "+
		refusal.Command("host", "connect", arg, "--nvme", "10.0.1.11"), "this host does not know which cluster to ask")
}

// recordOf returns the volume's existing record, brought up to date, or a new one.
func recordOf(found *fabrics.Volume, keyFile string) (*nvmeVolume, error) {
	all, err := nvmeRecords()
	if err != nil {
		return nil, err
	}
	v := &nvmeVolume{Name: cmp.Or(found.Name, found.Address), NGUID: hex.EncodeToString(found.NGUID[:])}
	for _, known := range all {
		if known.NGUID == v.NGUID {
			v = known
		}
	}
	v.Address = found.Address
	v.Serial = found.Serial
	v.Nodes = found.Ports
	v.Cluster = target.ClusterOf(found.NQN)
	if keyFile != "" {
		v.KeyFile, err = filepath.Abs(keyFile)
	}
	return v, err
}

// connect needs the volume's pathsLock. It calls record with nvmeLock, once the device works.
func (v *nvmeVolume) connect(ctx context.Context, found *fabrics.Volume, timeout time.Duration,
	record func() error) error {
	h, err := fabrics.LocalHost(v.KeyFile)
	if err != nil {
		return err
	}
	if old := found.Predecessor(); old != nil { // its file system must not outlive it unnoticed
		if err := awaitUnused(ctx, old.Device, ""); err != nil {
			return err
		}
	}
	isNew := fabrics.Find(found.NQN) == nil
	if v.subsystem, err = fabrics.Connect(ctx, h, found, v.Digests, timeout); err == nil {
		err = exclusively(nvmeLock, record)
	}
	if err != nil && isNew {
		return errors.Join(err, fabrics.Disconnect(context.WithoutCancel(ctx), found.NQN))
	}
	return err
}

// shareKey updates the keys of the cluster's other volumes, because a host has one key per cluster.
// With newFile, they also adopt the volume's key file. It needs nvmeLock.
func (v *nvmeVolume) shareKey(ctx context.Context, newFile bool) error {
	all, err := nvmeVolumes()
	for _, other := range all {
		if other.currentCluster() != v.Cluster {
			continue
		}
		if newFile && other.KeyFile != v.KeyFile {
			other.KeyFile = v.KeyFile
			err = errors.Join(err, other.update())
		}
		if other.KeyFile == v.KeyFile {
			err = errors.Join(err, other.applyKey(ctx))
		}
	}
	return err
}

// currentCluster prefers the kernel's knowledge to the record, which may lack the ID.
func (v *nvmeVolume) currentCluster() string {
	if v.subsystem == nil {
		return v.Cluster
	}
	return target.ClusterOf(v.subsystem.NQN)
}

// applyKey gives the volume's paths the key in its key file.
func (v *nvmeVolume) applyKey(ctx context.Context) error {
	if v.subsystem == nil {
		return nil
	}
	return v.subsystem.ReloadKey(ctx, v.KeyFile)
}

// persist waits until the device has its stable name.
func (v *nvmeVolume) persist(ctx context.Context) error {
	if at, err := volref.ParseAddress(v.Name); err == nil && (isPersistent(at) || hasUnit(runtimeUnits, at)) {
		return refusal.Refuse(refusal.Exists, "Give the volume a name: clade volume rename --help",
			"%s belongs to a connection with another transport", stableName(v))
	}
	if err := errors.Join(v.save(nvmePersistent), v.link()); err != nil {
		return err
	}
	linked := func() bool { return blockdev.Number(stableName(v)) == blockdev.Number(v.device()) }
	if !poll.Until(ctx, 3*blockdev.AnswerMax, linked) {
		return refusal.Fail(refusal.Failed, "See: journalctl -u systemd-udevd",
			"udev has not created %s", stableName(v))
	}
	return nil
}
