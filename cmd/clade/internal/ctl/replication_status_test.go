package ctl

import (
	"testing"

	"clade/cluster/api"
)

func TestALinkWithoutAnyReportDoesNotLookUpToDate(t *testing.T) {
	current := lagText(&api.Replication{})
	if got := lagText(&api.Replication{State: api.ReplicationStalled}); got == current {
		t.Errorf("its lag is %q", got)
	}
	if got := lagText(&api.Replication{State: api.ReplicationStalled, LagSeconds: 5}); got != "5s" {
		t.Errorf("a known lag is %q", got)
	}
}
