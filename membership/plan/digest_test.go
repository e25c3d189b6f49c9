package plan_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"clade/membership"
	"clade/membership/consensus"
	"clade/membership/plan"
	"clade/membership/statetest"
)

// TestPlansAreUnchanged lets a refactoring show that it plans the same migrations. Unlike the
// results of Apply, plans may change in any release.
func TestPlansAreUnchanged(t *testing.T) {
	var digests []string
	for seed := range uint64(60) {
		sum := sha256.New()
		planner := plan.New(plan.Config{SpareNs: 60e9, RebuildNs: 60e9})
		statetest.History(seed, 16, 500, func(step statetest.Step) {
			s := step.State
			if s.Applied%5 != 0 || s.FeatureLevel < membership.MinServingLevel {
				return
			}
			opt := plan.CurrentOptions(s)
			p := plan.Migrations(s, opt)
			fmt.Fprintln(sum, p.Moves, p.Deferred)
			for _, x := range p.Blocked {
				fmt.Fprintln(sum, x.Vol, x.Disk, x.MiB, x.Reason, x.NoSpace)
			}
			nowNs := int64(s.Applied) * 10e9
			for _, d := range planner.Plan(s, &plan.Health{}, &consensus.View{}, nowNs) {
				fmt.Fprintf(sum, "%+v\n", d.Propose)
			}
			for _, v := range s.Volumes {
				part, err := v.NextPoolPart(s, s.Working(), 1000)
				fmt.Fprintln(sum, part, err == nil, v.PoolHeadroomMiB(s, s.Working()))
				more := &membership.VolumeMove{Vol: v.ID(), Parity: v.Data.Layout.M + 1}
				_, err = plan.DryRun(s, more)
				fmt.Fprintln(sum, more, err == nil)
			}
			for _, d := range s.Disks {
				spare, _ := plan.UnfitSpare(s, d.ID)
				fmt.Fprintln(sum, spare)
			}
		})
		digests = append(digests, fmt.Sprintf("seed %d %.12x", seed, sum.Sum(nil)))
	}
	statetest.CompareDigests(t, "testdata/plans.txt", digests,
		"If the planner is meant to decide differently, delete the file and run this test again.")
}
