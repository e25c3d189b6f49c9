package main

import (
	"net/netip"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/host/nvmehost"
	"clade/integration/wait"
)

// Both nodes have one IP address, so the second starts while its discovery port is taken.
func TestDiscoveryAnswersOnItsStandardPort(t *testing.T) {
	t.Parallel()
	names := []string{"first", "second"}
	s := nvmeClusters(t, names...)
	host := nvmehost.Options{NQN: webNQN, Digests: nvme.BothDigests}
	for _, name := range names {
		running(name, addWeb, "volume create "+name+" --size 4MiB --attach web")(s)
		wait.Until(t, "port 8009 lists volume "+name, func() bool {
			found, err := nvmehost.Discover(t.Context(), host, netip.MustParseAddrPort(s.host+":8009"))
			return err == nil && len(found) == 1 && found[0].Name == name
		})
		s.stop(name)
	}
}
