package service

import (
	"fmt"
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

func TestALargeConfirmationFitsAHeader(t *testing.T) {
	plan, _ := NewPlan(t.Context())
	result := &api.Result{}
	for i := range 4096 {
		result.Effects = append(result.Effects, fmt.Sprintf("Volume %d is demoted.", i))
	}
	digest := plan.Digest(result)
	if err := plan.Check(result, digest); err != nil || len(digest) > 4000 {
		t.Errorf("%d bytes: %v", len(digest), err)
	}
	if result.Effects[4000] = "Another volume is demoted."; plan.Check(result, digest) == nil {
		t.Error("another effect is accepted")
	}
}
