package ctl

import (
	"errors"

	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cluster/setup"
)

// LocalError gives an error of init, join and the start of a node its exit code.
func LocalError(err error) error {
	var refused *refusal.Error
	var silent *setup.UnreachableError
	var config *config.Error
	switch {
	case errors.As(err, &config):
		return refusal.Fail(refusal.Usage, "", "%w", err)
	case errors.As(err, &refused):
		next := ""
		if refused.Next != "" {
			next = "Next: " + machine.AsService(refused.Next) + "."
		}
		return refusal.Refuse(refusal.CodeOf(err), next, "%s", refused.What)
	case errors.As(err, &silent):
		return refusal.Fail(refusal.Unreachable, "", "%w", err)
	}
	return err
}
