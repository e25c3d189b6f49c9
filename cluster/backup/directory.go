package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// directory is a store in a file system. Objects are encrypted, so the umask decides their mode.
type directory string

// create makes only the last directory, because a missing parent may be a missing mount.
func (d directory) create() error {
	err := os.Mkdir(string(d), 0o777)
	if errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot create the repository: %w; check the path, and that the file system is mounted", err)
	}
	return syncDirectory(os.Open(filepath.Dir(filepath.Clean(string(d)))))
}

// within runs an operation that cannot leave the directory, not even through a symbolic link. The
// directory is not kept open, so that it can be unmounted between operations.
func (d directory) within(ctx context.Context, operation func(*os.Root) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	root, err := os.OpenRoot(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return noRepository(string(d))
	} else if err != nil {
		return err
	}
	err = cmp.Or(operation(root), root.Close())
	switch {
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w: %w; free some space in %s, or delete backups", ErrFull, err, d)
	case errors.As(err, new(*fs.PathError)):
		return fmt.Errorf("repository %s: %w", d, err)
	}
	return err
}

func (d directory) put(ctx context.Context, name string, p *payload, _ time.Time) error {
	return d.within(ctx, func(root *os.Root) error {
		_, err := root.Stat(markerName)
		if errors.Is(err, fs.ErrNotExist) && name != markerName {
			return noRepository(string(d)) // do not fill the disk below the mount point
		}
		if err := root.MkdirAll(path.Dir(name), 0o777); err != nil {
			return err
		}
		temporary := name + ".tmp-" + randomID()
		f, err := root.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, p)
		if err = cmp.Or(err, f.Sync(), f.Close()); err == nil {
			err = root.Rename(temporary, name)
		}
		if err != nil {
			_ = d.delete(context.WithoutCancel(ctx), temporary) // or else a later run deletes it
		}
		for dir := name; err == nil && dir != "."; {
			dir = path.Dir(dir)
			err = syncDirectory(root.Open(dir))
		}
		return err
	})
}

func syncDirectory(dir *os.File, err error) error {
	if err != nil {
		return err
	}
	err = dir.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) { // as on some SMB mounts
		err = nil
	}
	return cmp.Or(err, dir.Close())
}

func (d directory) get(ctx context.Context, name string) (f io.ReadCloser, err error) {
	err = d.within(ctx, func(root *os.Root) error {
		info, err := root.Lstat(name)
		if err == nil && !info.Mode().IsRegular() {
			return fs.ErrNotExist
		}
		f, err = root.Open(name)
		return err
	})
	return f, err
}

func (d directory) list(ctx context.Context, series string, found func(string, int64)) error {
	return d.within(ctx, func(root *os.Root) error {
		return fs.WalkDir(root.FS(), cmp.Or(series, "."), func(name string, entry fs.DirEntry, err error) error {
			top, _, _ := strings.Cut(name, "/")
			if err == nil && entry.IsDir() && name != "." && !seriesPattern.MatchString(top) {
				return fs.SkipDir // such as lost+found
			}
			if err == nil && entry.Type().IsRegular() {
				var info fs.FileInfo
				if info, err = entry.Info(); err == nil {
					found(name, info.Size())
				}
			}
			if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
				return nil
			}
			return cmp.Or(err, ctx.Err())
		})
	})
}

func (d directory) delete(ctx context.Context, name string) error {
	return d.within(ctx, func(root *os.Root) error {
		if err := root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for dir := path.Dir(name); dir != "." && root.Remove(dir) == nil; { // succeeds only if it is empty
			dir = path.Dir(dir)
		}
		return nil
	})
}

func (d directory) lock(context.Context, string, time.Time) error { return errors.ErrUnsupported }
