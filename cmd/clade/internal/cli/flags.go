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

// otherNames is the annotation of a flag that lists its aliases.
const otherNames = "other-names"

// OtherName makes other an alias of the flag name, which must exist. Help does not list aliases.
func OtherName(cmd *cobra.Command, other, name string) {
	flags := cmd.Flags()
	_ = flags.SetAnnotation(name, otherNames, append(OtherNames(flags.Lookup(name)), other)) // the flag exists
	earlier := flags.GetNormalizeFunc()
	flags.SetNormalizeFunc(func(set *pflag.FlagSet, typed string) pflag.NormalizedName {
		if typed == other {
			typed = name
		}
		return earlier(set, typed)
	})
}

// OtherNames returns the aliases of a flag.
func OtherNames(f *pflag.Flag) []string { return f.Annotations[otherNames] }

// DryRunFlag adds --dry-run, with its alias --plan.
func DryRunFlag(cmd *cobra.Command, dryRun *bool, usage string) {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, usage)
	OtherName(cmd, "plan", "dry-run")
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

// TimeoutFlag adds --timeout. Its alias --wait is how earlier releases spelled it.
func TimeoutFlag(cmd *cobra.Command, timeout *time.Duration, byDefault time.Duration, usage string) {
	cmd.Flags().DurationVar(timeout, "timeout", byDefault, usage)
	OtherName(cmd, "wait", "timeout")
}
