package daemon

import (
	"errors"
	"testing"

	"clade/cluster/mesh"
	"clade/cluster/refusal"
)

// TestAnAddressOfAnotherMachineIsNamed: it may come yet, so the node is to be started again, which a refusal would prevent.
func TestOnlyACopyWithoutConnectionsStaysDown(t *testing.T) {
	var refused *refusal.Error
	if err := copied(mesh.Copied{Why: "it runs already; stop one"}); !errors.As(err, &refused) || refused.Next != "stop one" {
		t.Errorf("without a connection: %v", err)
	}
	if err := copied(mesh.Copied{Why: "it runs already; stop one", Connected: true}); err == nil || errors.As(err, &refused) {
		t.Errorf("with a connection: %v", err)
	}
}
