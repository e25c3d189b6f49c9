package disks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"clade/cluster/daemon/inbox"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/local/drives"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
)

// lateDiskWait is how long a missing disk may take to appear, before a blank device with its name
// counts as its replacement.
const lateDiskWait = 10 * time.Second

// listing is what a node remembers about the paths that 'join --peers' lists at every start. A name
// such as /dev/sdb may lead to another device after each boot, which must not be formatted.
type listing struct {
	Disks map[string]membership.UUID `json:"disks"` // the disk that each path stands for
	// Unlisted are the serial numbers of the other drives, when all listed disks were last present.
	Unlisted []string       `json:"unlisted"`
	Alike    map[string]int `json:"alike"` // drives.System.CountAlike of each path, at that time

	paths []string
	own   []ownDisk
}

// AddListed adds the listed disks that are blank, unless device names have changed. It returns why
// paths were left unused. The request applies to each path.
func (m *Manager) AddListed(ctx context.Context, paths []string, q AddRequest) (skipped map[string]error, err error) {
	file := filepath.Join(m.opt.Dir, datadir.ListedFile)
	l := listing{paths: paths}
	_ = datadir.ReadJSON(file, &l) // without it, the disks' labels are used
	if l.own, err = m.awaitDisks(ctx, paths); err != nil {
		return nil, err
	}
	known, _, err := datadir.Disks(m.opt.Dir)
	if err != nil {
		return nil, err
	}
	skipped = map[string]error{}
	for _, q.Path = range paths {
		// Status reports a known path that does not work. Its file is never created again.
		if l.at(q.Path) != nil || (diskformat.Includes(known, q.Path) && !diskformat.IsBlank(q.Path)) {
			continue
		}
		err := l.check(q.Path, drives.This.SerialOf(q.Path))
		if err == nil {
			_, err = m.Add(ctx, q)
		}
		if err != nil {
			skipped[q.Path] = err
		} else {
			m.opt.Log.Info("a listed disk was added", "path", q.Path)
		}
	}
	if l.own, err = m.search(ctx, paths); err != nil {
		return skipped, err
	}
	m.removeStandIns(ctx, &l)
	l.update(drives.This.Serials())
	return skipped, datadir.WriteJSON(file, &l)
}

// removeStandIns removes the empty disk files that were created while the data directory was not
// mounted. The originals hide them now, so they would count as failed forever.
func (m *Manager) removeStandIns(ctx context.Context, l *listing) {
	for _, d := range l.own {
		original := l.at(d.label)
		if !d.missing || filepath.Dir(d.label) != m.opt.Dir || original == nil || original.ID > d.ID {
			continue
		}
		// The cluster refuses if a volume uses the disk, which status then reports as failed.
		if _, err := m.opt.Propose(ctx, &membership.DiskRemove{Disk: d.ID}); err == nil {
			m.opt.Log.Info("removed an empty disk whose file is hidden by a mount", "disk", d.ID, "path", d.label)
		}
	}
}

// awaitDisks returns the node's disks once all are found, or lateDiskWait has passed.
func (m *Manager) awaitDisks(ctx context.Context, listed []string) ([]ownDisk, error) {
	for began := time.Now(); ; {
		own, err := m.search(ctx, listed)
		awaited := func(d ownDisk) bool { return d.probing || (d.missing && time.Since(began) < lateDiskWait) }
		if err != nil || !slices.ContainsFunc(own, awaited) {
			return own, err
		}
		if !poll.Sleep(ctx, time.Second) {
			return nil, ctx.Err()
		}
	}
}

// Has reports whether a path leads to one of the node's disks.
func (m *Manager) Has(ctx context.Context, path string) bool {
	own, err := inbox.Ask(ctx, m.opt.Inbox, m.ownDisks)
	return err == nil && slices.ContainsFunc(own, func(d ownDisk) bool { return !d.probing && d.isAt(path) })
}

func (d ownDisk) isAt(paths ...string) bool { return !d.missing && diskformat.Includes(paths, d.Path) }

func (l *listing) find(match func(ownDisk) bool) *ownDisk {
	if i := slices.IndexFunc(l.own, match); i >= 0 {
		return &l.own[i]
	}
	return nil
}

// at returns the disk to which a path leads now, or nil.
func (l *listing) at(path string) *ownDisk {
	return l.find(func(d ownDisk) bool { return d.isAt(path) })
}

// meant returns the disk that a listed path stands for, or nil.
func (l *listing) meant(path string) *ownDisk {
	id, recorded := l.Disks[path]
	return l.find(func(d ownDisk) bool { return d.UUID == id || (!recorded && d.label == path) })
}

// moved returns a listed disk that now has an unlisted name, or nil.
func (l *listing) moved() *ownDisk {
	for _, path := range l.paths {
		if d := l.meant(path); d != nil && !d.missing && !d.isAt(l.paths...) {
			return d
		}
	}
	return nil
}

// check returns an error if a path may lead to another device than the operator meant.
func (l *listing) check(path, serial string) error {
	const next = "list the disks by their paths in /dev/disk/by-id; if this device is meant for Clade: "
	info, err := os.Lstat(path)
	isFile := (err == nil && info.Mode().IsRegular()) || errors.Is(err, fs.ErrNotExist)
	stable := isFile || strings.HasPrefix(path, "/dev/disk/by-id/")
	meant, moved := l.meant(path), l.moved()
	var doubt string
	switch {
	case moved != nil && (meant != nil || !stable):
		doubt = fmt.Sprintf("device names have changed, and disk %d is now %s", moved.ID, moved.Path)
	case meant != nil && err != nil: // a file may only be unmounted
		return refusal.New("connect or mount the disk", "%v", err)
	case meant != nil && slices.Contains(l.Unlisted, serial):
		doubt = fmt.Sprintf("it is not a replacement for disk %d, but a drive that had another name before", meant.ID)
	case meant != nil && !stable && drives.This.CountAlike(path) < l.Alike[path]:
		doubt = fmt.Sprintf("the machine has fewer drives than before, so another may have the name of disk %d",
			meant.ID)
	default:
		return nil
	}
	return refusal.New(next+refusal.Command("disk", "add", path), "%s", doubt)
}

// update records what the paths stand for. serials are those of all drives of the machine.
func (l *listing) update(serials []string) {
	unused := func(path string) bool { return l.at(path) == nil }
	complete := !slices.ContainsFunc(l.paths, unused)
	disks := map[string]membership.UUID{}
	for _, path := range l.paths {
		d := l.meant(path)
		if d == nil || d.missing || complete {
			d = cmp.Or(l.at(path), d)
		}
		if d != nil {
			disks[path] = d.UUID
		}
	}
	l.Disks = disks
	missing := func(path string) bool {
		d := l.meant(path)
		return d != nil && d.missing
	}
	if !slices.ContainsFunc(l.paths, missing) { // renamed drives can still be counted
		l.Alike = map[string]int{}
		for _, path := range l.paths {
			l.Alike[path] = drives.This.CountAlike(path)
		}
	}
	if complete {
		l.Unlisted = slices.DeleteFunc(serials, func(serial string) bool {
			return slices.ContainsFunc(l.paths, func(path string) bool { return drives.This.SerialOf(path) == serial })
		})
	}
}
