//go:build mutation

package lease

import "clade/membership"

func mutated(name string) bool { return name == membership.Mutation }
