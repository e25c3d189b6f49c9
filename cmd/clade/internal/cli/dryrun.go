package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"clade/cluster/api"
)

// WithDryRun gives a command the flag --dry-run.
func WithDryRun(dryRun *bool, cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, "run all checks and show the effects, but change nothing")
	return cmd
}

// PrintDryRun prints what a command would do.
func PrintDryRun(cmd *cobra.Command, asJSON bool, result *api.Result) error {
	w := cmd.OutOrStdout()
	if asJSON {
		return PrintJSON(w, result)
	}
	for _, text := range result.Effects {
		fmt.Fprintln(w, Wrap(text, "  ", Columns))
	}
	for _, text := range result.Warnings {
		fmt.Fprintln(w, Wrap("warning: "+text, "  ", Columns))
	}
	if result.Loss != "" {
		fmt.Fprintln(w, Wrap("warning: "+result.Loss, "  ", Columns))
	}
	fmt.Fprintln(w, "this was a dry run: nothing was changed")
	return nil
}

// Effects returns the result of a dry run without warnings.
func Effects(effects ...string) *api.Result {
	return &api.Result{DryRun: true, Effects: effects, Warnings: []string{}}
}
