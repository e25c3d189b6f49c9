//go:build linux

package csi

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
)

// node is the service that makes volumes usable on this host.
type node struct {
	spec.UnimplementedNodeServer
	log        *slog.Logger
	host       host
	logins     logins
	interfaces []string
	listeners  []string           // of --nvme-nodes
	transport  blockdev.Transport // of new sessions
	state      string             // directory of the sessions
	cgroup     string             // of servers; empty: the plugin's
	boot       string
	volumes    locks
	flushing   sync.Mutex // no session begins while a device of the AoE driver is being removed
	deriving   sync.Mutex // see withPassphrase
}

func newNode(ctx context.Context, o *Options, log *slog.Logger) (*node, error) {
	n := &node{log: log, logins: o.logins(), boot: machine.Text("/proc/sys/kernel/random/boot_id")}
	n.host.name = cmp.Or(o.NodeName, strings.TrimLeft(notInName.ReplaceAllString(machine.HostName(), ""), "._-"),
		"host")
	var err error
	if o.overNVMe() {
		n.transport = blockdev.NVMe
		n.listeners = o.NVMeNodes
		err = n.logins.loadDriver()
	} else {
		err = n.findSAN(ctx, o)
	}
	if err != nil {
		return nil, err
	}
	if n.state, err = filepath.Abs(o.StateDir); err == nil {
		err = os.MkdirAll(n.state, 0o700)
	}
	if err != nil {
		return nil, refusal.Fail(refusal.Failed, "Choose another --state-dir.", "%w", err)
	}
	if o.overNVMe() {
		n.host.nqn, err = hostNQN(n.state, n.host.name)
		return n, err
	}
	if o.Cgroup != "" && n.transport != blockdev.AoE {
		if n.cgroup, err = filepath.Abs(o.Cgroup); err == nil {
			_, err = os.Stat(filepath.Join(filepath.Dir(n.cgroup), "cgroup.controllers"))
		}
		if err == nil {
			err = os.MkdirAll(n.cgroup, 0o755)
		}
		if err != nil {
			return nil, refusal.Fail(refusal.Failed, "Name a directory in the host's hierarchy of cgroup v2.",
				"--cgroup %s: %w", o.Cgroup, err)
		}
	}
	return n, nil
}

func (n *node) findSAN(ctx context.Context, o *Options) (err error) {
	if n.interfaces, n.host.macs, err = blockdev.FindInterfaces(ctx, o.Interfaces); err != nil {
		if known := (*refusal.Failure)(nil); errors.As(err, &known) {
			known.Next += "\nA controller needs no SAN: --mode controller. Nor does NVMe/TCP: --transport nvme"
		}
		return err
	}
	const macsMax = 8 // they have to fit into the node id
	if len(n.host.macs) > macsMax {
		return refusal.UsageError("--interface: at most %d", macsMax)
	}
	n.transport, err = blockdev.ChooseTransport(o.Transport, n.interfaces)
	return err
}

// NodeGetInfo implements spec.NodeServer.
func (n *node) NodeGetInfo(context.Context, *spec.NodeGetInfoRequest) (*spec.NodeGetInfoResponse, error) {
	return &spec.NodeGetInfoResponse{NodeId: n.host.id()}, nil
}

// NodeGetCapabilities implements spec.NodeServer.
func (*node) NodeGetCapabilities(context.Context, *spec.NodeGetCapabilitiesRequest) (*spec.NodeGetCapabilitiesResponse, error) {
	out := &spec.NodeGetCapabilitiesResponse{}
	for _, t := range []spec.NodeServiceCapability_RPC_Type{
		spec.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME, spec.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		spec.NodeServiceCapability_RPC_EXPAND_VOLUME, spec.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		spec.NodeServiceCapability_RPC_GET_VOLUME_HEALTH, volumeConditionCapability,
	} {
		out.Capabilities = append(out.Capabilities,
			&spec.NodeServiceCapability{Type: &spec.NodeServiceCapability_Rpc{Rpc: &spec.NodeServiceCapability_RPC{Type: t}}})
	}
	return out, nil
}

// at returns the working session through which a volume is staged or published at a path.
func (n *node) at(volume, path string) (*session, error) {
	if err := required("volume_id", volume, "volume_path", path); err != nil {
		return nil, err
	}
	all, err := n.sessions(serialOf(volume))
	if err != nil {
		return nil, err
	}
	path = filepath.Clean(path)
	missing := status.Errorf(codes.NotFound, "volume %q is not at %s", volume, path)
	for _, s := range all {
		_, published := s.Targets[path]
		// The kubelet names a block volume by a bind mount of its own.
		bound := s.Block && s.isDevice(blockdev.Number(path))
		staged := s.Staged && s.Staging == path
		atPath := published || bound || staged
		if s.Boot != n.boot || !atPath {
			continue
		}
		if s.Retired || !s.Works() {
			missing = status.Errorf(codes.FailedPrecondition, "%s has lost volume %q, %s", path, volume, whyLost)
			continue
		}
		m, err := mountAt(path)
		if err != nil {
			return nil, err
		}
		if bound || (s.Block && path == s.Staging) || s.owns(m) {
			return s, nil
		}
	}
	return nil, missing
}

// NodeGetVolumeStats implements spec.NodeServer. It takes no lock, so that a call that waits for
// the cluster does not delay it.
func (n *node) NodeGetVolumeStats(ctx context.Context, req *spec.NodeGetVolumeStatsRequest) (
	*spec.NodeGetVolumeStatsResponse, error) {
	s, err := n.at(req.GetVolumeId(), req.GetVolumePath())
	if err != nil {
		return nil, err
	}
	c := n.conditionOf(ctx, s)
	stats := &spec.NodeGetVolumeStatsResponse{
		Usage: []*spec.VolumeUsage{{Unit: spec.VolumeUsage_BYTES, Total: blockdev.Bytes(s.dataPath())}}}
	if c.attachTo(stats); s.Block || c.reason != "" { // statfs could block
		return stats, nil
	}
	var st unix.Statfs_t
	if err := unix.Statfs(req.GetVolumePath(), &st); err != nil {
		return nil, &os.PathError{Op: "statfs", Path: req.GetVolumePath(), Err: err}
	}
	stats.Usage = []*spec.VolumeUsage{
		{Unit: spec.VolumeUsage_BYTES, Total: int64(st.Blocks) * st.Bsize, Used: int64(st.Blocks-st.Bfree) * st.Bsize, Available: int64(st.Bavail) * st.Bsize},
		{Unit: spec.VolumeUsage_INODES, Total: int64(st.Files), Used: int64(st.Files - st.Ffree), Available: int64(st.Ffree)},
	}
	return stats, nil
}

// growDevice returns the device's new size.
func (n *node) growDevice(ctx context.Context, s *session, wanted int64) (int64, error) {
	if s.NVMe != nil {
		return s.NVMe.grow(ctx, wanted)
	}
	size, err := n.ask(ctx, s, nil)
	if err != nil {
		return 0, err
	}
	if wanted > size {
		return 0, status.Errorf(codes.OutOfRange, "%s has %d bytes, not %d: ControllerExpandVolume comes first",
			s.Address, size, wanted)
	}
	return size, s.Resize(ctx, size)
}

// NodeExpandVolume grows the device first, and then the file system if there is one.
func (n *node) NodeExpandVolume(ctx context.Context, req *spec.NodeExpandVolumeRequest) (*spec.NodeExpandVolumeResponse, error) {
	unlock, err := n.volumes.lock(ctx, serialOf(req.GetVolumeId()))
	if err != nil {
		return nil, err
	}
	defer unlock()
	s, err := n.at(req.GetVolumeId(), req.GetVolumePath())
	if err != nil {
		return nil, err
	}
	size, err := n.growDevice(ctx, s, req.GetCapacityRange().GetRequiredBytes()+int64(overhead(s.Encrypted)))
	if err == nil && s.Encrypted {
		size, err = s.growMapping()
	}
	if err != nil {
		return nil, err
	}
	if !s.Block {
		m, err := mountAt(s.Staging)
		if err != nil {
			return nil, err
		}
		if !s.owns(m) || hasFailed(m, false) {
			return nil, status.Errorf(codes.FailedPrecondition, "the file system of %s grows only while it is mounted for writing at %s", s.Address, s.Staging)
		}
		if err := growFileSystem(m.FSType, s.dataPath(), s.Staging); err != nil {
			return nil, err
		}
	}
	return &spec.NodeExpandVolumeResponse{CapacityBytes: size}, nil
}
