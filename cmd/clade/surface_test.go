//go:build linux

package main

import (
	"flag"
	"fmt"
	"go/token"
	"io"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/tools/go/ssa"

	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

var releaseSurface = flag.Bool("surface.release", false, "add what is new to testdata/surface.txt, as a release does: from then on it stays")

// The two files list what releases offer to programs. A release adds to them. A line is removed
// only with an upgrade step in docs/changelog.md. integration/upgrade compares the Go packages.
func TestSurfaceStays(t *testing.T) {
	program, source := loadCode(t)
	names, keys := surface(t, program, source), jsonSurface(t, program, source)
	lines := func(file string) []string { return strings.Split(strings.TrimSpace(readText(t, file)), "\n") }
	const namesFile, keysFile = "testdata/surface.txt", "testdata/surface-json.txt"
	now := slices.Sorted(slices.Values(slices.Concat(names, keys)))
	for _, line := range append(lines(namesFile), unfoldKeys(lines(keysFile))...) {
		if _, found := slices.BinarySearch(now, line); !found {
			t.Errorf("gone, though a release had it: %s", line)
		}
	}
	if !*releaseSurface || t.Failed() {
		return
	}
	for file, all := range map[string][]string{namesFile: names, keysFile: foldKeys(keys)} {
		if err := os.WriteFile(file, []byte(strings.Join(all, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// foldKeys turns lines of the form "COMMAND: PATH" into sections. Each names some commands, and
// then the indented paths that all of them have.
func foldKeys(keys []string) (lines []string) {
	owners, sections := map[string][]string{}, map[string][]string{}
	for _, line := range keys {
		owner, path, _ := strings.Cut(line, ": ")
		owners[path] = append(owners[path], owner)
	}
	for _, path := range slices.Sorted(maps.Keys(owners)) {
		heading := strings.Join(owners[path], ", ")
		sections[heading] = append(sections[heading], "\t"+path)
	}
	for _, heading := range slices.Sorted(maps.Keys(sections)) {
		lines = append(append(lines, heading), sections[heading]...)
	}
	return lines
}

func unfoldKeys(lines []string) (keys []string) {
	var owners []string
	for _, line := range lines {
		path, indented := strings.CutPrefix(line, "\t")
		if !indented {
			owners = strings.Split(line, ", ")
			continue
		}
		for _, owner := range owners {
			keys = append(keys, owner+": "+path)
		}
	}
	return keys
}

// jsonSurface lists the JSON of each command, low-level route and type of the resource API.
// integration/upgrade also compares that API's OpenAPI descriptions.
func jsonSurface(t *testing.T, program *ssa.Program, source code) (out []string) {
	add := func(owner string, paths []string) {
		for _, path := range paths {
			out = append(out, owner+": "+path)
		}
	}
	runs := source.commandCode()
	for list := []*cobra.Command{newRootCommand()}; len(list) > 0; list = list[1:] {
		c := list[0]
		if c.Hidden {
			continue
		}
		list = append(list, c.Commands()...)
		paths := mentionedBy(runs[[2]string{c.Name(), c.Short}]...).jsonOf("Encode")
		add(c.CommandPath(), paths)
		if len(paths) == 0 && c.Flag("json") != nil && !c.HasSubCommands() &&
			!slices.Contains(withoutJSONResult, c.CommandPath()) {
			t.Errorf("cannot find what %s --json prints", c.CommandPath())
		}
	}
	for route, handler := range source.routeCode() {
		add(route, mentionedBy(handler...).jsonOf("Encode"))
		add(route+" (request)", mentionedBy(handler...).jsonOf("Decode"))
	}
	run := program.ImportedPackage("clade/cmd/clade/internal/cli").Func("Run")
	add("any failed command", mentionedBy(run).jsonOf("Encode"))
	for name, member := range program.ImportedPackage("clade/cluster/api").Members {
		if member.Token() == token.TYPE && token.IsExported(name) {
			w := jsonWalk{open: map[any]bool{}}
			w.typed("", member.Type())
			add("api."+name, w.paths)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// withoutJSONResult lists the commands in which --json affects only errors, and the one that
// prints the keys of config.toml.
var withoutJSONResult = []string{"clade backup agent", "clade initiator nbd", "clade lab exec",
	"clade replication manifests", "clade snapshot send", "clade config show"}

// surface lists the names that programs may rely on.
func surface(t *testing.T, program *ssa.Program, source code) (out []string) {
	t.Helper()
	commands("clade", newRootCommand(), &out)
	configKeys("config ", reflect.TypeFor[config.Config](), &out)
	out = slices.Concat(out, routeSurface(source), metricSurface(t), errorCodes(program), keyNames(t))
	slices.Sort(out)
	return slices.Compact(out)
}

// keyNames lists JSON keys without their paths. It also covers the files that a release leaves on
// hosts and in backup repositories.
func keyNames(t *testing.T) []string {
	// Commands only read these from the status, whose paths keep them.
	out := []string{"json key heard_age_ns", "json key shown"}
	key := regexp.MustCompile("`json:\"([a-z0-9_]+)")
	dirs := []string{"cmd", "cluster/api", "cluster/backup", "cluster/csi", "cluster/host", "integration/story"}
	for _, dir := range dirs {
		for _, text := range productSources(t, "../../"+dir) {
			for _, m := range key.FindAllStringSubmatch(text, -1) {
				out = append(out, "json key "+m[1])
			}
		}
	}
	return out
}

func routeSurface(source code) (out []string) {
	for route := range source.routeCode() {
		out = append(out, "route "+route)
	}
	for _, update := range instructions[*ssa.MapUpdate](source) {
		if path := constantText(update.Key); strings.HasPrefix(path, "/debug/") { // for any method
			out = append(out, "route "+path)
		}
	}
	s := service.New(nil)
	s.EnableReplication(nil, nil)
	parameter := regexp.MustCompile(`\{\w+\}`)
	for _, r := range rest.Routes(s) {
		out = append(out, "route "+parameter.ReplaceAllString(r.Pattern, "{}"))
	}
	return out
}

// metricSurface lists the metrics with their types and labels.
func metricSurface(t *testing.T) (out []string) {
	row := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\w+) \\| ([^|]*)")
	for _, m := range row.FindAllStringSubmatch(metricReference(t), -1) {
		name := "metric " + m[1]
		out = append(out, name, name+" type "+m[2])
		for _, label := range strings.Fields(m[3]) {
			out = append(out, name+" label "+strings.TrimSuffix(label, ","))
		}
	}
	return out
}

// errorCodes lists the codes of the API's errors, and those of the commands with their exit codes.
func errorCodes(program *ssa.Program) (out []string) {
	for name, member := range program.ImportedPackage("clade/cluster/api").Members {
		if c, ok := member.(*ssa.NamedConst); ok && strings.HasPrefix(name, "Code") {
			out = append(out, "error of the API "+constantText(c.Value))
		}
	}
	for _, member := range program.ImportedPackage("clade/cluster/refusal").Members {
		c, ok := member.(*ssa.NamedConst)
		if !ok || c.Type().String() != "clade/cluster/refusal.Code" {
			continue
		}
		kind := refusal.Code(constantText(c.Value))
		cmd := &cobra.Command{RunE: func(*cobra.Command, []string) error { return refusal.Refuse(kind, "", "refused") }}
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		plain := cli.Run(cmd, []string{})
		byCode := cli.Run(cli.ExitByCode(cmd), []string{})
		out = append(out, fmt.Sprintf("error of a command %s, exit code %d or %d", kind, plain, byCode))
	}
	return out
}

// commands lists a command with its flags and subcommands, under every name that they have.
func commands(path string, c *cobra.Command, out *[]string) {
	if c.Hidden {
		return
	}
	*out = append(*out, "command "+path)
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Shorthand != "" {
			*out = append(*out, "flag "+path+" -"+f.Shorthand)
		}
		if !f.Hidden {
			*out = append(*out, "flag "+path+" --"+f.Name)
		}
	})
	for _, sub := range c.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			commands(path+" "+name, sub, out)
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
