//go:build mutation && linux

package main

import (
	"testing"

	"clade/integration/rules"
)

func TestMutations(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"B1": "TestAHungRepositoryDelaysNothingElse",
		"B8": "TestAgentsNameAndRepairFaultsOfARepository",
	})
}
