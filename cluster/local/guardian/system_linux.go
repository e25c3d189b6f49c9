package guardian

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// workerAttributes gives a worker a process group of its own: an interrupt at the terminal reaches it through the guardian only. The pidfd comes
// from clone itself, so it can never mean another process.
func workerAttributes(pidfd *int) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{PidFD: pidfd, Setpgid: true}
}

// localFileSystem reports whether flock on fd is the business of this kernel alone. Only what is known to be local counts.
func localFileSystem(fd int) bool {
	var st unix.Statfs_t
	if unix.Fstatfs(fd, &st) != nil {
		return false
	}
	switch st.Type & 0xFFFFFFFF {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC & 0xFFFFFFFF, unix.TMPFS_MAGIC,
		unix.OVERLAYFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC & 0xFFFFFFFF, unix.RAMFS_MAGIC, zfsSuperMagic, bcachefsSuperMagic:
		return true
	}
	return false
}

// Magics that golang.org/x/sys does not name.
const (
	zfsSuperMagic      = 0x2FC12FC1
	bcachefsSuperMagic = 0xCA451A4E
)
