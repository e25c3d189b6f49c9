package disks

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/refusal"
	"clade/store"
	"clade/store/device"
)

// Advice about disks that cannot be used. Any of them may hold the only copy of data, so no advice here destroys anything.

// headlessError says that only a disk's beginning was overwritten.
type headlessError struct{ left *store.Remains }

func (e *headlessError) Error() string {
	return "its beginning was " + e.left.Damage() + "; its data is intact"
}

// remedy says what to do about a disk that cannot be used.
func remedy(d *diskpolicy.Disk, err error) string {
	lost, moved := "clade disk replace DISK PATH (clade disk list shows its number)", ""
	if d.Ident.Disk != 0 {
		lost = fmt.Sprintf("clade disk replace %d PATH", d.Ident.Disk)
		moved = fmt.Sprintf("if it has another name now (see lsblk): clade disk attach %d PATH", d.Ident.Disk)
	}
	var headless *headlessError
	switch {
	case errors.As(err, &headless):
		return "write it back: clade disk repair " + refusal.Quote(d.Path)
	case noRoom(err):
		return "free up space on its file system: the node then uses the disk again automatically"
	case errors.Is(err, fs.ErrNotExist) && d.Ident.Disk != 0:
		return "connect the disk again: the node then uses it automatically; " + moved +
			"; if it is lost, replace it with an empty disk: " + lost
	case errors.Is(err, fs.ErrNotExist):
		return "connect the disk, or remove its path from disks.json in the data directory and restart the node"
	case errors.As(err, new(*twiceError)):
		return "remove one of the two paths from disks.json in the data directory, or from disks in config.toml, and restart the node"
	case errors.Is(err, device.ErrLocked):
		return refusal.EndUse(d.Path) + ": the node then uses the disk again automatically"
	case errors.Is(err, os.ErrPermission):
		return giveAccess(d.Path) + ": the node then uses the disk again automatically"
	case errors.Is(err, store.ErrNotFormatted) && d.Ident.Disk != 0: // device names change, so this may be another device
		return moved + "; if it is lost, replace it with an empty disk: " + lost
	case errors.Is(err, store.ErrNotFormatted):
		return "to replace a lost disk with it: " + lost + "; to add it as a new disk: " +
			refusal.Command("disk", "add", d.Path)
	}
	if errors.Is(err, store.ErrUnread) {
		return "check its cable; if parts are still unreadable after 30 s, the disk is used anyway, and these parts are rebuilt from other disks"
	}
	return "repair what the error names: the node then uses the disk again automatically, with all its data; " +
		"if it is lost, replace it with an empty disk: " + lost
}

// trouble describes why a disk could not be opened, read or recovered; nil: it could.
func trouble(d *diskpolicy.Disk, err error) *diskpolicy.Trouble {
	if err == nil {
		return nil
	}
	return &diskpolicy.Trouble{Err: Cause(err), Do: remedy(d, err), Cut: cut(err)}
}

// cut reports whether a disk's cable, controller or power may be the cause of an error.
func cut(err error) bool {
	return !noRoom(err) && !errors.As(err, new(*headlessError)) && !errors.As(err, new(*twiceError)) && !errors.Is(err, device.ErrLocked) &&
		!errors.Is(err, os.ErrPermission) && !errors.Is(err, store.ErrNotFormatted)
}

// failure describes why a disk has failed that was in use.
func failure(d *diskpolicy.Disk, err error) *diskpolicy.Trouble {
	err = Cause(err)
	if noRoom(err) {
		return &diskpolicy.Trouble{Err: err, Do: remedy(d, err), Soon: true}
	}
	return &diskpolicy.Trouble{Err: err, Cut: true,
		Do: fmt.Sprintf("check the disk and its cable, or replace it: clade disk replace %d PATH; "+
			"the node retries the disk automatically; "+
			"if it has another name now (see lsblk): clade disk attach %d PATH", d.ID, d.ID)}
}

// Cause returns what an operator needs of a disk's error, which is usually the end of its chain.
// The node's log has the whole chain.
func Cause(err error) error {
	if errors.Is(err, store.ErrUnread) {
		return fmt.Errorf("it %w", store.ErrUnread)
	}
	for {
		inner := errors.Unwrap(err)
		if several, ok := err.(interface{ Unwrap() []error }); ok && len(several.Unwrap()) > 0 {
			inner = several.Unwrap()[len(several.Unwrap())-1]
		}
		if errors.Is(inner, io.EOF) || errors.Is(inner, io.ErrUnexpectedEOF) {
			return errors.New("the device is gone, or has shrunk")
		}
		hasNumbers := errors.Is(inner, store.ErrTooSmall) || errors.Is(inner, store.ErrGeneration)
		if inner == nil || (hasNumbers && errors.Unwrap(inner) == nil) {
			return err
		}
		err = inner
	}
}

// noRoom reports whether a disk file failed because its file system is full.
func noRoom(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// giveAccess says how the user that runs the node gets a disk that it may not open, such as a file that another unit has used as root.
func giveAccess(path string) string {
	name := strconv.Itoa(os.Geteuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		return fmt.Sprintf("chown %s %s", name, refusal.Quote(path))
	}
	return fmt.Sprintf("let the user %s read and write it, as the group disk does", name)
}
