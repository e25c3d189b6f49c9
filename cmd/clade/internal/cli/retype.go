package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"clade/cluster/refusal"
)

// Words returns the command line that cmd was run with, without the program's name and the flag
// omit. A refusal changes or extends it, and prints the command that was probably meant.
func Words(cmd *cobra.Command, args []string, omit string) (line []any) {
	for _, word := range append(strings.Fields(cmd.CommandPath())[1:], args...) {
		line = append(line, word)
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		list, many := f.Value.(pflag.SliceValue)
		switch {
		case f.Name == omit:
		case f.Value.Type() == "bool" && f.Value.String() == "true":
			line = append(line, "--"+f.Name)
		case f.Value.Type() == "bool": // a separate value would be read as an argument
			line = append(line, "--"+f.Name+"=false")
		case many:
			for _, v := range list.GetSlice() {
				line = append(line, "--"+f.Name, v)
			}
		default:
			line = append(line, "--"+f.Name, f.Value.String())
		}
	})
	return line
}

// With returns the command that cmd was run with, followed by more words.
func With(cmd *cobra.Command, more ...any) string {
	return refusal.Command(append(Words(cmd, cmd.Flags().Args(), ""), more...)...)
}

// Replacing returns the command that cmd was run with, with another value in place of one. That is
// the value of a flag, or else the part of an argument after its @.
func Replacing(cmd *cobra.Command, flag, old, value string) string {
	if cmd.Flags().Changed(flag) {
		return refusal.Command(append(Words(cmd, cmd.Flags().Args(), flag), "--"+flag, value)...)
	}
	args := Texts(cmd.Flags().Args(), func(arg string) string { return strings.Replace(arg, "@"+old, "@"+value, 1) })
	return refusal.Command(Words(cmd, args, "")...)
}
