//go:build linux

package csi

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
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

	encrypted  bool
	passphrase string // only in the node service
	discard    bool   // discards pass through the encryption
}

// useOf checks a capability. Its errors have no code, since ValidateVolumeCapabilities returns them as a message.
func useOf(c *spec.VolumeCapability, encrypted bool) (use, error) {
	u := use{block: c.GetBlock() != nil, fs: strings.ToLower(c.GetMount().GetFsType()), encrypted: encrypted}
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
	case u.shared && encrypted:
		return u, errors.New("an encrypted volume needs an access mode for one node, such as ReadWriteOnce: " +
			"two nodes could format it simultaneously")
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

// nodeRequest is a request that may have to stage a volume.
type nodeRequest interface {
	GetVolumeId() string
	GetVolumeCapability() *spec.VolumeCapability
	GetVolumeContext() map[string]string
	GetPublishContext() map[string]string
	GetSecrets() map[string]string
}

// useOnNode is useOf with what unlocks an encrypted volume. call is "stage" or "publish".
func useOnNode(req nodeRequest, call string) (use, error) {
	id := req.GetVolumeId()
	u, err := useOf(req.GetVolumeCapability(), isEncryptedID(id))
	if err != nil {
		return u, err
	}
	if u.encrypted {
		u.discard = req.GetPublishContext()[discardKey] != ""
		u.passphrase, err = passphraseIn(req.GetSecrets(), call)
	} else if wanted, _ := strconv.ParseBool(req.GetVolumeContext()[encryptedKey]); wanted {
		err = fmt.Errorf("the attribute %s requires the volumeHandle %q", encryptedKey, VolumeID(id, true))
	}
	return u, err
}

// kind says in words what a volume is staged as. Two uses of the same kind can share a mount.
func (u *use) kind() string {
	article := "a "
	if u.encrypted {
		article = "an encrypted "
	}
	switch {
	case u.block:
		return article + "block device"
	case u.readOnly:
		return article + "read-only file system"
	}
	return article + "file system"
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
