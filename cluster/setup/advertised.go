package setup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"clade/cluster/local/datadir"
	"clade/cluster/resolve"
)

// advertiseWarnings warns if the address to which other nodes are to connect is not this machine's. Usually it is mistyped. But it may be right, as a
// router may forward it, so it is not refused.
func advertiseWarnings(ctx context.Context, advertise string) []string {
	host, _, err := net.SplitHostPort(advertise)
	if err != nil {
		return nil // Validate reports that
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	found, err := resolve.Lookup(ctx, host)
	if err != nil {
		return []string{fmt.Sprintf("other nodes will connect to %s, but this host name cannot be resolved (%v); if it is mistyped, correct advertise in %s before the node starts", advertise, err, datadir.ConfigFile)}
	}
	if !isForeign(found...) {
		return nil
	}
	return []string{fmt.Sprintf("other nodes will connect to %s, which is not an address of this machine; "+
		"unless it is forwarded here, correct advertise in %s before the node starts", advertise, datadir.ConfigFile)}
}

// isForeign reports whether this machine is known to have none of the addresses.
func isForeign(addresses ...netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			for _, f := range addresses {
				if f.Unmap() == p.Addr().Unmap() || f.IsLoopback() {
					return false
				}
			}
		}
	}
	return true
}
