//go:build linux

package fabrics

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"clade/cluster/host/nvmehost"
	"clade/cluster/local/config"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// headStart is how long a node may take before the next one is asked as well.
const headStart = 200 * time.Millisecond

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
		addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
		if err != nil {
			return nil, refusal.UsageError("--nvme %q: %v", text, err)
		}
		for _, ip := range addresses {
			nodes = append(nodes, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
		}
	}
	return nodes, nil
}

// Locate asks the nodes of one cluster for the attached volume that has an NQN, an NGUID in
// hexadecimal, a name, an address or a serial number. One node that answers is enough.
func Locate(ctx context.Context, h Host, nodes []netip.AddrPort, which string) (*Volume, error) {
	volumes, err := Discover(ctx, h, nodes)
	if err != nil {
		return nil, err
	}
	volumes = slices.DeleteFunc(volumes, func(v *Volume) bool {
		names := []string{v.NQN, hex.EncodeToString(v.NGUID[:]), v.Name, v.Address, v.Serial}
		return which == "" || !slices.Contains(names, which)
	})
	switch len(volumes) {
	case 0:
		return nil, refusal.Refuse(refusal.NotFound, "On a node, register this host, and attach the volume:\n  "+
			refusal.Command("host", "add", "HOST", "--nqn", h.NQN)+"\n  clade volume attach VOLUME HOST --nvme\n"+
			"A host that was registered with --from must connect from those addresses.",
			"no volume %q is attached to this host over NVMe", which)
	case 1:
		return volumes[0], nil
	}
	return nil, refusal.Fail(refusal.Refused, "Give its address: "+volumes[0].Address+" or "+volumes[1].Address,
		"%q matches several volumes", which)
}

// Ended asks the nodes whether a detach, rollback or recovery has ended the subsystem permanently.
func (s *Subsystem) Ended(ctx context.Context) (bool, error) {
	_, err := Locate(ctx, Host{NQN: s.HostNQN}, s.Addresses(), s.NQN)
	if refusal.CodeOf(err) == refusal.NotFound {
		return true, nil
	}
	return false, err
}

// Discover returns a host's volumes, according to the first node that answers. No node answers
// from outdated metadata (N9).
func Discover(ctx context.Context, h Host, nodes []netip.AddrPort) ([]*Volume, error) {
	if len(nodes) == 0 {
		return nil, refusal.Fail(refusal.Failed, "On a node, see: clade status", "no node's NVMe address is known")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan []*Volume, len(nodes))
	failed := make(chan error, len(nodes))
	for i, at := range nodes {
		go func() {
			poll.Sleep(ctx, time.Duration(i)*headStart)
			if volumes, err := discoverAt(ctx, h, at); err != nil {
				failed <- fmt.Errorf("%s: %w", at, err)
			} else {
				found <- volumes
			}
		}()
	}
	var failures error
	for range nodes {
		select {
		case volumes := <-found:
			return volumes, nil
		case err := <-failed:
			failures = errors.Join(failures, err)
		}
	}
	return nil, refusal.Fail(refusal.Failed,
		"Check the address, the route and the firewall. On a node, see: clade status",
		"no node answers over NVMe/TCP, or the cluster has no quorum:\n%w", failures)
}

func discoverAt(ctx context.Context, h Host, at netip.AddrPort) (volumes []*Volume, _ error) {
	found, err := nvmehost.Discover(ctx, h.options(), at)
	for _, v := range found {
		volumes = append(volumes, new(Volume(v)))
	}
	return volumes, err
}
