package service

import (
	"testing"

	"clade/cluster/api"
)

func TestAConfirmationIgnoresOnlyEstimates(t *testing.T) {
	dryRun := func(host, lastIO string) (*Plan, *api.Result) {
		plan, ctx := NewPlan(t.Context())
		return plan, &api.Result{Warnings: []string{inUseWarning("It", host+" "+estimate(ctx, lastIO))}}
	}
	shown, result := dryRun("web1", "(3s ago)")
	digest := shown.Digest(result)
	for host, accepted := range map[string]bool{"web1": true, "web2": false} {
		if now, result := dryRun(host, "(9s ago)"); (now.Check(result, digest) == nil) != accepted {
			t.Errorf("in use by %s: want accepted: %v", host, accepted)
		}
	}
}
