package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"clade/cluster/local/diskformat"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
)

// Replaced describes what a node has taken over from its predecessor.
type Replaced struct {
	Kept []string `json:"kept_disks"` // paths of the disks that keep their data

	absent []string // paths that do not exist; the node keeps trying them
	claim  membership.NodeClaim
}

// inherit sorts the disks of a machine that replaces a node, and returns those to format.
func (p *Prepared) inherit(opt *JoinOptions, w *mesh.Welcome, key membership.UUID) (fresh []string, _ error) {
	r := &Replaced{Kept: []string{}, claim: membership.NodeClaim{Confirmed: opt.ReplaceID}}
	p.Replaced = r
	known := w.Joined.Predecessor.Disks
	found := map[membership.UUID]bool{}
	for _, path := range opt.Disks {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			if opt.DiskBytes > 0 && filepath.Dir(path) == opt.Dir { // it was lost with the data directory
				fresh = append(fresh, path)
			} else {
				r.absent = append(r.absent, path)
				p.warn("disk %s does not exist, and is not created: it may only be unmounted", path)
			}
			continue
		}
		id, unfinished, err := diskformat.Identify(path, w.Cluster, key)
		switch {
		case err != nil:
			return nil, err
		case id == membership.UUID{} || unfinished:
			fresh = append(fresh, path)
		case found[id]:
			return nil, refusal.New("list only the original", "disk %s has the UUID of another listed disk", path)
		case slices.ContainsFunc(known, func(d mesh.KnownDisk) bool { return d.UUID == id }):
			r.keep(path, id)
		default:
			p.warn("disk %s is left unused: it was replaced, or belongs to another node", path)
		}
		found[id] = true
	}
	p.findUnlisted(w, key, found)
	return fresh, nil
}

// findUnlisted looks for the disks that the node got after it was set up, at their last paths.
func (p *Prepared) findUnlisted(w *mesh.Welcome, key membership.UUID, found map[membership.UUID]bool) {
	complete := true
	for _, d := range w.Joined.Predecessor.Disks {
		if found[d.UUID] {
			continue
		}
		if id, _, err := diskformat.Identify(d.Path, w.Cluster, key); err == nil && id == d.UUID {
			p.Replaced.keep(d.Path, id)
			continue
		}
		complete = false
		p.warn("the node's disk %d was not found, and counts as failed. Unless it returns, it is rebuilt on a blank "+
			"disk, by default after 30 minutes. To start sooner: %s", d.ID, refusal.Command("disk", "evacuate", d.ID))
	}
	if complete {
		p.Replaced.absent = nil
	}
}

func (p *Prepared) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (r *Replaced) keep(path string, id membership.UUID) {
	r.Kept = append(r.Kept, path)
	r.claim.Disks = append(r.claim.Disks, membership.ClaimedDisk{UUID: id, Label: membership.DiskLabel(path)})
}

// request returns nil for a machine that replaces no node.
func (r *Replaced) request(dryRun bool) *mesh.Replacement {
	if r == nil {
		return nil
	}
	return &mesh.Replacement{NodeClaim: r.claim, DryRun: dryRun}
}

// paths returns the disks that the node is to open.
func (p *Prepared) paths() []string {
	paths := []string{}
	if p.Replaced != nil {
		paths = append(paths, slices.Concat(p.Replaced.Kept, p.Replaced.absent)...)
	}
	for _, d := range p.Disks {
		paths = append(paths, d.Path)
	}
	return paths
}
