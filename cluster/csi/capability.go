//go:build linux

package csi

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// fileSystems are those that the node service makes, mounts and grows. The first is the default.
var fileSystems = []string{"ext4", "xfs", "ext3"}

// use is how a volume is to be used: a capability that was checked.
type use struct {
	block    bool
	readOnly bool
	shared   bool   // by several nodes at once
	alone    bool   // at one target path only
	fs       string // empty: the one that the volume has, or the default
	options  []string
}

// useOf checks a capability. Its errors have no code, since ValidateVolumeCapabilities returns them as a message.
func useOf(c *spec.VolumeCapability) (use, error) {
	u := use{block: c.GetBlock() != nil, fs: strings.ToLower(c.GetMount().GetFsType())}
	for _, flag := range c.GetMount().GetMountFlags() {
		u.options = append(u.options, flag)
		u.readOnly = u.readOnly || slices.Contains(strings.Split(flag, ","), "ro")
	}
	switch mode := c.GetAccessMode().GetMode(); mode {
	case spec.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, spec.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER:
	case spec.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER:
		u.alone = true
	case spec.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY:
		u.readOnly = true
	case spec.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY:
		u.readOnly, u.shared = true, true
	case spec.VolumeCapability_AccessMode_MULTI_NODE_SINGLE_WRITER, spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER:
		u.shared = true
	default:
		return u, errors.New("a volume capability with a known access mode is needed")
	}
	switch {
	case u.block:
	case c.GetMount() == nil:
		return u, errors.New("the volume capability names neither block nor mount")
	case u.shared:
		return u, errors.New("two nodes that mount one file system destroy it: choose an access mode for one node, or a block volume")
	case u.fs != "" && !slices.Contains(fileSystems, u.fs):
		return u, fmt.Errorf("file system %q: choose one of %s", u.fs, strings.Join(fileSystems, ", "))
	}
	return u, nil
}

// kind says in words what a volume is staged as. Two uses of the same kind can share a mount.
func (u *use) kind() string {
	switch {
	case u.block:
		return "a block device"
	case u.readOnly:
		return "a read-only file system"
	}
	return "a file system"
}

func (u *use) newFileSystem() string { return cmp.Or(u.fs, fileSystems[0]) }

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

// required refuses a request in which one of some fields is empty. It takes their names and values by turns.
func required(fields ...string) error {
	for pair := range slices.Chunk(fields, 2) {
		if pair[1] == "" {
			return invalid("%s is missing", pair[0])
		}
	}
	return nil
}
