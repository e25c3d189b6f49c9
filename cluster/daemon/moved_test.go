package daemon

import (
	"testing"

	"clade/cluster/local/config"
	"clade/integration/need"
)

// TestAllNodesMoveAtOnce: to another site, or by a DHCP server that has forgotten them. Nobody knows where anybody is.
func TestAllNodesMoveAtOnce(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 4, 0)
	l.stopAll()
	var peers []string
	for _, n := range l.nodes {
		n.addr = need.Port(t, "127.0.0.2")
		peers = append(peers, n.addr)
	}
	for _, n := range l.nodes {
		n.editConfig(func(c *config.Config) { c.Listen, c.Advertise, c.Peers = n.addr, n.addr, peers })
		n.start()
	}
	l.allUp()
	for i, x := range l.nodes[0].status().Nodes {
		if x.Addr != l.nodes[i].addr {
			t.Errorf("node %d is known at %s, not at %s", i+1, x.Addr, l.nodes[i].addr)
		}
	}
}
