package main

import (
	"bytes"
	"flag"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/printer"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/cmd/clade/internal/cli"
)

var releaseSurface = flag.Bool("surface.release", false, "add what is new to testdata/surface.txt, as a release does: from then on it stays")

const surfaceFile = "testdata/surface.txt"

// What a release offers to programs stays in every later one (docs/upgrade.md).
// testdata/surface.txt lists it, a line each; a line is added by a release and never taken out.
func TestSurfaceStays(t *testing.T) {
	now := surface(t)
	promised := strings.Split(strings.TrimSpace(readText(t, surfaceFile)), "\n")
	for _, line := range promised {
		if !slices.Contains(now, line) {
			t.Errorf("gone, though a release had it: %s", line)
		}
	}
	if *releaseSurface && !t.Failed() {
		all := slices.Compact(slices.Sorted(slices.Values(append(now, promised...))))
		if err := os.WriteFile(surfaceFile, []byte(strings.Join(all, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// surface lists what programs may rely on.
func surface(t *testing.T) (out []string) {
	t.Helper()
	commands("clade", newRootCommand(), &out)
	jsonKeys("json status", reflect.TypeFor[report.LocalStatus](), &out)
	configKeys("config ", reflect.TypeFor[config.Config](), &out)
	literals(t, &out)
	// Commands only read these from the status, whose paths above keep them.
	out = append(out, "json key heard_age_ns", "json key shown")
	for _, pkg := range []string{"aoe", "aoe/link", "aoe/initiator", "cluster/api", "cluster/client"} {
		exported(t, pkg, &out)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// commands lists a command with its flags and subcommands, under every name that they have.
func commands(path string, c *cobra.Command, out *[]string) {
	if c.Hidden {
		return
	}
	*out = append(*out, "command "+path)
	c.Flags().VisitAll(func(f *pflag.Flag) {
		for _, name := range append([]string{f.Name}, cli.OtherNames(f)...) {
			if !f.Hidden {
				*out = append(*out, "flag "+path+" --"+name)
			}
		}
	})
	for _, sub := range c.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			commands(path+" "+name, sub, out)
		}
	}
}

// jsonKeys lists the paths of all values in the JSON of a type.
func jsonKeys(path string, t reflect.Type, out *[]string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		if t.Kind() != reflect.Pointer {
			path += "[]"
		}
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		*out = append(*out, path)
		return
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			jsonKeys(path, f.Type, out)
		case f.IsExported() && name != "-":
			jsonKeys(path+"."+name, f.Type, out)
		}
	}
}

func configKeys(path string, t reflect.Type, out *[]string) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("toml"), ",")
		switch {
		case name == "-":
		case f.Type.Kind() == reflect.Struct:
			configKeys(path+name+".", f.Type, out)
		default:
			*out = append(*out, path+name)
		}
	}
}

// literals lists names that stand in the source as strings: metrics, routes of the admin API, JSON keys of what commands print.
func literals(t *testing.T, out *[]string) {
	t.Helper()
	metric, route, key := regexp.MustCompile(`"(clade_[a-z_]+)"`), regexp.MustCompile(`"(?:GET |POST )?(/(?:v1|metrics|debug|healthz)[a-z0-9/]*)"`), regexp.MustCompile("`json:\"([a-z0-9_]+)")
	for _, dir := range []string{"../../cluster", "../../cluster/api", ".", "../../integration/story"} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text := readText(t, path)
			if dir != "../../cluster" {
				for _, m := range key.FindAllStringSubmatch(text, -1) {
					*out = append(*out, "json key "+m[1])
				}
				return nil
			}
			for _, m := range metric.FindAllStringSubmatch(text, -1) {
				*out = append(*out, "metric "+m[1])
			}
			for _, m := range route.FindAllStringSubmatch(text, -1) {
				*out = append(*out, "route "+m[1])
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// exported lists the declarations that a program that imports a package can use.
func exported(t *testing.T, pkg string, out *[]string) {
	t.Helper()
	set := token.NewFileSet()
	paths, err := filepath.Glob("../../" + pkg + "/*.go")
	if err != nil {
		t.Fatal(err)
	}
	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, "_other.go") {
			continue
		}
		f, err := parser.ParseFile(set, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	p, err := doc.NewFromFiles(set, files, "clade/"+pkg)
	if err != nil {
		t.Fatal(err)
	}
	add := func(node any) {
		var b bytes.Buffer
		if err := printer.Fprint(&b, set, node); err != nil {
			t.Fatal(err)
		}
		*out = append(*out, "go "+pkg+": "+strings.Join(strings.Fields(b.String()), " "))
	}
	funcs := func(list []*doc.Func) {
		for _, f := range list {
			add(&ast.FuncDecl{Recv: f.Decl.Recv, Name: f.Decl.Name, Type: f.Decl.Type})
		}
	}
	names := func(list []*doc.Value) {
		for _, v := range list {
			for _, name := range v.Names {
				if ast.IsExported(name) {
					*out = append(*out, "go "+pkg+": "+v.Decl.Tok.String()+" "+name)
				}
			}
		}
	}
	funcs(p.Funcs)
	names(p.Consts)
	names(p.Vars)
	for _, typ := range p.Types {
		*out = append(*out, "go "+pkg+": type "+typ.Name)
		funcs(typ.Funcs)
		funcs(typ.Methods)
		names(typ.Consts)
		names(typ.Vars)
		for _, s := range typ.Decl.Specs {
			if st, ok := s.(*ast.TypeSpec).Type.(*ast.StructType); ok {
				for _, f := range st.Fields.List {
					for _, name := range f.Names {
						if name.IsExported() {
							var b bytes.Buffer
							if err := printer.Fprint(&b, set, f.Type); err != nil {
								t.Fatal(err)
							}
							*out = append(*out, "go "+pkg+": field "+typ.Name+"."+name.Name+" "+strings.Join(strings.Fields(b.String()), " "))
						}
					}
				}
			}
		}
	}
}
