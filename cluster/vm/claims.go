//go:build linux

package vm

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"clade/cluster/api"
	"clade/cluster/local/datadir"
	"clade/cluster/poll"
)

// RunDir holds the claims. They end with a reboot, like the devices.
const RunDir = "/run/clade-vm"

// Want is what a platform asks for.
type Want struct {
	User string `json:"user"`           // such as "guest web1"; it has one claim for each volume
	Link string `json:"link,omitempty"` // in /dev/clade; empty once the claim is being released

	Shared   bool `json:"shared,omitempty"` // other hosts and users may have the volume too
	Arriving bool `json:"-"`                // the host that a guest migrates from may have it too
	ReadOnly bool `json:"-"`                // the device rejects writes
}

// Claim is a user's hold on a volume of this host.
type Claim struct {
	Want

	Host   string `json:"host"`
	Volume string `json:"volume"`
	ID     uint64 `json:"id"`
	Serial string `json:"serial"` // tells volumes of different clusters apart
	NGUID  string `json:"nguid,omitempty"`
	Device string `json:"device,omitempty"` // where Link points

	// Attached is set if this machine has made the attachment, or has connected to it. Otherwise
	// it may belong to a cloned machine with the same NQN, which a release must not fence.
	Attached bool `json:"attached,omitempty"`
}

// Is reports whether the claim is on this volume.
func (c *Claim) Is(v *api.Volume) bool { return c.ID == v.ID && c.Serial == v.Serial }

func (c *Claim) sameVolume(other *Claim) bool { return c.ID == other.ID && c.Serial == other.Serial }

// Path returns where a file of the host is.
func (h *Host) Path(parts ...string) string { return filepath.Join(h.Root, filepath.Join(parts...)) }

func (h *Host) file(c *Claim) string {
	sum := sha256.Sum256([]byte(c.Serial + "\n" + c.User))
	return h.Path(RunDir, fmt.Sprintf("%d-%x.json", c.ID, sum[:8]))
}

// load returns nil if the claim has ended.
func (h *Host) load(file string) (*Claim, error) {
	c := &Claim{}
	switch err := datadir.ReadJSON(file, c); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return c, nil
}

// Claims returns the claims of all users.
func (h *Host) Claims() (all []*Claim, _ error) {
	files, _ := filepath.Glob(h.Path(RunDir, "*.json")) // the pattern is valid
	for _, file := range files {
		c, err := h.load(file)
		if err != nil {
			return nil, err
		}
		if c != nil {
			all = append(all, c)
		}
	}
	return all, nil
}

func (h *Host) save(ctx context.Context, c *Claim) error {
	return h.relink(ctx, c, func() error { return datadir.WriteJSON(h.file(c), c) })
}

func (h *Host) remove(ctx context.Context, c *Claim) error {
	c.Link = ""
	return h.relink(ctx, c, func() error { return RemoveFile(h.file(c)) })
}

// relink stores a claim, and makes the links agree with it. A link never outlives its claim, and
// never leads to another volume's device.
func (h *Host) relink(ctx context.Context, c *Claim, store func() error) error {
	return h.withLock(ctx, "links", func() error {
		claims, err := h.Claims()
		if err != nil {
			return err
		}
		needed := map[string]bool{}
		for _, other := range claims {
			if other.sameVolume(c) && other.User != c.User {
				needed[other.Link] = true
			}
		}
		for _, old := range claims {
			var err error
			switch {
			case old.Link == "":
			case old.sameVolume(c):
				if old.User == c.User && old.Link != c.Link && !needed[old.Link] {
					err = RemoveFile(h.Path(old.Link))
				}
			case old.Link == c.Link || (c.Link != "" && c.Device != "" && old.Device == c.Device):
				link := old.Link // the name or the device number has gone to another volume
				old.Link, old.Device = "", ""
				err = errors.Join(RemoveFile(h.Path(link)), datadir.WriteJSON(h.file(old), old))
			}
			if err != nil {
				return err
			}
		}
		if err := store(); err != nil || c.Link == "" || c.Device == "" {
			return err
		}
		return h.link(c)
	})
}

// link replaces a link atomically, because a guest may be opening it.
func (h *Host) link(c *Claim) error {
	link := h.Path(c.Link)
	next := filepath.Join(filepath.Dir(link), ".new")
	if err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o755), RemoveFile(next)); err != nil {
		return err
	}
	if err := os.Symlink(c.Device, next); err != nil {
		return err
	}
	return os.Rename(next, link)
}

// RemoveFile succeeds if the file does not exist.
func RemoveFile(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// withVolume locks one volume only, so that a stuck disconnect delays no other guest.
func (h *Host) withVolume(ctx context.Context, c *Claim, change func() error) error {
	return h.withLock(ctx, fmt.Sprint("volume ", c.ID, " ", c.Serial), change)
}

// withLock locks one byte of a common file, so that no file remains for a deleted volume.
func (h *Host) withLock(ctx context.Context, name string, change func() error) error {
	if err := os.MkdirAll(h.Path(RunDir), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(h.Path(RunDir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only its lock matters
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(name)) // a hash takes everything
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: int64(hash.Sum32()), Len: 1}
	if !poll.Until(ctx, poll.Forever, func() bool { return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lock) == nil }) {
		return fmt.Errorf("another process has locked %s: %w", name, ctx.Err())
	}
	return change()
}
