package nvmehost

import (
	"context"
	"encoding/hex"
	"net/netip"

	"clade/cluster/core/nvme"
)

// ClusterAt returns the first 16 hexadecimal digits of the ID of a node's cluster.
func ClusterAt(ctx context.Context, opt Options, at netip.AddrPort) (string, error) {
	opt.setDefaults()
	c, err := connectController(ctx, &opt, at, nvme.DiscoveryNQN)
	if err != nil {
		return "", err
	}
	defer c.close()
	data, err := c.ask(ctx, nvme.NewIdentify(nvme.IdentifyController))
	if err != nil {
		return "", err
	}
	serial := nvme.SerialIn(data)
	if _, err := hex.DecodeString(serial); err != nil || len(serial) != 16 {
		return "", errProtocol
	}
	return serial, nil
}
