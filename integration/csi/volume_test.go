package csi

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/integration/wait"
)

// volume is an orchestrator's record of a volume. Its methods make the CSI calls.
type volume struct {
	*site
	name, id   string
	size       int64
	capability *spec.VolumeCapability
	parameters map[string]string
	source     *spec.VolumeContentSource
	context    map[string]string // from ControllerPublishVolume
	secrets    map[string]string
	readOnly   bool
	pod        string // names the target
}

const (
	oneNode   = spec.VolumeCapability_AccessMode_SINGLE_NODE_WRITER
	manyNodes = spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
)

// capability returns a mount capability for fs, or a block capability if fs is "block".
func capability(fs string, mode spec.VolumeCapability_AccessMode_Mode) *spec.VolumeCapability {
	c := &spec.VolumeCapability{AccessMode: &spec.VolumeCapability_AccessMode{Mode: mode}}
	if c.AccessType = (&spec.VolumeCapability_Mount{Mount: &spec.VolumeCapability_MountVolume{FsType: fs}}); fs == "block" {
		c.AccessType = &spec.VolumeCapability_Block{Block: &spec.VolumeCapability_BlockVolume{}}
	}
	return c
}

func (s *site) volume(name, fs string, mode spec.VolumeCapability_AccessMode_Mode) *volume {
	return &volume{site: s, name: name, size: 16 * mib, capability: capability(fs, mode), pod: "pod"}
}

// as returns a copy of the volume with the capability for fs.
func (v *volume) as(fs string) *volume {
	w := *v
	w.capability = capability(fs, v.capability.GetAccessMode().GetMode())
	return &w
}

func (v *volume) block() bool            { return v.capability.GetBlock() != nil }
func (v *volume) staging(h *host) string { return filepath.Join(h.dir, "staging", v.name) }
func (v *volume) target(h *host) string  { return filepath.Join(h.dir, v.pod, v.name) }

func (v *volume) create() error {
	out, err := v.api().CreateVolume(within(v.t), &spec.CreateVolumeRequest{Name: v.name, CapacityRange: &spec.CapacityRange{RequiredBytes: v.size},
		VolumeCapabilities: []*spec.VolumeCapability{v.capability}, Parameters: v.parameters, VolumeContentSource: v.source})
	if err != nil {
		return err
	}
	if got := out.GetVolume(); (v.id != "" && v.id != got.GetVolumeId()) || got.GetCapacityBytes() < v.size {
		v.t.Fatalf("created again, %s of %d bytes is %v", v.id, v.size, got)
	}
	v.id, v.size = out.GetVolume().GetVolumeId(), out.GetVolume().GetCapacityBytes()
	return nil
}

func (v *volume) remove() error {
	_, err := v.api().DeleteVolume(within(v.t), &spec.DeleteVolumeRequest{VolumeId: v.id})
	return err
}

func (v *volume) attach(h *host) error {
	out, err := v.api().ControllerPublishVolume(within(v.t), &spec.ControllerPublishVolumeRequest{VolumeId: v.id, NodeId: h.id,
		VolumeCapability: v.capability})
	if err == nil {
		v.context = out.GetPublishContext()
	}
	return err
}

func (v *volume) detach(h *host) error {
	_, err := v.api().ControllerUnpublishVolume(within(v.t), &spec.ControllerUnpublishVolumeRequest{VolumeId: v.id, NodeId: h.id})
	return err
}

func (v *volume) stage(h *host) error {
	_, err := h.api().NodeStageVolume(within(v.t), &spec.NodeStageVolumeRequest{VolumeId: v.id, PublishContext: v.context,
		StagingTargetPath: v.staging(h), VolumeCapability: v.capability, Secrets: v.secrets})
	return err
}

func (v *volume) unstage(h *host) error {
	_, err := h.api().NodeUnstageVolume(within(v.t), &spec.NodeUnstageVolumeRequest{VolumeId: v.id, StagingTargetPath: v.staging(h)})
	return err
}

func (v *volume) publish(h *host) error {
	_, err := h.api().NodePublishVolume(within(v.t), &spec.NodePublishVolumeRequest{VolumeId: v.id, PublishContext: v.context,
		StagingTargetPath: v.staging(h), TargetPath: v.target(h), VolumeCapability: v.capability,
		Readonly: v.readOnly, Secrets: v.secrets})
	return err
}

func (v *volume) unpublish(h *host) error {
	_, err := h.api().NodeUnpublishVolume(within(v.t), &spec.NodeUnpublishVolumeRequest{VolumeId: v.id, TargetPath: v.target(h)})
	return err
}

func (v *volume) grow(size int64) error {
	out, err := v.api().ControllerExpandVolume(within(v.t), &spec.ControllerExpandVolumeRequest{VolumeId: v.id,
		CapacityRange: &spec.CapacityRange{RequiredBytes: size}})
	if err == nil {
		if v.size = size; out.GetCapacityBytes() != size || !out.GetNodeExpansionRequired() {
			v.t.Fatalf("grown to %d bytes: %v", size, out)
		}
	}
	return err
}

func (v *volume) follow(h *host) error {
	_, err := h.api().NodeExpandVolume(within(v.t), &spec.NodeExpandVolumeRequest{VolumeId: v.id, VolumePath: v.target(h),
		CapacityRange: &spec.CapacityRange{RequiredBytes: v.size}})
	return err
}

func (v *volume) usage(h *host) (*spec.VolumeUsage, error) {
	out, err := h.api().NodeGetVolumeStats(within(v.t), &spec.NodeGetVolumeStatsRequest{VolumeId: v.id, VolumePath: v.target(h)})
	if err != nil {
		return nil, err
	}
	return out.GetUsage()[0], nil
}

// fills checks that the target has the volume's size, minus file system overhead.
func (v *volume) fills(h *host) {
	v.t.Helper()
	u, err := v.usage(h)
	must(v.t, err)
	if u.GetTotal() > v.size || u.GetTotal() < v.size*7/10 || (v.block() && u.GetTotal() != v.size) {
		v.t.Fatalf("%s has %d bytes, and on its host: %v", v.name, v.size, u)
	}
}

// patiently retries a call while it fails with a transient error.
func (s *site) patiently(call func() error) {
	s.t.Helper()
	wait.NoError(s.t, func() error {
		s.t.Helper()
		err := call()
		if err != nil && status.Code(err) != codes.Unavailable && !strings.Contains(err.Error(), "has not closed it") {
			s.t.Fatal(err)
		}
		return err
	})
}

func (v *volume) on(h *host, calls ...func(*host) error) {
	v.t.Helper()
	for _, call := range calls {
		v.patiently(func() error { return call(h) })
	}
}

func (v *volume) bring(h *host) { v.t.Helper(); v.on(h, v.attach, v.stage, v.publish) }
func (v *volume) take(h *host)  { v.t.Helper(); v.on(h, v.unpublish, v.unstage, v.detach) }

// piece returns dd's arguments for one numbered MiB: a range of a block volume, or a separate file.
// key is "if" or "of".
func (v *volume) piece(h *host, key string, n int64) string {
	if !v.block() {
		return fmt.Sprintf("%s=%s/%d bs=1M count=1", key, v.target(h), n)
	}
	if key == "if" {
		return fmt.Sprintf("if=%s bs=1M count=1 skip=%d iflag=direct", v.target(h), n)
	}
	return fmt.Sprintf("of=%s bs=1M count=1 seek=%d oflag=direct", v.target(h), n)
}

// pattern returns a command that prints 1 MiB of a repeated word.
func pattern(word string) string {
	return "yes " + word + " | head -c " + strconv.Itoa(mib)
}

// writing is a script that writes a piece durably.
func (v *volume) writing(h *host, n int64, word string) string {
	return fmt.Sprintf("%s | dd %s iflag=fullblock conv=fsync,notrunc", pattern(word), v.piece(h, "of", n))
}

func (v *volume) write(h *host, n int64, word string) { v.t.Helper(); h.sh(v.writing(h, n, word)) }

func (v *volume) holds(h *host, n int64, word string) {
	v.t.Helper()
	read := "dd " + v.piece(h, "if", n) + " 2> /dev/null"
	if sums := strings.Fields(h.sh(read + " | md5sum; " + pattern(word) + " | md5sum")); sums[0] != sums[2] {
		v.t.Fatalf("piece %d of %s is not %q, it begins with: %q", n, v.name, word, h.sh(read+" | head -c 40"))
	}
}
