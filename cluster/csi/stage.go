//go:build linux

package csi

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
	"clade/cluster/poll"
)

// addressKey is the key of a volume's address, as in e7.1, in the contexts that the controller hands to nodes.
const addressKey = "address"

// absolute checks a path of a request, and returns it in the form that the notes have.
func absolute(field, path string) (string, error) {
	if !filepath.IsAbs(path) || filepath.Clean(path) == "/" {
		return "", invalid("%s %q: an absolute path is needed", field, path)
	}
	return filepath.Clean(path), nil
}

// NodeStageVolume connects a volume to a device, and mounts its file system at the staging path. A block volume leaves that path empty.
func (n *node) NodeStageVolume(ctx context.Context, req *spec.NodeStageVolumeRequest) (*spec.NodeStageVolumeResponse, error) {
	volume := serialOf(req.GetVolumeId())
	if err := required("volume_id", volume); err != nil {
		return nil, err
	}
	staging, err := absolute("staging_target_path", req.GetStagingTargetPath())
	if err != nil {
		return nil, err
	}
	u, err := useOnNode(req, "stage")
	if err != nil {
		return nil, invalid("%v", err)
	}
	all, unlock, err := n.lockSessions(ctx, volume)
	if err != nil {
		return nil, err
	}
	defer unlock()
	published := req.GetPublishContext()
	next, err := n.locate(ctx, volume, published[addressKey], published[listenersKey], staging)
	if err != nil {
		return nil, err
	}
	if _, err := n.stage(ctx, all, next, &u); err != nil {
		return nil, err
	}
	return &spec.NodeStageVolumeResponse{}, nil
}

// locate finds a volume, and returns a session for it that is not connected yet.
func (n *node) locate(ctx context.Context, volume, address, listeners, staging string) (*session, error) {
	if n.transport == blockdev.NVMe {
		return n.discover(ctx, volume, listeners, staging)
	}
	if listeners != "" {
		return nil, status.Errorf(codes.FailedPrecondition, "volume %q is published over NVMe/TCP, but this host "+
			"now uses %s. Stop the workload until the volume is detached, then start it again", volume, n.transport)
	}
	at, err := volref.ParseAddress(address)
	if err != nil {
		if at, err = blockdev.Locate(ctx, n.interfaces, volume); err != nil {
			return nil, err
		}
	}
	s := n.newSession(volume, at, staging)
	_, err = n.ask(ctx, s, nil)
	return s, err
}

// lockSessions locks a volume and returns its sessions. After an error, the volume is not locked.
func (n *node) lockSessions(ctx context.Context, volume string) (all []*session, unlock func(), err error) {
	if unlock, err = n.volumes.lock(ctx, volume); err != nil {
		return nil, nil, err
	}
	if all, err = n.sessions(volume); err != nil {
		unlock()
		return nil, nil, err
	}
	return all, unlock, nil
}

// current returns the session of this boot that is not retired; nil: there is none.
func (n *node) current(all []*session) *session {
	if i := slices.IndexFunc(all, func(s *session) bool { return !s.Retired && s.Boot == n.boot }); i >= 0 {
		return all[i]
	}
	return nil
}

// stage returns a session that works, with its file system mounted. all are the volume's sessions; next has what a new one needs.
func (n *node) stage(ctx context.Context, all []*session, next *session, u *use) (*session, error) {
	// What was begun is finished, or taken back, also if the caller stops waiting: its next call then finds the volume ready.
	ctx = context.WithoutCancel(ctx)
	s := n.current(all)
	if s != nil {
		keep, err := n.reusable(ctx, s, next, u)
		if err == nil && !keep {
			s, err = nil, n.retire(ctx, s)
		}
		if err != nil {
			return nil, err
		}
	}
	if s == nil {
		s = next
		if err := n.begin(ctx, all, s, u); err != nil {
			return nil, err
		}
	}
	if err := n.prepare(ctx, s, u); err != nil {
		return nil, n.giveUp(ctx, s, err)
	}
	if s.Staged {
		return s, nil
	}
	s.Staged = true
	err := s.save()
	for _, old := range all {
		if old != s && old.Staged {
			old.Staged = false
			err = errors.Join(err, old.save(), n.release(ctx, old))
		}
	}
	return s, err
}

// reusable reports whether a session can serve a request. That something is mounted does not say so: the mount may be dead.
func (n *node) reusable(ctx context.Context, s, next *session, u *use) (bool, error) {
	if !s.Staged || !s.Works() || s.subsystemNQN() != next.subsystemNQN() {
		return false, nil
	}
	if err := tryRead(ctx, s.Path()); err != nil {
		// The server of a fenced host takes a moment to exit.
		if poll.Until(ctx, 5*time.Second, func() bool { return !s.Works() }) {
			return false, nil
		}
		return false, err
	}
	switch {
	case s.Staging != next.Staging:
		return false, status.Errorf(codes.FailedPrecondition, "volume %q is staged at %s already", s.Volume, s.Staging)
	case s.Kind != u.kind():
		return false, status.Errorf(codes.AlreadyExists, "volume %q is staged as %s, not as %s", s.Volume, s.Kind, u.kind())
	case s.Block:
		return true, nil
	}
	m, err := mountAt(s.Staging)
	return !s.owns(m) || !hasFailed(m, u.readOnly), err
}

// begin notes a new session, and connects its device.
func (n *node) begin(ctx context.Context, all []*session, s *session, u *use) error {
	for _, old := range all {
		if err := n.retire(ctx, old); err != nil { // finishes what a killed plugin has left: two servers must never run for one volume
			return err
		}
	}
	others, err := n.sessions("")
	if err != nil {
		return err
	}
	for _, o := range others {
		// The driver has one device for an address, so what still holds it would get at this volume.
		if o.Transport == blockdev.AoE && o.Address == s.Address && o.Boot == n.boot &&
			(!o.Retired || len(o.Targets) > 0) {
			return status.Errorf(codes.FailedPrecondition, "%s%s still belongs to an earlier use of volume %q: unpublish and unstage that first (%s %v)",
				volref.Etherd, s.Address, o.Volume, o.Staging, slices.Sorted(maps.Keys(o.Targets)))
		}
	}
	s.Transport, s.Interfaces, s.MACs, s.Boot = n.transport, n.interfaces, n.host.macs, n.boot
	s.Kind, s.Block, s.Targets = u.kind(), u.block, map[string]bool{}
	s.Encrypted = u.encrypted
	n.flushing.Lock()
	err = n.create(s)
	n.flushing.Unlock()
	if err != nil {
		return err
	}
	if err := n.connect(ctx, s); err != nil {
		return n.giveUp(ctx, s, err)
	}
	return nil
}

func (n *node) connect(ctx context.Context, s *session) error {
	if s.NVMe != nil {
		return n.connectNVMe(ctx, s)
	}
	size, err := n.ask(ctx, s, blockdev.Open)
	if err != nil {
		return err
	}
	if s.Transport == blockdev.AoE {
		return s.ConnectAoE(ctx, size)
	}
	return s.StartServer(ctx, "csi", "server", s.Dir, n.cgroup)
}

// giveUp takes back a staging that has failed, since no NodeUnstageVolume need follow. It returns why.
func (n *node) giveUp(ctx context.Context, s *session, why error) error {
	if !s.Staged {
		if err := n.retire(ctx, s); err != nil {
			n.log.Warn("a staging that failed was not taken back", "volume", s.Volume, "err", err)
		}
	}
	return why
}

// prepare makes a connected volume ready for targets.
func (n *node) prepare(ctx context.Context, s *session, u *use) error {
	if s.Encrypted {
		if err := n.unlock(ctx, s, u); err != nil {
			return err
		}
	}
	if s.Block {
		return n.mark(ctx, s, false) // from now on the volume may hold data of any form
	}
	m, err := mountAt(s.Staging)
	switch {
	case err != nil:
		return err
	case m == nil:
		return n.mountStaging(ctx, s, u)
	case !s.owns(m):
		return status.Errorf(codes.AlreadyExists, "%s is mounted at %s, and is not volume %q", m.Source, s.Staging, s.Volume)
	case u.fs != "" && u.fs != m.FSType:
		return status.Errorf(codes.AlreadyExists, "volume %q is staged as %s, not as %s", s.Volume, m.FSType, u.fs)
	}
	return nil
}

// owns reports whether a mount is a file system on the session's device, or its device file.
func (s *session) owns(m *mountinfo.Info) bool {
	if m == nil {
		return false
	}
	return s.isDevice(unix.Mkdev(uint32(m.Major), uint32(m.Minor))) ||
		(s.Block && s.isDevice(blockdev.Number(m.Mountpoint)))
}

// NodeUnstageVolume unmounts a volume and gives its device back.
func (n *node) NodeUnstageVolume(ctx context.Context, req *spec.NodeUnstageVolumeRequest) (*spec.NodeUnstageVolumeResponse, error) {
	volume := serialOf(req.GetVolumeId())
	if err := required("volume_id", volume); err != nil {
		return nil, err
	}
	staging, err := absolute("staging_target_path", req.GetStagingTargetPath())
	if err != nil {
		return nil, err
	}
	all, unlock, err := n.lockSessions(ctx, volume)
	if err != nil {
		return nil, err
	}
	defer unlock()
	for _, s := range all {
		if s.Staging != staging {
			continue
		}
		if s == n.current(all) && s.Works() {
			if err := n.quiesce(s); err != nil {
				return nil, err
			}
		}
		s.Staged = false
		if err := n.retire(context.WithoutCancel(ctx), s); err != nil {
			return nil, err
		}
	}
	n.dropUnnoted(volume)
	if err := n.unmountStray(volume, staging); err != nil {
		return nil, err
	}
	if len(all) == 0 { // the state directory may have been lost
		err = removeMappings(ctx, n.ownPrefix(volume))
	}
	return &spec.NodeUnstageVolumeResponse{}, err
}

// quiesce brings everything that was written through a working session onto the volume.
func (n *node) quiesce(s *session) error {
	if err := s.forgetUnmounted(); err != nil {
		return err
	}
	if len(s.Targets) > 0 {
		return status.Errorf(codes.FailedPrecondition, "volume %q is still published at %v", s.Volume, slices.Sorted(maps.Keys(s.Targets)))
	}
	cached, m, err := s.cachedAt()
	if err != nil {
		return err
	}
	if err := flush(cached); err != nil { // as on a fenced host: waiting does not help
		n.log.Warn("cached writes are lost", "volume", s.Volume, "err", err)
	}
	if m != nil {
		return unmount(m, false)
	}
	return nil
}

// cachedAt returns the path to flush, and the session's staging mount if it has one.
func (s *session) cachedAt() (string, *mountinfo.Info, error) {
	m, err := mountAt(s.Staging)
	if s.owns(m) {
		return s.Staging, m, nil
	}
	return s.dataPath(), nil, err
}
