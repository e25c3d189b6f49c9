package node

import (
	"os"
	"os/user"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// asOwnerOf calls do with the file permissions of a directory's owner, if this process is root's.
// The node runs as that user, who often cannot read a key that root has installed.
func asOwnerOf(dir string, do func()) {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 || ownedBySelf(dir) {
		do()
		return
	}
	owner := info.Sys().(*syscall.Stat_t)
	var groups []int
	if u, err := user.LookupId(strconv.Itoa(int(owner.Uid))); err == nil {
		ids, _ := u.GroupIds() // then only the directory's group counts
		for _, id := range ids {
			if gid, err := strconv.Atoi(id); err == nil {
				groups = append(groups, gid)
			}
		}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		// These calls change only this thread, which ends with the goroutine. If they fail, do
		// finds what root would.
		runtime.LockOSThread()
		_ = unix.Setgroups(groups)
		_ = unix.Setfsgid(int(owner.Gid))
		_ = unix.Setfsuid(int(owner.Uid))
		do()
	}()
	<-done
}
