package membership

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The feature levels at which tests create clusters.
const (
	levelGrow    = int(capGrow)
	levelRoom    = int(capFitPlacement)
	levelFrom    = int(capGrowFrom)
	levelMACs    = int(capMACs)
	levelTrust   = int(CapKeys)
	levelFormat3 = int(capFormat3)
	levelMoves   = int(capMigration)
)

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
// diverge. testdata lists what the releases know that can run beside this one.
func TestNewCommandsAndFieldsRequireANewLevel(t *testing.T) {
	for _, level := range []int{15, 16} {
		file := fmt.Sprintf("testdata/fields-level%d.txt", level)
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		known := strings.Split(strings.TrimSpace(string(text)), "\n")
		for typ, row := range commands {
			if row.empty == nil {
				continue
			}
			if !slices.ContainsFunc(known, func(k string) bool { return strings.HasPrefix(k+" ", typ+" ") }) {
				if l := LevelOf(row.empty()); l <= level {
					t.Errorf("%s is not in %s, and proposed from feature level %d on", typ, file, l)
				}
				continue
			}
			var paths []string
			fieldsOf(reflect.ValueOf(row.empty()), typ, "", func(path string, _ reflect.Value) { paths = append(paths, path) })
			for _, path := range paths {
				// No older node sees a cluster_init. Only the step to level 17 reads the physical
				// nodes and the choices, and that step is void while an older node is a member.
				harmless := strings.HasPrefix(path, "cluster_init ") || path == "feature_level physical" ||
					strings.HasPrefix(path, "feature_level chosen")
				if slices.Contains(known, path) || harmless {
					continue
				}
				b := row.empty()
				fieldsOf(reflect.ValueOf(b), typ, path, func(_ string, v reflect.Value) { fill(v) })
				if l := LevelOf(b); l <= level {
					t.Errorf("%q is not in %s, and such a command is proposed from feature level %d on", path, file, l)
				}
			}
		}
	}
}
