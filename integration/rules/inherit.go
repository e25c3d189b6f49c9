//go:build mutation

package rules

import (
	"os"

	"clade/raid/rule"
)

// A process that Noticed has started runs without the rule that its environment names.
func init() { rule.SwitchOff(os.Getenv(env)) }
