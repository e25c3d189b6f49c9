//go:build !linux

package host

import (
	"github.com/spf13/cobra"

	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// NewCommand returns the command without what it does on Linux.
func NewCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "host", Short: short, Args: cli.Args(cobra.NoArgs), RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(&cobra.Command{Use: "setup", Short: "Set up this host for the kernel's AoE driver"}, &cobra.Command{Use: "check", Short: "Check this host"})
	cmd.AddCommand(&cobra.Command{Use: "connect", Short: connectShort},
		&cobra.Command{Use: "disconnect", Short: disconnectShort}, &cobra.Command{Use: "devices", Short: devicesShort})
	cmd.AddCommand(ctl.HostCommands()...)
	return cmd
}

// GuestCommands returns nothing, because the hypervisors need Linux.
func GuestCommands() []*cobra.Command { return nil }
