package target_test

import (
	"testing"

	"clade/cluster/core/nvme/target"
)

func TestOnlyCladesNQNsNameACluster(t *testing.T) {
	same(t, target.ClusterOf(newWorld(t).NQN(web1)), "c1ade000000000000000000000000000")
	same(t, target.ClusterOf("nqn.2014-08.com.example:disk"), "")
}
