package vm

import (
	"errors"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/refusal"
)

// A volume whose owner is silent may have been promoted, and then holds the only copy of new data.
func TestOnlyAConfirmedReplicaIsOfferedForDeletion(t *testing.T) {
	for _, unconfirmed := range []bool{false, true} {
		link := &api.Replication{Role: api.RoleReplica, RoleUnconfirmed: unconfirmed}
		err := RefuseReplica(&api.Volume{Name: "db", Replication: link})
		failure, ok := errors.AsType[*refusal.Failure](err)
		if !ok || strings.Contains(failure.Next, "volume delete db") == unconfirmed {
			t.Errorf("unconfirmed %t: %#v", unconfirmed, err)
		}
	}
}
