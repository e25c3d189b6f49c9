package disks

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"clade/cluster/local/datadir"
	"clade/store"
)

// reloaded returns what the next start finds in a directory.
func reloaded(t *testing.T, dir string) (*list, []string) {
	t.Helper()
	l := &list{dir: dir}
	paths, err := l.load()
	if err != nil {
		t.Fatal(err)
	}
	return l, paths
}

// The file is written in the background, so an operator may add a path again before its removal.
func TestAPathThatIsAddedAgainStaysListed(t *testing.T) {
	l, _ := reloaded(t, t.TempDir())
	err := errors.Join(l.remember("/a"), l.remember("/b"), l.remember("/c"))
	l.gone.Store("/a", true)
	l.gone.Store("/b", true)
	if err = errors.Join(err, l.remember("/b"), l.forget()); err != nil {
		t.Fatal(err)
	}
	if _, paths := reloaded(t, l.dir); !slices.Equal(paths, []string{"/b", "/c"}) {
		t.Errorf("listed: %q", paths)
	}
}

func TestTheListKeepsAnOperatorsEdit(t *testing.T) {
	l, _ := reloaded(t, t.TempDir())
	file := filepath.Join(l.dir, datadir.DisksFile)
	err := errors.Join(l.remember("/a"), datadir.WriteJSON(file, []string{"/edited"}), l.remember("/b"))
	if err != nil {
		t.Fatal(err)
	}
	if _, paths := reloaded(t, l.dir); !slices.Equal(paths, []string{"/edited", "/b"}) {
		t.Errorf("listed: %q", paths)
	}
}

func TestALateSaveDoesNotUndoANewerOne(t *testing.T) {
	l, _ := reloaded(t, t.TempDir())
	first, second := store.Identity{UUID: [16]byte{1}, Disk: 1}, store.Identity{UUID: [16]byte{2}, Disk: 2}
	saves := []func() error{l.hold("/a", first), l.hold("/b", second), l.hold("/a", store.Identity{})}
	if l.hold("/b", second) != nil {
		t.Error("an unchanged disk is saved again")
	}
	if err := errors.Join(l.remember("/a"), l.remember("/b"), saves[2](), saves[0](), saves[1]()); err != nil {
		t.Fatal(err)
	}
	if next, _ := reloaded(t, l.dir); !maps.Equal(next.held, map[string]store.Identity{"/b": second}) {
		t.Errorf("the paths hold %+v", next.held)
	}
}
