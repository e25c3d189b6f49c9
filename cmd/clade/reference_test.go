//go:build linux

package main

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"clade/cluster/host/machine"
	"clade/cluster/local/config"
)

var updateReferences = flag.Bool("reference.update", false, "regenerate the reference pages of the manual")

const (
	regenerate      = "go test ./cmd/clade -run TestReferencePages -reference.update"
	generatedNotice = "<!-- Generated from the program. Do not edit; run: " + regenerate + " -->\n\n"
)

// TestReferencePages checks that the manual's references say what the program does.
func TestReferencePages(t *testing.T) {
	for _, name := range []string{"CLADE_DIR", "CLADE_API"} { // they would show up as defaults of flags
		t.Setenv(name, "")
	}
	for name, text := range map[string]string{
		"commands": commandReference(),
		"config":   configReference(t),
		"metrics":  metricReference(t),
	} {
		path, text := "../../docs/reference/"+name+".md", generatedNotice+text
		if *updateReferences {
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		} else if readText(t, path) != text {
			t.Errorf("%s is out of date; run: %s", path, regenerate)
		}
	}
}

// tableCell escapes a text for a Markdown table.
func tableCell(text string) string {
	return strings.ReplaceAll(markdown(strings.Join(strings.Fields(text), " ")), "|", `\|`)
}

func commandReference() string {
	root := newRootCommand()
	root.Long += "\n\n" + exitCodes
	var page strings.Builder
	page.WriteString("# Command reference\n\n`clade COMMAND --help` and the man pages have the same text.\n\n")
	page.WriteString("| Command | Purpose |\n|---|---|\n")
	for _, cmd := range root.Commands() {
		if cmd.IsAvailableCommand() {
			fmt.Fprintf(&page, "| [%s](#clade-%[1]s) | %s |\n", cmd.Name(), tableCell(cmd.Short))
		}
	}
	common := commonFlags(root)
	page.WriteString("\n## Common flags\n\nEach command lists which of these it takes.\n")
	writeFlagTable(&page, "Flag", common)
	writeCommand(&page, root, "##", common)
	return page.String()
}

// commonFlagUses is how many commands must describe a flag alike for the page to explain it once.
const commonFlagUses = 10

// flagRow is a flag, as the reference describes it.
type flagRow struct{ name, syntax, meaning, value string }

func commonFlags(root *cobra.Command) (common []flagRow) {
	uses := map[flagRow]int{}
	for pending := []*cobra.Command{root}; len(pending) > 0; pending = pending[1:] {
		for _, row := range flagRows(pending[0].LocalFlags()) {
			uses[row]++
			if uses[row] == commonFlagUses {
				common = append(common, row)
			}
		}
		pending = append(pending, pending[0].Commands()...)
	}
	slices.SortFunc(common, func(a, b flagRow) int { return strings.Compare(a.name, b.name) })
	return common
}

// writeCommand describes a command, and then its subcommands.
func writeCommand(page *strings.Builder, cmd *cobra.Command, heading string, common []flagRow) {
	description := cmd.Long
	if description == "" {
		description = cmd.Short + "."
	}
	fmt.Fprintf(page, "\n%s %s\n\n%s\n", heading, cmd.CommandPath(), strings.TrimSpace(markdown(description)))
	if cmd.HasParent() {
		fmt.Fprintf(page, "\nUsage: `%s %s`\n", cmd.Parent().CommandPath(), cmd.Use)
	}
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(page, "\nAliases: `%s`\n", strings.Join(cmd.Aliases, "`, `"))
	}
	if cmd.HasSubCommands() {
		writeFlags(page, "", cmd.LocalNonPersistentFlags(), common)
		writeFlags(page, ", also of the subcommands", cmd.PersistentFlags(), common)
	} else {
		writeFlags(page, "", cmd.LocalFlags(), common)
	}
	if cmd.Example != "" {
		example := strings.ReplaceAll("\n"+strings.TrimRight(cmd.Example, "\n"), "\n  ", "\n")
		fmt.Fprintf(page, "\n```sh%s\n```\n", example)
	}
	if cmd.HasParent() {
		heading = "###"
	}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			writeCommand(page, sub, heading, common)
		}
	}
}

// writeFlags explains a command's own flags, and only names the common ones.
func writeFlags(page *strings.Builder, scope string, flags *pflag.FlagSet, common []flagRow) {
	var own []flagRow
	var names []string
	for _, row := range flagRows(flags) {
		if slices.Contains(common, row) {
			names = append(names, "`--"+row.name+"`")
		} else {
			own = append(own, row)
		}
	}
	writeFlagTable(page, "Flag"+scope, own)
	if len(names) > 0 {
		fmt.Fprintf(page, "\n[Common flags](#common-flags)%s: %s\n", scope, strings.Join(names, ", "))
	}
}

func writeFlagTable(page *strings.Builder, title string, rows []flagRow) {
	if len(rows) > 0 {
		fmt.Fprintf(page, "\n| %s | Meaning | Default |\n|---|---|---|\n", title)
	}
	for _, row := range rows {
		fmt.Fprintf(page, "| `%s` | %s | %s |\n", row.syntax, row.meaning, row.value)
	}
}

func flagRows(flags *pflag.FlagSet) (rows []flagRow) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		kind, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + kind)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		value := "`" + f.DefValue + "`"
		switch f.DefValue {
		case "", "false", "0", "0s", "[]", "-1":
			value = ""
		}
		if f.Name == "node" && f.DefValue == machine.HostName() {
			value = "the host name"
		}
		rows = append(rows, flagRow{f.Name, name, tableCell(usage), value})
	})
	return rows
}

const configIntroduction = "# Configuration reference\n\n" +
	"A node reads `config.toml` in its data directory, by default `/var/lib/clade`. `clade init` and `clade join`\n" +
	"write the file. To apply a change, run `clade config check && systemctl restart clade`, one node at a time.\n\n" +
	"Durations need a unit, as in `\"500ms\"`, `\"12h\"` or `\"14 days\"`. `\"off\"` is the same as `\"never\"`.\n" +
	"`\"1GiB\"` and `\"1G\"` are 2^30 bytes; `\"1GB\"` is 10^9 bytes. `clade status` notes ambiguous values.\n" +
	"The key `cache.total` is written as `total` under the line `[cache]`. Keys under `[timing]` must be the same\n" +
	"on all nodes. The file may have up to 1 MiB and 2,000 keys.\n\n" +
	"| Key | Meaning | Default |\n|---|---|---|\n"

func configReference(t *testing.T) string {
	t.Helper()
	defaults := config.Config{}.WithDefaults()
	defaults.Cache.Total = 0 // it depends on the machine, as its description says
	var page strings.Builder
	page.WriteString(configIntroduction)
	writeKeys(t, &page, "", reflect.ValueOf(defaults))
	return page.String()
}

func writeKeys(t *testing.T, page *strings.Builder, prefix string, section reflect.Value) {
	t.Helper()
	for field, value := range section.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("toml"), ",")
		switch meaning := field.Tag.Get("comment"); {
		case name == "-":
		case value.Kind() == reflect.Struct:
			writeKeys(t, page, prefix+name+".", value)
		case meaning == "":
			t.Errorf("the key %s has no comment tag", prefix+name)
		default:
			fmt.Fprintf(page, "| `%s` | %s | %s |\n", prefix+name, tableCell(meaning), tomlValue(value))
		}
	}
}

// tomlValue formats a default as an operator would write it.
func tomlValue(value reflect.Value) string {
	if value.IsZero() {
		return ""
	}
	return fmt.Sprintf("`%q`", fmt.Sprint(value.Interface()))
}
