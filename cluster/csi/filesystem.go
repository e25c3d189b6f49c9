//go:build linux

package csi

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/machine"
)

// noZeroing keeps ext4 from zeroing unused inode tables. Encrypted zeros would allocate 16 GiB per
// TiB of a thin volume. The checksummed group descriptors say which inodes are unused.
const noZeroing = "noinit_itable"

// mountStaging mounts the volume's file system at the staging path. It makes one if the volume is blank. A session that was staged before may
// still have its file system mounted elsewhere, at a target or in another mount namespace, so that is neither made nor checked again.
func (n *node) mountStaging(ctx context.Context, s *session, u *use) error {
	device := s.dataPath()
	if s.NVMe != nil { // while the device is open, no other volume can get its name
		held, err := os.Open(device)
		if err != nil {
			return err
		}
		defer held.Close() //nolint:errcheck // nothing is written to it
	}
	first := !s.Staged
	if first {
		if err := blockdev.AwaitUnclaimed(ctx, device); err != nil {
			return err
		}
	}
	found, err := signature(device)
	if err != nil {
		return err
	}
	if (found == "" && first) || s.newHeader { // noise can resemble a signature
		found = u.newFileSystem()
		if err := n.format(ctx, s, u); err != nil {
			return err
		}
	}
	if !slices.Contains(fileSystems, found) || (u.fs != "" && u.fs != found) {
		return status.Errorf(codes.FailedPrecondition, "%s holds %s, not %s, and is not formatted: ask for what it holds, or use it as a block volume",
			s.Address, cmp.Or(found, "no known format"), u.newFileSystem())
	}
	if err := n.mark(ctx, s, false); err != nil {
		return err
	}
	options := slices.Clone(u.options)
	if found == "xfs" {
		options = append(options, "nouuid") // a clone has the UUID of its source, which may be mounted here
	}
	if found == "ext4" && s.Encrypted {
		options = slices.Insert(options, 0, noZeroing)
	}
	if u.readOnly {
		options = append(options, "ro")
	} else if found != "xfs" && first {
		if err := checkExt(device); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(s.Staging, 0o750); err != nil {
		return err
	}
	list := cmp.Or(strings.Join(options, ","), "defaults")
	if _, err := machine.Run("mount", "-t", found, "-o", list, device, s.Staging); err != nil {
		return err
	}
	if !u.readOnly { // a clone may be larger than its source
		if err := growFileSystem(found, device, s.Staging); err != nil {
			n.log.Warn("the file system does not fill its volume", "volume", s.Volume, "err", err)
		}
	}
	return nil
}

func (n *node) format(ctx context.Context, s *session, u *use) error {
	device := s.dataPath()
	fs := u.newFileSystem()
	if u.readOnly {
		return status.Errorf(codes.FailedPrecondition, "%s has no file system, and none is made for read-only use", s.Address)
	}
	if err := machine.NeedProgram("mkfs." + fs); err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	interrupted, err := n.marked(ctx, s)
	if err != nil {
		return err
	}
	if !interrupted && !s.newHeader {
		const advice = "use it as a block volume, or repair its file system"
		if s.Encrypted {
			return status.Errorf(codes.FailedPrecondition, "%s has no file system inside its encryption, but may hold "+
				"data, and is not formatted: %s", s.Address, advice)
		}
		if err := n.checkBlank(ctx, s, "file system", advice); err != nil {
			return err
		}
		if err := n.mark(ctx, s, true); err != nil {
			return err
		}
	}
	extended := "nodiscard"
	if s.Encrypted { // under a new key, no old journal entry is readable
		extended += ",lazy_itable_init=1,lazy_journal_init=1"
	}
	args := []string{"-q", "-F", "-m", "0", "-E", extended, device}
	if fs == "xfs" {
		args = []string{"-q", "-f", "-K", device}
	}
	if _, err := machine.Run("mkfs."+fs, args...); err != nil {
		return err
	}
	n.log.Info("formatted", "volume", s.Volume, "address", s.Address, "fs", fs)
	return flush(device)
}

// signature names what blkid recognizes on a device; empty: nothing.
func signature(device string) (string, error) {
	out, err := machine.Run("blkid", "-p", "-o", "export", device)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == 2 { // it also says so if it cannot read; then firstData fails
		return "", nil
	}
	if err != nil {
		return "", err
	}
	values := map[string]string{}
	for _, line := range strings.Split(out, "\n") {
		key, value, _ := strings.Cut(line, "=")
		values[key] = value
	}
	if values["TYPE"] == "xfs" {
		const inProgress = 126 // mkfs.xfs writes the superblock first, and clears this byte last
		if head, err := readHead(device); err != nil || head[inProgress] != 0 {
			return "", err
		}
	}
	if values["TYPE"] == "" && values["PTTYPE"] != "" {
		return "a partition table", nil
	}
	return values["TYPE"], nil
}

// checkExt repairs what is safe to repair without a question, as a boot would. Without CAP_SYS_RESOURCE the kernel does not grow a mounted ext4,
// so then it is grown here.
func checkExt(device string) error {
	grow := false
	if held, err := mayGrowMountedExt(); err == nil && !held {
		head, err := readHead(device)
		if err != nil {
			return err
		}
		super := head[1024:]
		blocks := int64(binary.LittleEndian.Uint32(super[0x4:])) | int64(binary.LittleEndian.Uint32(super[0x150:]))<<32
		grow = blocks<<(10+binary.LittleEndian.Uint32(super[0x18:]))+1<<20 <= blockdev.Bytes(device)
	}
	args := []string{"-p", device}
	if grow {
		args = []string{"-p", "-f", device} // resize2fs insists on it
	}
	_, err := machine.Run("e2fsck", args...)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() > 0 && exit.ExitCode() < 4 { // it has repaired something
		err = nil
	}
	if err == nil && grow {
		_, err = machine.Run("resize2fs", device)
	}
	return err
}

func mayGrowMountedExt() (bool, error) {
	var data [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0])
	return data[0].Effective&(1<<unix.CAP_SYS_RESOURCE) != 0, err
}

// growFileSystem lets a mounted file system fill its device. It does nothing to one that does.
func growFileSystem(fs, device, mounted string) error {
	if fs == "xfs" {
		_, err := machine.Run("xfs_growfs", "-d", mounted)
		return err
	}
	err := growMountedExt(device, mounted)
	if held, _ := mayGrowMountedExt(); err != nil && !held {
		return status.Errorf(codes.FailedPrecondition, "the plugin lacks CAP_SYS_RESOURCE, so %s grows only when the volume is staged again: %v", fs, err)
	}
	return err
}

// growMountedExt suspends noZeroing, under which the kernel would zero all new inode tables.
func growMountedExt(device, mounted string) error {
	m, err := mountAt(mounted)
	if err != nil {
		return err
	}
	remount := func(option string) (err error) {
		if m != nil && strings.Contains(m.VFSOptions, noZeroing) {
			_, err = machine.Run("mount", "-o", "remount,"+option, mounted)
		}
		return err
	}
	if err := remount("init_itable"); err != nil {
		return err
	}
	_, err = machine.Run("resize2fs", device)
	return errors.Join(err, remount(noZeroing))
}
