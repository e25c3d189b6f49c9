package ctl

import (
	"slices"
	"testing"

	"clade/cmd/clade/internal/cli"
)

func TestManifestsHaveOneVolumePerClaim(t *testing.T) {
	all := []*claim{
		{Address: "stale", Name: "db"}, {Address: "current", Name: "db", replicated: true},
		{Address: "elsewhere", Name: "db", Namespace: "test"},
		{Address: "ended", Name: "log"}, {Address: "ended too", Name: "log"},
		{Address: "running", Name: "web", replicated: true}, {Address: "running too", Name: "web", replicated: true},
	}
	chosen, warnings := oneVolumePerClaim(all)
	got := cli.Texts(chosen, func(c *claim) string { return c.Address })
	if !slices.Equal(got, []string{"current", "elsewhere"}) || len(warnings) != len(all)-len(chosen) {
		t.Errorf("chosen: %q; warnings: %q", got, warnings)
	}
}
