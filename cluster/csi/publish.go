//go:build linux

package csi

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/moby/sys/mountinfo"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/host/machine"
)

// NodePublishVolume makes a staged volume appear at a target path. If the staged mount has died, it is made anew first: an orchestrator that
// believes a volume to be staged does not stage it again.
func (n *node) NodePublishVolume(ctx context.Context, req *spec.NodePublishVolumeRequest) (*spec.NodePublishVolumeResponse, error) {
	volume := serialOf(req.GetVolumeId())
	if err := required("volume_id", volume); err != nil {
		return nil, err
	}
	target, err := absolute("target_path", req.GetTargetPath())
	if err != nil {
		return nil, err
	}
	u, err := useOnNode(req, "publish")
	if err != nil {
		return nil, invalid("%v", err)
	}
	all, unlock, err := n.lockSessions(ctx, volume)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if s := n.current(all); s != nil && u.alone && s.Works() {
		if err := s.forgetUnmounted(); err != nil {
			return nil, err
		}
		if _, here := s.Targets[target]; !here && len(s.Targets) > 0 {
			return nil, status.Errorf(codes.FailedPrecondition, "volume %q is for a single writer, and is published at %v", volume,
				slices.Sorted(maps.Keys(s.Targets)))
		}
	}
	staging, _ := absolute("", req.GetStagingTargetPath()) // a bad one matches no session
	i := slices.IndexFunc(all, func(s *session) bool { return s.Staged && s.Staging == staging })
	if i < 0 {
		return nil, status.Errorf(codes.FailedPrecondition, "volume %q is not staged at %q: NodeStageVolume comes first", volume, req.GetStagingTargetPath())
	}
	readOnly := u.readOnly || req.GetReadonly()
	if all[i].Kind == (&use{encrypted: u.encrypted}).kind() { // a writable file system can have read-only targets
		u.readOnly, u.options = false, slices.DeleteFunc(u.options, func(o string) bool { return o == "ro" })
	}
	if all[i].Kind != u.kind() {
		return nil, status.Errorf(codes.FailedPrecondition, "volume %q is staged as %s, not as %s", volume, all[i].Kind, u.kind())
	}
	next, err := n.locate(ctx, volume, all[i].Address.String(), req.GetPublishContext()[listenersKey], staging)
	if err != nil {
		return nil, err
	}
	s, err := n.stage(ctx, all, next, &u)
	if err != nil {
		return nil, err
	}
	for _, old := range all {
		if _, had := old.Targets[target]; had && old != s {
			if err := n.unpublish(ctx, old, target); err != nil {
				return nil, err
			}
		}
	}
	return &spec.NodePublishVolumeResponse{}, s.publish(target, readOnly)
}

func (s *session) publish(target string, readOnly bool) error {
	m, err := mountAt(target)
	if err != nil {
		return err
	}
	was, known := s.Targets[target]
	switch {
	case m != nil && (!known || !s.owns(m)):
		return status.Errorf(codes.AlreadyExists, "%s is mounted at %s, and is no target of volume %q", m.Source, target, s.Volume)
	case m != nil && was != readOnly:
		return status.Errorf(codes.AlreadyExists, "volume %q is published at %s with readonly=%t", s.Volume, target, was)
	case m == nil:
		s.Targets[target] = readOnly
		if err := s.save(); err != nil {
			return err
		}
		source, err := s.source(readOnly)
		if err != nil {
			return err
		}
		if err := bind(source, target, s.Block); err != nil {
			return err
		}
	}
	if readOnly && !s.Block {
		return makeReadOnly(target)
	}
	return nil
}

// source returns what is bound to a target.
func (s *session) source(readOnly bool) (string, error) {
	device := s.dataPath()
	switch {
	case !s.Block:
		return s.Staging, nil
	case !readOnly:
		return device, nil
	}
	if view := readOnlyView(device); view != "" {
		return view, nil
	}
	return blockdev.AttachLoop(device, "--read-only")
}

// growView gives the read-only view of a device, if it has one, the device's size.
func growView(device string) (err error) {
	if view := readOnlyView(device); view != "" {
		_, err = machine.Run("losetup", "--set-capacity", view)
	}
	return err
}

// NodeUnpublishVolume flushes a target, unmounts it and removes it. In a shutdown, it is the last
// call that the kubelet waits for. It also succeeds while the cluster does not answer.
func (n *node) NodeUnpublishVolume(ctx context.Context, req *spec.NodeUnpublishVolumeRequest) (*spec.NodeUnpublishVolumeResponse, error) {
	volume := serialOf(req.GetVolumeId())
	if err := required("volume_id", volume); err != nil {
		return nil, err
	}
	target, err := absolute("target_path", req.GetTargetPath())
	if err != nil {
		return nil, err
	}
	all, unlock, err := n.lockSessions(ctx, volume)
	if err != nil {
		return nil, err
	}
	defer unlock()
	for _, s := range all {
		readOnly, has := s.Targets[target]
		if !has {
			continue
		}
		if !readOnly && n.works(s) {
			if err := n.writeBack(ctx, s); err != nil {
				return nil, err
			}
		}
		if err := n.unpublish(context.WithoutCancel(ctx), s, target); err != nil {
			return nil, err
		}
	}
	if err := n.unmountStray(volume, target); err != nil {
		return nil, err
	}
	if m, err := mountAt(target); err != nil || m != nil { // it is not this volume's
		return &spec.NodeUnpublishVolumeResponse{}, err
	}
	return &spec.NodeUnpublishVolumeResponse{}, removeTarget(target)
}

// removeTarget removes what bind has made: an empty directory or an empty file, never data.
func removeTarget(target string) error {
	st, err := os.Lstat(target)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !st.IsDir() && (!st.Mode().IsRegular() || st.Size() > 0):
		return status.Errorf(codes.FailedPrecondition, "%s was not made by this plugin, and is not removed", target)
	}
	return os.Remove(target)
}

func (n *node) unpublish(ctx context.Context, s *session, target string) error {
	m, err := mountAt(target)
	if err != nil {
		return err
	}
	if s.Boot == n.boot && s.owns(m) {
		if err := unmount(m, s.Retired || !s.Works()); err != nil {
			return err
		}
	}
	delete(s.Targets, target)
	if err := s.save(); err != nil || !s.Retired {
		return err
	}
	return n.release(ctx, s)
}

// unmountStray removes a mount at a path that the orchestrator says is the volume's, although no notes say so: they were lost, or the device is gone.
// A mount of another volume stays, and so does one that cannot be of a volume at all.
func (n *node) unmountStray(volume, path string) error {
	m, err := mountAt(path)
	if err != nil || m == nil {
		return err
	}
	all, err := n.sessions("")
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(s *session) bool { return s.Boot == n.boot && s.owns(m) }) || !mayBeOf(m, volume) {
		return nil
	}
	n.log.Warn("a mount of which there are no notes is removed", "volume", volume, "path", path, "source", m.Source)
	return unmount(m, false)
}

// mayBeOf judges a mount by its device. AoE and NBD devices do not say which volume they have.
func mayBeOf(m *mountinfo.Info, volume string) bool {
	device := m.Source
	if blockdev.Number(m.Mountpoint) != 0 {
		device = "/dev" + m.Root
	}
	if name := mappingNameOf(device); name != "" {
		return strings.HasPrefix(name, mappingPrefix+sessionPrefix(volume))
	}
	isVolume := func(s *fabrics.Subsystem) bool { return s.Device == device && s.Serial == volume }
	return blockdev.MayBelongTo(device, sessionPrefix(volume)) || slices.ContainsFunc(fabrics.List(), isVolume)
}
