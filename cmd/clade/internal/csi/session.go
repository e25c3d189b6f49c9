//go:build linux

package csi

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"clade/aoe"
	"clade/cmd/clade/internal/cli"
)

// The files in a session's directory.
const (
	sessionFile = "session.json" // written by the plugin, before what it announces is done
	deviceFile  = "device.json"  // written by the server when the device is ready
	lockFile    = "lock"         // locked as long as the server lives
	stopFile    = "stop"         // tells the server to end
	sizeFile    = "size.json"    // tells the server to give its loop device so many bytes
	logFile     = "log"          // the server's
	socketFile  = "socket"       // nbd-client takes a name that begins with "nbd" for a device
	fuseDir     = "fuse"
)

// session is one connection of a volume to a block device of this host. A volume has at most one that is not retired. A retired one never
// carries I/O again, but keeps its device while targets have it: a container knows a device by its number, which no other volume may get.
type session struct {
	dir     string
	removed bool

	Volume     string      `json:"volume"` // its serial number
	Address    cli.Address `json:"address"`
	Transport  transport   `json:"transport"`
	Interfaces []string    `json:"interfaces"`
	MACs       []aoe.MAC   `json:"macs"`
	Boot       string      `json:"boot"` // the kernel's boot id: devices and mounts of another boot are gone

	Staging string          `json:"staging"` // the staging path
	Kind    string          `json:"kind"`    // see use.kind
	Block   bool            `json:"block"`
	Staged  bool            `json:"staged"`  // the orchestrator was told that the volume is staged, and has not taken that back
	Targets map[string]bool `json:"targets"` // path -> read-only

	Retired bool `json:"retired"`
	Closed  bool `json:"closed"` // the cluster has heard that this host has closed the volume
}

func (s *session) path(name string) string { return filepath.Join(s.dir, name) }

// sessionPrefix is how the directories of a volume's sessions begin. A serial number may hold any character.
func sessionPrefix(volume string) string { return hex.EncodeToString([]byte(volume)) + "." }

// serialMax is the length of a serial number in ATA's IDENTIFY.
const serialMax = 20

// ownPrefix is how the paths of this host's sessions of a volume begin.
func (n *node) ownPrefix(volume string) string {
	return filepath.Join(n.state, fmt.Sprintf("%s%x.", sessionPrefix(volume), n.host.macs[0][:]))
}

// create makes the directory of a new session.
func (n *node) create(s *session) error {
	s.dir = n.ownPrefix(s.Volume) + rand.Text()[:10]
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	return errors.Join(s.save(), syncPath(n.state))
}

// dropUnnoted removes the directories without notes that a plugin leaves if it is killed while it makes or removes one.
func (n *node) dropUnnoted(volume string) {
	entries, _ := os.ReadDir(n.state) // they do no harm if they stay
	for _, e := range entries {
		dir := filepath.Join(n.state, e.Name())
		if strings.HasPrefix(dir, n.ownPrefix(volume)) && errors.Is(exists(filepath.Join(dir, sessionFile)), fs.ErrNotExist) {
			_ = os.Remove(filepath.Join(dir, sessionFile+".new"))
			_ = os.Remove(dir)
		}
	}
}

func (s *session) save() error { return writeJSON(s.path(sessionFile), s) }

// remove deletes the directory. The notes go last, so that a removal that was interrupted is taken up again.
func (s *session) remove() error {
	if err := s.dropFuse(); err != nil {
		return err
	}
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		if e.Name() != sessionFile {
			err = errors.Join(err, os.Remove(s.path(e.Name())))
		}
	}
	if err != nil {
		return err
	}
	s.removed = true
	return os.RemoveAll(s.dir)
}

// dropFuse takes the FUSE file out of sight. A loop device keeps it open, and nbdfuse ends when that is detached. Removing the directory also
// removes copies of the mount from other mount namespaces.
func (s *session) dropFuse() error {
	_ = unix.Unmount(s.path(fuseDir), unix.MNT_DETACH) // it may not be mounted; otherwise the removal fails
	if err := unix.Rmdir(s.path(fuseDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", s.path(fuseDir), err)
	}
	return nil
}

func loadSession(dir string) (*session, error) {
	s := &session{dir: dir}
	err := readJSON(s.path(sessionFile), s)
	if s.Targets == nil {
		s.Targets = map[string]bool{}
	}
	return s, err
}

// sessions returns this host's sessions of a volume, or of all volumes if that is empty. Hosts that are network namespaces of one machine may share
// the directory.
func (n *node) sessions(volume string) ([]*session, error) {
	entries, err := os.ReadDir(n.state)
	if err != nil {
		return nil, err
	}
	var out []*session
	for _, e := range entries {
		if !e.IsDir() || volume != "" && !strings.HasPrefix(e.Name(), sessionPrefix(volume)) {
			continue
		}
		s, err := loadSession(filepath.Join(n.state, e.Name()))
		switch {
		case errors.Is(err, fs.ErrNotExist): // it is being made or removed
		case err != nil && volume != "":
			return nil, err
		case err == nil && n.host.sends(s.MACs...):
			out = append(out, s)
		}
	}
	return out, nil
}

// writeJSON replaces a file durably, whole or not at all.
func writeJSON(path string, v any) error {
	raw, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	fresh := path + ".new"
	if err := os.WriteFile(fresh, append(raw, '\n'), 0o600); err != nil {
		return err
	}
	if err := syncPath(fresh); err != nil {
		return err
	}
	if err := os.Rename(fresh, path); err != nil {
		return err
	}
	return syncPath(filepath.Dir(path))
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func readJSON(path string, v any) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(raw, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// text returns a small file of the kernel; empty: it is not there.
func text(path string) string {
	raw, _ := os.ReadFile(path)
	return strings.TrimSpace(string(raw))
}
