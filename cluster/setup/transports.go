package setup

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/resolve"
)

// Describe asks about the cluster that a token or a member's address names. It changes nothing.
func Describe(ctx context.Context, addr string, secret secure.Secret) (*mesh.Joined, error) {
	key, err := secure.NewKey()
	if err != nil {
		return nil, err
	}
	d, err := doorAt(mesh.Caller{Key: key}, addr)
	if err != nil {
		return nil, err
	}
	d.findAddress(ctx)
	if err := d.useJoinSecret(ctx, secret); err != nil {
		return nil, err
	}
	w, err := d.ask(ctx, mesh.Hello{})
	return w.Joined, err
}

// forgoesSAN reports whether a node lacks a SAN on purpose. Otherwise --san was probably forgotten.
func forgoesSAN(cfg *config.Config, mtus []int) bool {
	return len(mtus) == 0 && (cfg.SAN != nil || len(cfg.NVMe.Listen) > 0)
}

// transportWarnings warns about a new node that some hosts of its cluster could not use. cluster is
// nil for the first node.
func transportWarnings(cfg *config.Config, mtus []int, witness bool, cluster *mesh.Joined) []string {
	const addNVMe = "set nvme.listen in its " + datadir.ConfigFile + ", as --nvme IP:4420 does"
	warnings := listenWarnings(cfg.NVMe.Listen)
	listens := len(cfg.NVMe.Listen) > 0
	switch {
	case witness:
	case !listens && cluster != nil && cluster.NVMe:
		return append(warnings, "other nodes serve NVMe/TCP hosts, but this node will not: "+addNVMe)
	case len(mtus) > 0:
	case !forgoesSAN(cfg, mtus):
		return append(warnings, "without a SAN interface this node can serve no volume: "+
			"give --san, or name one in san of its config.toml later")
	case !listens:
		return append(warnings, "without a SAN and without NVMe/TCP this node can serve no volume: "+addNVMe)
	case cluster != nil && !cluster.NoSAN:
		return append(warnings, "other nodes serve AoE hosts, but this node will not: "+
			"name a SAN interface in san of its config.toml")
	}
	return warnings
}

// listenWarnings catches a cloud machine's public address, which none of its interfaces has.
func listenWarnings(addresses []string) []string {
	warnings := []string{}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for _, text := range addresses {
		if _, err := resolve.Own(ctx, text, resolve.ForHosts); err != nil {
			warnings = append(warnings, fmt.Sprintf("the node cannot start until nvme.listen in %s leads to this "+
				"machine: %v", datadir.ConfigFile, err))
		}
		if at, err := netip.ParseAddrPort(text); err == nil && !at.Addr().IsUnspecified() && isForeign(at.Addr()) {
			warnings = append(warnings, fmt.Sprintf("this machine does not have the NVMe/TCP address %s: correct "+
				"nvme.listen in %s; behind NAT, the public address belongs in nvme.advertise", at, datadir.ConfigFile))
		}
	}
	return warnings
}
