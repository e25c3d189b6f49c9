// Typegen prints TypeScript declarations of the JSON that the web UI receives. `make lint`
// checks the web UI against them, so a JSON key that is misspelled or removed is a lint error.
package main

import (
	"encoding"
	"fmt"
	"path"
	"reflect"
	"strings"

	"clade/cluster/admin"
	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
)

func main() {
	d := declarations{}
	for _, answer := range []any{report.LocalStatus{}, admin.LoadHistory{}, lowlevel.Top{}, lowlevel.Trend{},
		api.Snapshot{}, api.GroupSnapshot{}, api.SnapshotRule{},
		api.DiskCandidates{}, api.Result{}, api.Host{}, api.BackupSchedule{}, api.BackupListing{},
		api.Alerts{}, api.AlertsUpdate{}, api.AlertTest{},
		api.EventList{}, api.BackupRepository{}, api.BackupRestore{}, api.Token{}, wire.SnapshotReply{}} {
		d.name(reflect.TypeOf(answer))
	}
}

// declarations holds the structs that have been printed.
type declarations map[reflect.Type]bool

// name returns the TypeScript type of t's JSON encoding, and prints the structs that it refers to.
func (d declarations) name(t reflect.Type) string {
	if t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return "string"
	}
	switch t.Kind() {
	case reflect.Bool:
		return "boolean"
	case reflect.String:
		return "string"
	case reflect.Interface:
		return "unknown"
	case reflect.Pointer:
		return d.name(t.Elem())
	case reflect.Map:
		return "Record<string, " + d.name(t.Elem()) + ">"
	case reflect.Slice, reflect.Array:
		if t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 {
			return "string" // base64
		}
		return d.name(t.Elem()) + "[]"
	case reflect.Struct:
		return d.declare(t)
	}
	return "number"
}

// declare prints a struct as an interface in a namespace named after its package.
func (d declarations) declare(t reflect.Type) string {
	if t.Name() == "" {
		return d.fields(t)
	}
	pkg := path.Base(t.PkgPath())
	if !d[t] {
		d[t] = true
		fmt.Printf("declare namespace %s {\ninterface %s %s\n}\n", pkg, t.Name(), d.fields(t))
	}
	return pkg + "." + t.Name()
}

func (d declarations) fields(t reflect.Type) string {
	var b strings.Builder
	for _, f := range reflect.VisibleFields(t) {
		key, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if key == "" || key == "-" {
			continue
		}
		if strings.Contains(options, "omit") {
			key += "?"
		}
		fmt.Fprintf(&b, "  %s: %s;\n", key, d.name(f.Type))
	}
	return "{\n" + b.String() + "}"
}
