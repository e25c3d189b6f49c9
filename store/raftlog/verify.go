package raftlog

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Verify returns the error that Open would return for an existing log. Open repairs what it can, so
// Verify tries it on a copy. It fails immediately for a log that is in use.
func Verify(path string) error {
	dir, err := os.MkdirTemp("", "clade-raftlog-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // it is temporary
	trial := filepath.Join(dir, "log")
	if err := copyIdleFile(path, trial); err != nil {
		return err
	}
	if err := copyIdleFile(path+NewestSuffix, trial+NewestSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l, err := open(trial)
	if err != nil {
		return err
	}
	return l.Close()
}

// copyIdleFile fails if another process has locked the file.
func copyIdleFile(from, to string) error {
	source, err := os.Open(filepath.Clean(from))
	if err != nil {
		return err
	}
	defer source.Close() //nolint:errcheck // it is only read
	if err := lock(source, 0); err != nil {
		return err
	}
	target, err := os.Create(filepath.Clean(to))
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}
