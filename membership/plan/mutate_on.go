//go:build mutation

package plan

import "clade/membership"

func mutated(name string) bool { return name == membership.Mutation }
