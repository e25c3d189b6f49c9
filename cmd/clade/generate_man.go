package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"clade/cluster/host/machine"
)

// forManPages prepares the texts of a command, and of those below it, for man pages. cobra makes these from Markdown, which drops <shelf> as HTML and
// fills indented lines.
func forManPages(cmd *cobra.Command) {
	cmd.Use, cmd.Short, cmd.Long = markdown(cmd.Use), markdown(cmd.Short), markdown(cmd.Long)
	for _, flags := range []*pflag.FlagSet{cmd.NonInheritedFlags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			f.Usage = markdown(f.Usage)
			if f.DefValue == machine.HostName() { // of the machine where the package is built
				f.DefValue = "HOSTNAME"
			}
		})
	}
	for _, c := range cmd.Commands() {
		forManPages(c)
	}
}

// markdown writes a text for people so that Markdown shows it as it is: indented lines as they stand, all others filled.
func markdown(text string) string {
	var out []string
	escape := strings.NewReplacer(`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "<", `\<`)
	indented := false
	for line := range strings.SplitSeq(text, "\n") {
		if line != "" && strings.HasPrefix(line, " ") != indented {
			indented = !indented
			if len(out) > 0 {
				out = append(out, "")
			}
		}
		if line = strings.TrimRight(line, " "); indented && line != "" {
			line = "    " + line
		} else {
			line = escape.Replace(line)
		}
		out = append(out, line)
	}
	return strings.Join(out, "\n")
}
