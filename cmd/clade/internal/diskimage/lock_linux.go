package diskimage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"clade/cluster/refusal"
	"clade/store/device"
)

// QEMU announces each way in which it uses an image by a shared lock on byte qemuUses+way, and each
// way that it denies to others on byte qemuDenies+way.
const (
	qemuUses   = 100
	qemuDenies = 200

	qemuRead   = 0
	qemuWrite  = 1
	qemuResize = 3
)

// lock fails if a source is mounted or a virtual machine can write to it, because a copy would lack
// the writes that are still cached. Until unlock is called, QEMU cannot open the source for
// writing, and a device cannot be mounted.
func lock(file *os.File, info fs.FileInfo, path string) (unlock func(), _ error) {
	self := fmt.Sprint("/proc/self/fd/", file.Fd()) // standard input has no other name
	if holder := device.HeldAs(self); holder != "" {
		return nil, deviceInUse(holder, "it is mounted or in use as "+holder)
	}
	var exclusive *os.File
	if info.Mode()&fs.ModeDevice != 0 {
		var err error
		// Other errors say nothing: a process may inherit a device that it cannot open itself.
		if exclusive, err = os.OpenFile(self, os.O_RDONLY|os.O_EXCL, 0); errors.Is(err, unix.EBUSY) {
			return nil, deviceInUse(path, "it is mounted or in use")
		}
	}
	unlock = func() {
		_ = exclusive.Close() // it may be nil
		_ = unix.FcntlFlock(file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK})
	}
	if !lockLikeQEMU(file) {
		unlock()
		return nil, refusal.Refuse(refusal.InUse, "Shut down the virtual machine. To find the process: "+
			refusal.Shell("fuser", "-v", path), "it is in use: QEMU or another program has locked it for writing")
	}
	return unlock, nil
}

func deviceInUse(path, why string) error {
	return refusal.Refuse(refusal.InUse, "Unmount it, or stop what uses it. See: "+refusal.Shell("lsblk", path),
		"%s", why)
}

// lockLikeQEMU takes the locks of "qemu-img convert", and reports whether they conflict with no
// others. On a file system without locks, nothing conflicts.
func lockLikeQEMU(file *os.File) bool {
	for _, offset := range []int64{qemuUses + qemuRead, qemuDenies + qemuWrite, qemuDenies + qemuResize} {
		err := unix.FcntlFlock(file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: offset, Len: 1})
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
			return false
		}
	}
	for _, offset := range []int64{qemuDenies + qemuRead, qemuUses + qemuWrite, qemuUses + qemuResize} {
		other := unix.Flock_t{Type: unix.F_WRLCK, Start: offset, Len: 1}
		if unix.FcntlFlock(file.Fd(), unix.F_OFD_GETLK, &other) == nil && other.Type != unix.F_UNLCK {
			return false
		}
	}
	return true
}
