package nvmehost

import (
	"bytes"
	"context"
	"net/netip"

	"clade/cluster/core/nvme"
)

// Discover asks a node for the host's subsystems, and returns the addresses of each by its NQN.
func Discover(ctx context.Context, opt Options, at netip.AddrPort) (map[string][]netip.AddrPort, error) {
	opt.setDefaults()
	c, err := connectController(ctx, &opt, at, nvme.DiscoveryNQN)
	if err != nil {
		return nil, err
	}
	defer c.close()
	var previous []byte
	var found map[string][]netip.AddrPort
	var foundErr error
	for { // the entries count only if the header is the same before and after them
		header, err := c.discoveryRecord(ctx, 0)
		if err != nil {
			return nil, err
		}
		if bytes.Equal(header, previous) {
			return found, foundErr
		}
		previous = header
		found, foundErr = c.discoveryEntries(ctx, header)
	}
}

func (c *controller) discoveryRecord(ctx context.Context, index uint64) ([]byte, error) {
	return c.ask(ctx, nvme.NewGetLog(nvme.LogDiscovery, index*nvme.DiscoveryRecordBytes, nvme.DiscoveryRecordBytes))
}

func (c *controller) discoveryEntries(ctx context.Context, header []byte) (map[string][]netip.AddrPort, error) {
	h, err := nvme.ParseDiscoveryHeader(header)
	if err != nil {
		return nil, err
	}
	found := map[string][]netip.AddrPort{}
	for i := range h.Entries {
		record, err := c.discoveryRecord(ctx, 1+i)
		if err != nil {
			return nil, err
		}
		entry, err := nvme.ParseDiscoveryEntry(record)
		if err != nil {
			return nil, err
		}
		found[entry.Subsystem] = append(found[entry.Subsystem], entry.Port.Address)
	}
	return found, nil
}
