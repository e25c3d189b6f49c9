package disks

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/local/datadir"
	"clade/membership"
	"clade/store"
)

// list persists a node's disks between starts: the paths that are not in the configuration, and which disk each path last held. Without that,
// nothing would tell which disk a missing path was, and whether the cluster still waits for it.
type list struct {
	dir   string
	files sync.Mutex // guards the files
	gone  sync.Map   // paths to be removed, unless they are added again first
	saved uint64     // version of held that was last written

	// The core's goroutine owns these.
	held   map[string]store.Identity
	change uint64
}

// load returns the paths.
func (l *list) load() (paths []string, err error) {
	paths, l.held, err = datadir.Disks(l.dir)
	return paths, err
}

// remember adds a path.
func (l *list) remember(path string) error {
	l.files.Lock()
	defer l.files.Unlock()
	l.gone.Delete(path)
	return l.edit(func(paths []string) []string {
		if slices.Contains(paths, path) {
			return paths
		}
		return append(paths, path)
	})
}

// forget removes the paths in gone.
func (l *list) forget() error {
	l.files.Lock()
	defer l.files.Unlock()
	return l.edit(func(paths []string) []string {
		return slices.DeleteFunc(paths, func(path string) bool {
			_, gone := l.gone.LoadAndDelete(path)
			return gone
		})
	})
}

// edit changes the file, which operators may have edited too. The caller holds files.
func (l *list) edit(change func([]string) []string) error {
	file := filepath.Join(l.dir, datadir.DisksFile)
	var paths []string
	if err := datadir.ReadJSON(file, &paths); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	now := change(slices.Clone(paths))
	if slices.Equal(now, paths) {
		return nil
	}
	return datadir.WriteJSON(file, now)
}

// hold notes which disk a path holds; zero: unknown. It returns the function that saves that, nil if nothing has changed.
func (l *list) hold(path string, x store.Identity) (save func() error) {
	if l.held[path] == x {
		return nil
	}
	l.held[path] = x
	if x == (store.Identity{}) {
		delete(l.held, path)
	}
	l.change++
	change, held := l.change, maps.Clone(l.held)
	return func() error {
		l.files.Lock()
		defer l.files.Unlock()
		if change < l.saved {
			return nil
		}
		l.saved = change
		return datadir.WriteJSON(filepath.Join(l.dir, datadir.HeldFile), held)
	}
}

// hold notes which disk a path holds.
func (m *Manager) hold(path string, x store.Identity) {
	if save := m.kept.hold(path, x); save != nil {
		m.write(save)
	}
}

// write changes the list's files in another goroutine, while the core goes on.
func (m *Manager) write(change func() error) {
	m.wg.Go(func() {
		if err := change(); err != nil {
			m.opt.Log.Warn("cannot save the disk list", "err", err)
		}
	})
}

// formatting is called before a path gets another disk: events about the former disk no longer concern the path.
func (m *Manager) formatting(path string) {
	if d := m.policy.At(path); d != nil {
		d.Ident = store.Identity{}
	}
	m.hold(path, store.Identity{})
}

// forget drops the paths of disks that are no longer expected.
func (m *Manager) forget(s *membership.State) {
	m.drop(m.policy.Forget(s, func(path string) bool {
		e := m.erasures[m.policy.At(path).Ident.UUID] // after a crash, the erasure must be repeated
		return slices.Contains(m.opt.Config.Disks, path) || (e != nil && !e.ended)
	})...)
}

// drop closes and unlists paths that the policy has forgotten.
func (m *Manager) drop(gone ...*diskpolicy.Disk) {
	if len(gone) == 0 {
		return
	}
	for _, d := range gone {
		m.closeDevice(m.locals[d])
		m.opt.Log.Info("path removed from the disk list", "disk", d.Ident.Disk, "path", d.Path)
		m.kept.gone.Store(d.Path, true)
		m.hold(d.Path, store.Identity{})
		delete(m.locals, d)
	}
	m.write(m.kept.forget)
}

// trouble returns what is wrong with a path and what to do, or nothing for a disk that is no longer expected.
func (m *Manager) trouble(s *membership.State, d *diskpolicy.Disk) (what, do string) {
	if !m.policy.LetGo(s, d) {
		return d.Err, d.Do
	}
	if !slices.Contains(m.opt.Config.Disks, d.Path) {
		return "", ""
	}
	return fmt.Sprintf("it held disk %d, which the cluster no longer expects there", d.Ident.Disk),
		fmt.Sprintf("remove its path from disks in %s and restart the node", filepath.Join(m.opt.Dir, datadir.ConfigFile))
}
