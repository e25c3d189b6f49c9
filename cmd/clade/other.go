//go:build !linux

package main

import (
	"strings"

	"github.com/spf13/cobra"

	"clade/cmd/clade/internal/cli"
)

// clientsOnly has the commands that need Linux say so, with any arguments.
func clientsOnly(root *cobra.Command) {
	for _, name := range []string{
		"init", "join", "serve", "check", "recover", "lab", "csi",
		"host setup", "host check", "host connect", "host disconnect", "host devices", "backup connect",
	} {
		if c, _, err := root.Find(strings.Fields(name)); err == nil && c != root {
			c.Short += " (needs Linux)"
			c.ResetCommands()
			c.DisableFlagParsing = true
			c.Args, c.RunE = cobra.ArbitraryArgs, func(*cobra.Command, []string) error { return cli.ErrLinux }
		}
	}
}
