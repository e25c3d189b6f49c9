package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"clade/membership"
	"clade/store/device"
)

// Founded is the part of node.json about a cluster that was founded anew. It names the log with which the new cluster begins. Until node.json has
// that name the directory is unchanged; from then on it belongs to the new cluster, and FinishFounding does the rest.
type Founded struct {
	Identity
	Log       string            `json:"log,omitempty"`       // file name, until it replaces raft.db
	Ancestors []membership.UUID `json:"ancestors,omitempty"` // former identities of this cluster: their disks belong to it
}

// formerLogFile is the new name of the log that the directory had before.
const formerLogFile = "raft-former.db"

// LoadFounded reads it; the result is empty for a directory without a node.
func LoadFounded(dir string) Founded {
	var f Founded
	if err := ReadJSON(filepath.Join(dir, IdentityFile), &f); err != nil || f.Log != filepath.Base(f.Log) {
		f.Log = ""
	}
	return f
}

// LogPath returns the path of a directory's Raft log.
func LogPath(dir string) string {
	if f := LoadFounded(dir); f.Log != "" {
		if path := filepath.Join(dir, f.Log); exists(path) {
			return path
		}
	}
	return filepath.Join(dir, RaftFile)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// FinishFounding moves the log of a cluster that was founded anew to its place, in case a power cut came before that.
func FinishFounding(dir string) error {
	path := LogPath(dir)
	if path == filepath.Join(dir, RaftFile) {
		return nil
	}
	newest := path + strings.TrimPrefix(RaftNewest, RaftFile)
	if err := os.Rename(newest, filepath.Join(dir, RaftNewest)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data directory: %w", err)
	}
	err := os.Rename(filepath.Join(dir, RaftFile), filepath.Join(dir, formerLogFile))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = os.Rename(path, filepath.Join(dir, RaftFile))
	}
	if err == nil {
		err = device.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}
