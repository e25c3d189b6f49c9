package membership

import (
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The feature levels at which tests create clusters.
const (
	levelGrow    = int(CapGrow)
	levelRoom    = int(CapFitPlacement)
	levelFrom    = int(CapGrowFrom)
	levelMACs    = int(CapMACs)
	levelTrust   = int(CapKeys)
	levelFormat3 = int(CapFormat3)
	levelMoves   = int(CapMigration)
)

// later is a command that only this release knows.
type later struct{ Delete }

func (*later) needs() Capability { return CapKeys }

// Until an operator finishes an upgrade, every node can be downgraded.
func TestLevelIsNotRaisedPastThePreviousRelease(t *testing.T) {
	m := newClusterAt(t, autoLevel, 3, 1)
	void := &Delete{Vol: 99}
	if l, err := LevelFor(m.s.Clone(), void); err == nil || l > autoLevel {
		t.Errorf("level %d for a command that fails at every level: %v", l, err)
	}
	if l, err := LevelFor(m.s.Clone(), &later{}); !errors.Is(err, ErrFeature) || !strings.Contains(err.Error(), "clade upgrade finish") || l > autoLevel {
		t.Errorf("level %d for a command of this release: %v", l, err)
	}
	if err := FitsLevel(&later{}, levelTrust); err != nil {
		t.Error(err)
	}
}

// fieldsOf calls tell with the JSON name and value of each field of a command, or just of the field
// named by only. It allocates the pointers and slices that it traverses.
func fieldsOf(v reflect.Value, path, only string, tell func(string, reflect.Value)) {
	if only != "" && !strings.HasPrefix(only+" ", path+" ") {
		return
	}
	whole := v
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Slice {
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			v = v.Index(0)
			continue
		}
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct {
		tell(path, whole)
		return
	}
	for i := range v.NumField() {
		f := v.Type().Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case !f.IsExported() || name == "-":
		case f.Anonymous && name == "":
			fieldsOf(v.Field(i), path, only, tell)
		case name == "":
			fieldsOf(v.Field(i), path+" "+f.Name, only, tell)
		default:
			fieldsOf(v.Field(i), path+" "+name, only, tell)
		}
	}
}

// fill sets v to a nonzero value.
func fill(v reflect.Value) {
	switch {
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Array:
		fill(v.Index(0))
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	}
}

// An older node stops at an unknown command, and ignores an unknown field, so its state would
// diverge. testdata lists what the releases at each feature level know.
func TestNewCommandsAndFieldsRequireANewLevel(t *testing.T) {
	for _, c := range []struct {
		file  string
		needs int
		alone []string // these are never seen by an older node
	}{
		{"former-fields.txt", levelTrust, []string{
			"cluster_init public",                                  // creates the cluster at its release's level
			"feature_level keys node", "feature_level keys public", // sent only at the new level: see provenKeys
			"volume upto", // used only by a new kind of command
		}},
		{"fields-level8.txt", levelMoves, nil},
		{"fields-level9.txt", levelMoves + 1, nil},
		{"fields-level10.txt", int(CapClones) + 1, nil},
		{"fields-level11.txt", int(CapGroups) + 1, nil},
		{"fields-level12.txt", int(CapNVMe) + 1, nil},
		{"fields-level13.txt", int(CapStrict) + 1, nil},
		{"fields-level14.txt", int(CapMounted) + 1, nil},
		{"fields-level15.txt", 16, nil},
		{"fields-level16.txt", 17, nil},
	} {
		text, err := os.ReadFile("testdata/" + c.file)
		if err != nil {
			t.Fatal(err)
		}
		known := strings.Split(strings.TrimSpace(string(text)), "\n")
		for typ, row := range commands {
			if row.empty == nil {
				continue
			}
			if !slices.ContainsFunc(known, func(k string) bool { return strings.HasPrefix(k+" ", typ+" ") }) {
				if l := LevelOf(row.empty()); l < c.needs {
					t.Errorf("%s is not in %s, and proposed from feature level %d on", typ, c.file, l)
				}
				continue
			}
			var paths []string
			fieldsOf(reflect.ValueOf(row.empty()), typ, "", func(path string, _ reflect.Value) { paths = append(paths, path) })
			for _, path := range paths {
				// Like the public key, the machine in cluster_init is never seen by an older node.
				// Only the step to level 17 reads the physical nodes, and every node knows that level then.
				if slices.Contains(known, path) || slices.Contains(c.alone, path) || path == "feature_level physical" ||
					strings.HasPrefix(path, "cluster_init node machine") {
					continue
				}
				b := row.empty()
				fieldsOf(reflect.ValueOf(b), typ, path, func(_ string, v reflect.Value) { fill(v) })
				if l := LevelOf(b); l < c.needs {
					t.Errorf("%q is not in %s, and such a command is proposed from feature level %d on", path, c.file, l)
				}
			}
		}
	}
}
