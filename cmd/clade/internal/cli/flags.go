package cli

import (
	"cmp"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// EnvOr returns an environment variable, or the default if it is empty.
func EnvOr(key, otherwise string) string { return cmp.Or(os.Getenv(key), otherwise) }

// DryRunFlag adds --dry-run.
func DryRunFlag(cmd *cobra.Command, dryRun *bool, usage string) {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, usage)
}

// WaitFlags adds the switches --wait, which is the default, and --no-wait. until completes the
// phrase "wait until".
func WaitFlags(cmd *cobra.Command, noWait *bool, until string) {
	cmd.Flags().BoolVar(noWait, "no-wait", false, "return immediately")
	cmd.Flags().VarPF(negated{noWait}, "wait", "", "wait until "+until).NoOptDefVal = "true"
}

// negated is a switch that stores its opposite.
type negated struct{ opposite *bool }

func (negated) Type() string { return "bool" }

func (n negated) String() string { return strconv.FormatBool(!*n.opposite) }

func (n negated) Set(text string) error {
	on, err := strconv.ParseBool(text)
	*n.opposite = !on
	return err
}

// TimeoutFlag adds --timeout.
func TimeoutFlag(cmd *cobra.Command, timeout *time.Duration, byDefault time.Duration, usage string) {
	cmd.Flags().DurationVar(timeout, "timeout", byDefault, usage)
}

func init() { cobra.AddTemplateFunc("flagUsages", flagUsages) }

// flagUsages lists flags for the help, without the "[=true|false]" that pflag adds to each switch.
func flagUsages(flags *pflag.FlagSet) string {
	plain := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.VisitAll(func(f *pflag.Flag) {
		shown := *f
		if f.Value.Type() == "bool" {
			shown.Value = struct{ pflag.Value }{f.Value} // hides IsBoolFlag
		}
		plain.AddFlag(&shown)
	})
	return plain.FlagUsagesWrapped(Columns)
}
