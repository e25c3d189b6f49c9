//go:build linux

package csi

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"clade/aoe"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/machine"
)

// session is one connection of a volume to a block device of this host. A volume has at most one that is not retired. A retired one never
// carries I/O again, but keeps its device while targets have it: a container knows a device by its number, which no other volume may get.
type session struct {
	blockdev.Device
	removed bool

	NVMe *nvmeDevice `json:"nvme,omitempty"` // nil with the other transports

	MACs []aoe.MAC `json:"macs"`
	Boot string    `json:"boot"` // the kernel's boot id: devices and mounts of another boot are gone

	Staging string          `json:"staging"` // the staging path
	Kind    string          `json:"kind"`    // see use.kind
	Block   bool            `json:"block"`
	Staged  bool            `json:"staged"`  // the orchestrator was told that the volume is staged, and has not taken that back
	Targets map[string]bool `json:"targets"` // path -> read-only

	Encrypted bool `json:"encrypted,omitempty"`
	newHeader bool // the current call has written the LUKS header, so the mapping is empty

	Retired bool `json:"retired"`
	Closed  bool `json:"closed"` // the cluster has heard that this host has closed the volume
}

// Path returns the block device, or "" if there is none.
func (s *session) Path() string {
	if s.NVMe == nil {
		return s.Device.Path()
	}
	if s.Retired || s.NVMe.subsystem() == nil { // a later session may have the same subsystem
		return ""
	}
	return s.NVMe.Name
}

// Works reports whether the device can carry I/O, as far as this host knows without asking a node.
func (s *session) Works() bool {
	if s.NVMe == nil {
		return s.Device.Works()
	}
	return s.Path() != ""
}

// isDevice reports whether a device number is that of the session, or of its read-only view.
func (s *session) isDevice(number uint64) bool {
	if number == 0 {
		return false
	}
	device := s.dataPath()
	if device == "" && s.NVMe != nil && !s.Encrypted {
		return number == s.NVMe.Number || (s.Block && number == blockdev.Number(s.NVMe.orphanedView()))
	}
	return number == blockdev.Number(device) || (s.Block && number == blockdev.Number(readOnlyView(device)))
}

// subsystemNQN is empty unless the session uses NVMe. A fence changes it.
func (s *session) subsystemNQN() string {
	if s.NVMe == nil {
		return ""
	}
	return s.NVMe.NQN
}

// sessionPrefix is how the directories of a volume's sessions begin. A serial number may hold any character.
func sessionPrefix(volume string) string { return hex.EncodeToString([]byte(volume)) + "." }

// ownPrefix is how the paths of this host's sessions of a volume begin.
func (n *node) ownPrefix(volume string) string {
	return filepath.Join(n.state, sessionPrefix(volume)+n.host.tag()+".")
}

// create makes the directory of a new session.
func (n *node) create(s *session) error {
	s.Dir = n.ownPrefix(s.Volume) + rand.Text()[:10]
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	return errors.Join(s.save(), blockdev.Sync(n.state))
}

// dropUnnoted removes the directories without notes that a plugin leaves if it is killed while it makes or removes one.
func (n *node) dropUnnoted(volume string) {
	entries, _ := os.ReadDir(n.state) // they do no harm if they stay
	for _, e := range entries {
		dir := filepath.Join(n.state, e.Name())
		notes := filepath.Join(dir, blockdev.StateFile)
		if strings.HasPrefix(dir, n.ownPrefix(volume)) && !machine.Exists(notes) {
			_ = os.Remove(notes + ".new")
			_ = os.Remove(dir)
		}
	}
}

func (s *session) save() error {
	return blockdev.WriteJSON(filepath.Join(s.Dir, blockdev.StateFile), s)
}

func (s *session) remove() error {
	err := s.Remove()
	s.removed = err == nil
	return err
}

func loadSession(dir string) (*session, error) {
	s := &session{Device: blockdev.Device{Dir: dir}}
	err := blockdev.ReadJSON(filepath.Join(dir, blockdev.StateFile), s)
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
		if !e.IsDir() || (volume != "" && !strings.HasPrefix(e.Name(), sessionPrefix(volume))) {
			continue
		}
		s, err := loadSession(filepath.Join(n.state, e.Name()))
		switch {
		case errors.Is(err, fs.ErrNotExist): // it is being made or removed
		case err != nil && volume != "":
			return nil, err
		case err == nil && n.host.sends(s.MACs...):
			s.Interfaces = n.interfaces // they may have been renamed since
			out = append(out, s)
		case err == nil && (s.NVMe != nil || n.transport == blockdev.NVMe): // also after a change of the transport
			out = append(out, s)
		}
	}
	return out, nil
}
