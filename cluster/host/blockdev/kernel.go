//go:build linux

package blockdev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"clade/cluster/host/machine"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// Number returns the device number of a block device or of a bind mount of one, and otherwise 0.
func Number(path string) uint64 {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0
	}
	return st.Rdev
}

// Sysfs returns the path of a block device's attribute.
func Sysfs(device, name string) string {
	number := Number(device)
	return filepath.Join(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number)), name)
}

func attribute(device, name string) string { return machine.Text(Sysfs(device, name)) }

// Bytes returns the size of a block device, or 0 if it does not exist.
func Bytes(device string) int64 {
	sectors, _ := strconv.ParseInt(attribute(device, "size"), 10, 64)
	return sectors * 512
}

// WithFile calls do with a read-only descriptor of a path.
func WithFile(path string, do func(fd int) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(do(int(f.Fd())), f.Close())
}

// Claimed reports whether a device or one of its partitions is mounted, in any mount namespace, or
// is held by LVM, RAID, LUKS or a program such as mkfs.
func Claimed(device string) bool {
	f, err := os.OpenFile(device, os.O_RDONLY|os.O_EXCL, 0)
	if err == nil {
		_ = f.Close() // nothing was written
	}
	return errors.Is(err, unix.EBUSY)
}

// AwaitUnclaimed waits for a short-lived claim to end, such as the mkfs of a caller that was
// killed.
func AwaitUnclaimed(ctx context.Context, device string) error {
	if poll.Until(ctx, AnswerMax, func() bool { return !Claimed(device) }) {
		return nil
	}
	return refusal.Refuse(refusal.InUse, "",
		"%s is in use on this host: it is mounted elsewhere, or held by LVM, RAID or a program", device)
}
