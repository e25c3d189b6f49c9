package membership

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestRenameChangesOnlyTheName(t *testing.T) {
	if m := servedAt(t, int(capRename)-1); !errors.Is(m.apply(1, &VolumeRename{Vol: 1, Name: "new"}).Err, ErrFeature) {
		t.Error("a volume was renamed before the upgrade was finished")
	}
	m := servedAt(t, int(capRename))
	other := createCmd(4, 2, 1, 16)
	other.Name = "other"
	m.must(1, other)
	before := m.s.Volume(1)
	want, previous := *before, before.Name
	for name, err := range map[string]error{"other": ErrExists, "": ErrInvalid, "a b": ErrInvalid, "e7.4": ErrInvalid,
		"12": ErrInvalid, strings.Repeat("n", MaxNameBytes+1): ErrInvalid} {
		if r := m.apply(1, &VolumeRename{Vol: 1, Name: name}); !errors.Is(r.Err, err) || m.s.Volume(1) != before {
			t.Errorf("%q: %v, want %v and no change", name, r.Err, err)
		}
	}
	m.rejects(&VolumeRename{Vol: 9, Name: "new"}, ErrNotFound) // an unknown volume
	m.must(1, &VolumeRename{Vol: 1, Name: "new"})
	m.must(1, &VolumeRename{Vol: 1, Name: "new"}) // a repeated request
	if want.Name = "new"; !reflect.DeepEqual(m.s.Volume(1), &want) || before.Name != previous {
		t.Errorf("renamed to %+v; the earlier version is called %s", m.s.Volume(1), before.Name)
	}
	m.must(1, &VolumeRename{Vol: 2, Name: previous})
}
