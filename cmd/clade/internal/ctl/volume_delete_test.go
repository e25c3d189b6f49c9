package ctl

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/core/report"
)

func TestDeletionsOverlapButAParentWaitsForItsClones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		volumes := []report.VolumeStatus{{Name: "a"}, {Name: "b"}, {Name: "parent", Clones: []string{"a", "b"}},
			{Name: "grandparent", Clones: []string{"parent"}}, {Name: "other"}}
		began := time.Now()
		queue := deletions{waiting: volumes, remove: func(v *report.VolumeStatus) error {
			defer time.Sleep(time.Second)
			return fmt.Errorf("%s at %s", v.Name, time.Since(began))
		}}
		for _, want := range []string{"a at 0s", "b at 0s", "parent at 1s", "grandparent at 2s", "other at 2s"} {
			if got := queue.next().Error(); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}
