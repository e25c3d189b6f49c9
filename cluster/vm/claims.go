//go:build linux

package vm

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"clade/cluster/api"
	"clade/cluster/local/datadir"
)

// RunDir holds the claims. They end with a reboot, like the devices.
const RunDir = "/run/clade-vm"

// claimsFile holds all claims, because each change has to read all of them.
const claimsFile = RunDir + "/claims.json"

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

func (c *Claim) sameClaim(other *Claim) bool { return c.sameVolume(other) && c.User == other.User }

// Path returns where a file of the host is.
func (h *Host) Path(parts ...string) string { return filepath.Join(h.Root, filepath.Join(parts...)) }

// Claims returns the claims of all users.
func (h *Host) Claims() (all []*Claim, _ error) {
	if err := datadir.ReadJSON(h.Path(claimsFile), &all); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return all, nil
}

// save stores a claim, or replaces its user's earlier one on the volume.
func (h *Host) save(ctx context.Context, c *Claim) error {
	return h.withOthers(ctx, c, func(others []*Claim) error {
		err := datadir.WriteJSON(h.Path(claimsFile), append(others, c))
		if err != nil || c.Link == "" || c.Device == "" {
			return err
		}
		return h.link(c)
	})
}

func (h *Host) remove(ctx context.Context, c *Claim) error {
	c.Link = ""
	return h.withOthers(ctx, c, func(others []*Claim) error {
		if len(others) == 0 {
			return RemoveFile(h.Path(claimsFile))
		}
		return datadir.WriteJSON(h.Path(claimsFile), others)
	})
}

// withOthers removes the links that contradict a claim, and calls store with all other claims. A
// link never outlives its claim, and never leads to another volume's device.
func (h *Host) withOthers(ctx context.Context, c *Claim, store func(others []*Claim) error) error {
	return h.withLock(ctx, "the claims", func() error {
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
				err = RemoveFile(h.Path(old.Link)) // the name or the device number has gone to another volume
				old.Link, old.Device = "", ""
			}
			if err != nil {
				return err
			}
		}
		return store(slices.DeleteFunc(claims, c.sameClaim))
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
