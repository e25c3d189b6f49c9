package node

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/cobra"

	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// NewConfigCommand returns 'clade config'.
func NewConfigCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Check or show a node's configuration file",
		Args:  cli.Args(cobra.NoArgs),
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newConfigCheckCommand(), newConfigShowCommand())
	return cmd
}

// configCheck is the result of 'clade config check' for a valid file.
type configCheck struct {
	File     string   `json:"file"`
	Valid    bool     `json:"valid"`
	Warnings []string `json:"warnings"`
}

func newConfigCheckCommand() *cobra.Command {
	var flags configFlags
	cmd := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Validate config.toml without starting or changing the node",
		Long: `Validate config.toml, and look for what a start would find. Run this before you restart
a node. FILE defaults to config.toml in the data directory.

Every mistake makes the file invalid, even one that 'clade serve' would only report: an
unknown key, a certificate with the wrong key, or a changed node name. Warnings are about
this machine: missing interfaces, addresses, disks and files, and ports in use.

Exit codes: 0 the file is valid, 2 it is invalid or cannot be read.`,
		Example: "  clade config check && systemctl restart clade\n  clade config check new-config.toml",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, path, err := loadValidConfig(flags.dir, args)
			if err != nil {
				return err
			}
			warnings, err := checkStart(cmd.Context(), &c, filepath.Dir(path))
			if err != nil {
				return refusal.Fail(refusal.Usage, "", "%s: %w", path, err)
			}
			result := configCheck{File: path, Valid: true, Warnings: warnings}
			return flags.printer.Print(cmd, result, func(w io.Writer) {
				for _, warning := range result.Warnings {
					fmt.Fprintln(w, cli.Wrap("warning: "+warning, "  ", cli.Columns))
				}
				fmt.Fprintf(w, "%s is valid\n", path)
			})
		},
	}
	return withConfigFlags(cmd, &flags)
}

func newConfigShowCommand() *cobra.Command {
	var flags configFlags
	return withConfigFlags(&cobra.Command{
		Use:   "show [FILE]",
		Short: "Print the effective values of config.toml, including the defaults",
		Long: `Print the values with which a node would start: those of config.toml, and the defaults.
A running node keeps its previous values until it restarts.`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, _, err := loadValidConfig(flags.dir, args)
			if err != nil {
				return err
			}
			for _, note := range c.Notes {
				cmd.PrintErrln(cli.Wrap("warning: "+note, "  ", cli.Columns))
			}
			text, err := toml.Marshal(c)
			if err != nil {
				return err
			}
			var values map[string]any
			if err := toml.Unmarshal(text, &values); err != nil {
				return err
			}
			return flags.printer.Print(cmd, values, func(w io.Writer) { fmt.Fprintf(w, "%s", text) })
		},
	}, &flags)
}

// loadValidConfig reads the file that the arguments name, or else that of the data directory.
func loadValidConfig(dir string, args []string) (c config.Config, path string, err error) {
	path = filepath.Join(dir, datadir.ConfigFile)
	if len(args) > 0 {
		path = args[0]
	}
	c, err = config.LoadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return c, path, refusal.Fail(refusal.Usage, "Name the file, or the node's data directory with --dir.",
			"%w", err)
	}
	if err != nil {
		return c, path, refusal.Fail(refusal.Usage, "", "%w", err)
	}
	c.FindMachine()
	if err := c.Validate(); err != nil {
		return c, path, refusal.Fail(refusal.Usage, "", "%s: %w", path, err)
	}
	return c, path, nil
}

type configFlags struct {
	dir     string
	printer cli.Printer
}

func withConfigFlags(cmd *cobra.Command, flags *configFlags) *cobra.Command {
	cmd.Flags().StringVar(&flags.dir, "dir", cli.EnvOr("CLADE_DIR", machine.DefaultDir),
		"data directory (also CLADE_DIR)")
	cmd.Flags().BoolVar(&flags.printer.JSON, "json", false, "print the result as JSON")
	return cmd
}
