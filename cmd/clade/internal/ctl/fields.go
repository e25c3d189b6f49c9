package ctl

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

// named identifies a volume in a message. Users know it by name, and hosts by address.
func named(v *report.VolumeStatus) string { return v.Address + " (" + v.Name + ")" }

// namedSnapshot is named for a snapshot.
func namedSnapshot(v *report.VolumeStatus, name string) string {
	return v.Address + "@" + name + " of volume " + v.Name
}

// fieldPrinter prints one line of a show command. An empty key continues the previous field.
type fieldPrinter func(key, format string, args ...any)

func fieldsTo(w io.Writer) fieldPrinter {
	const keyColumns = 12
	return func(key, format string, args ...any) {
		line := fmt.Sprintf("%-*s%s", keyColumns, key, fmt.Sprintf(format, args...))
		fmt.Fprintln(w, cli.Wrap(line, strings.Repeat(" ", keyColumns), cli.Columns))
	}
}

// listOrNone joins the items of a field.
func listOrNone(items []string) string {
	if len(items) == 0 {
		return "none"
	}
	return strings.Join(items, ", ")
}

// warn prints a warning on standard error, where it does not disturb --json.
func warn(cmd *cobra.Command, text string) {
	fmt.Fprintln(cmd.ErrOrStderr(), cli.Wrap("warning: "+text, "  ", cli.Columns))
}
