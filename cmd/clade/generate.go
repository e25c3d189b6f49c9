package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"clade/cluster/daemon"
	"clade/cluster/local/config"
	"clade/cmd/clade/internal/cli"
)

// newGenerateCommand writes the files of a package that repeat what the program knows, so that they never say anything else.
func newGenerateCommand() *cobra.Command {
	return &cobra.Command{
		Use: "generate DIR", Short: "Write man pages, completions and an example of config.toml", Hidden: true, Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			dir := args[0]
			man := filepath.Join(dir, "man")
			if err := os.MkdirAll(man, 0o755); err != nil {
				return fmt.Errorf("generate: %w", err)
			}
			pages := newRootCommand()
			pages.DisableAutoGenTag = true
			pages.Long += "\n\n" + exitCodes
			forManPages(pages)
			if err := doc.GenManTree(pages, &doc.GenManHeader{Section: "1", Source: "clade " + daemon.Version, Manual: "Clade"}, man); err != nil {
				return fmt.Errorf("generate: man pages: %w", err)
			}
			example, err := config.Example()
			if err != nil {
				return err
			}
			var bash, zsh, fish bytes.Buffer
			for _, err := range []error{root.GenBashCompletionV2(&bash, true), root.GenZshCompletion(&zsh), root.GenFishCompletion(&fish, true)} {
				if err != nil {
					return fmt.Errorf("generate: completions: %w", err)
				}
			}
			for name, data := range map[string][]byte{"config.toml": example, "clade.bash": bash.Bytes(), "_clade": zsh.Bytes(), "clade.fish": fish.Bytes()} {
				if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil {
					return fmt.Errorf("generate: %w", err)
				}
			}
			return nil
		},
	}
}
