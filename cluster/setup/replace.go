package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"clade/cluster/local/datadir"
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
	early  error // of a dry run: the node has not been silent for long enough
}

// inherit sorts the disks of a machine that replaces a node, and returns those to format.
func (p *Prepared) inherit(opt *JoinOptions, w *mesh.Welcome, key membership.UUID) (fresh []string, _ error) {
	r := &Replaced{Kept: []string{}, claim: membership.NodeClaim{Confirmed: opt.ReplaceID}}
	p.Replaced = r
	known := w.Joined.Predecessor.Disks
	found := map[membership.UUID]bool{}
	renamed := p.keepUnlisted(known, opt.Disks)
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
		own := slices.IndexFunc(known, func(d mesh.KnownDisk) bool { return d.UUID == id })
		switch {
		case renamed && id == membership.UUID{}:
			p.warn("%s is left unused, because device names have changed; list paths in /dev/disk/by-id", path)
		case err != nil:
			return nil, err
		case id == membership.UUID{} || unfinished:
			fresh = append(fresh, path)
		case found[id]:
			return nil, refusal.New("list only the original", "disk %s has the UUID of another listed disk", path)
		case own >= 0 && renamed:
			r.keep(path, known[own].Path, id)
		case own >= 0:
			r.keep(path, path, id)
		default:
			p.warn("disk %s is left unused: it was replaced, or belongs to another node", path)
		}
		found[id] = true
	}
	p.warnOfMissing(known)
	p.warnOfDuties(opt, w.Joined)
	return fresh, nil
}

// keepUnlisted keeps the disks that are not at a listed path: those that the node got after it was
// set up, and renamed ones. It returns whether a listed disk is among the latter.
func (p *Prepared) keepUnlisted(known []mesh.KnownDisk, listed []string) (renamed bool) {
	for _, d := range known {
		found := diskformat.Locate(d, listed)
		if len(found) == 0 || slices.Contains(listed, found[0]) {
			continue
		}
		renamed = renamed || slices.Contains(listed, d.Path)
		if len(found) == 1 || found[0] == d.Path {
			p.Replaced.keep(found[0], d.Path, d.UUID) // the label tells later starts what the listed path means
		}
	}
	return renamed
}

func (p *Prepared) warnOfMissing(known []mesh.KnownDisk) {
	r := p.Replaced
	if len(r.Kept) == len(known) {
		r.absent = nil
	}
	for _, d := range known {
		if !slices.ContainsFunc(r.claim.Disks, func(kept membership.ClaimedDisk) bool { return kept.UUID == d.UUID }) {
			p.warn("the node's disk %d was not found, and counts as failed. Unless it returns, it is rebuilt on a "+
				"blank disk, by default after 30 minutes. To start sooner: %s",
				d.ID, refusal.Command("disk", "evacuate", d.ID))
		}
	}
}

// warnOfDuties names the settings that were lost with the data directory.
func (p *Prepared) warnOfDuties(opt *JoinOptions, cluster *mesh.Joined) {
	if _, err := os.Stat(filepath.Join(opt.Dir, keptConfigFile)); err == nil {
		return
	}
	if lost := cluster.Predecessor.Duties &^ opt.Config.Duties(); lost != 0 {
		p.warn("the replaced node had these settings, which this one lacks: %s. Set them in %s, and restart the node",
			strings.Join(lost.Keys(), ", "), filepath.Join(opt.Dir, datadir.ConfigFile))
	}
}

func (p *Prepared) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (r *Replaced) keep(path, label string, id membership.UUID) {
	r.Kept = append(r.Kept, path)
	r.claim.Disks = append(r.claim.Disks, membership.ClaimedDisk{UUID: id, Label: membership.DiskLabel(label)})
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
