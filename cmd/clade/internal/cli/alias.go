package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// OtherName makes other an alias of the flag name.
func OtherName(cmd *cobra.Command, other, name string) {
	earlier := cmd.Flags().GetNormalizeFunc()
	cmd.Flags().SetNormalizeFunc(func(set *pflag.FlagSet, typed string) pflag.NormalizedName {
		if typed == other {
			typed = name
		}
		return earlier(set, typed)
	})
}
