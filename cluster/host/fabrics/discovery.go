package fabrics

import (
	"context"
	"encoding/hex"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"clade/cluster/host/nvmehost"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cluster/resolve"
)

// Volume is a discovered volume, which the kernel can connect.
type Volume nvmehost.Volume

// ParseNodes parses the values of --nvme, and resolves host names.
func ParseNodes(ctx context.Context, texts []string) (nodes []netip.AddrPort, err error) {
	for _, text := range texts {
		name, service, err := net.SplitHostPort(text)
		if err != nil {
			name, service = strings.Trim(text, "[]"), strconv.Itoa(config.NVMePort)
		}
		port, err := strconv.ParseUint(service, 10, 16)
		if err != nil || port == 0 || name == "" {
			return nil, refusal.UsageError("--nvme %q: give a node's address, as in 10.0.1.11 or 10.0.1.11:4420", text)
		}
		addresses, err := resolve.Lookup(ctx, name)
		if err != nil {
			return nil, refusal.UsageError("--nvme %q: %v", text, err)
		}
		for _, ip := range addresses {
			nodes = append(nodes, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
		}
	}
	return nodes, nil
}

func (v *Volume) is(which string) bool {
	names := []string{v.NQN, hex.EncodeToString(v.NGUID[:]), v.Name, v.Address, v.Serial}
	return which != "" && slices.Contains(names, which)
}

// ErrNotAttached is wrapped by the error for a volume that the cluster does not offer to this host.
var ErrNotAttached = errors.New("attached to this host over NVMe")

// Locate is Cluster.Locate for a cluster of which only some addresses are known.
func Locate(ctx context.Context, h Host, nodes []netip.AddrPort, which string) (*Volume, error) {
	return Cluster{Nodes: nodes, Volumes: []string{which}}.Locate(ctx, h, which)
}

// Locate returns the attached volume that has an NQN, an NGUID in hexadecimal, a name, an address
// or a serial number. One node that answers is enough.
func (c Cluster) Locate(ctx context.Context, h Host, which string) (*Volume, error) {
	volumes, err := c.Discover(ctx, h)
	if err != nil {
		return nil, err
	}
	volumes = slices.DeleteFunc(volumes, func(v *Volume) bool { return !v.is(which) })
	switch len(volumes) {
	case 0:
		return nil, refusal.Refuse(refusal.NotFound, "On a node, register and attach this host:\n  "+
			refusal.Command("host", "add", "HOST", "--nqn", h.NQN, "--attach", which)+"\n"+
			"A host that was registered with --from must connect from those addresses.",
			"no volume %q is %w", which, ErrNotAttached)
	case 1:
		return volumes[0], nil
	}
	return nil, refusal.Fail(refusal.Refused, "Give its address: "+volumes[0].Address+" or "+volumes[1].Address,
		"%q matches several volumes", which)
}

// Ended asks the nodes whether a detach, rollback or recovery has ended the subsystem permanently.
func (s *Subsystem) Ended(ctx context.Context) (bool, error) {
	volumes, err := Rediscover(ctx, s)
	return err == nil && !slices.ContainsFunc(volumes, func(v *Volume) bool { return v.NQN == s.NQN }), err
}
