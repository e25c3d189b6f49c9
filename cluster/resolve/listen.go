package resolve

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// placeholder is what Debian's /etc/hosts lists for the machine's own name. Other machines resolve
// that name to a real address.
var placeholder = netip.AddrFrom4([4]byte{127, 0, 1, 1})

// Use says what an address of this machine is for.
type Use int

// The uses differ for a name that resolves only to 127.0.1.1.
const (
	ForAdmin   Use = iota // a listener that may lack authentication stays on loopback
	ForNodes              // a listener uses all interfaces
	ForHosts              // a listener uses the machine's only address, which hosts are told
	Advertised            // like ForHosts, but the address may be forwarded to this machine
)

// Own replaces the name in host:port by this machine's IP address behind that name.
func Own(ctx context.Context, address string, use Use) (string, error) {
	host, port, named := splitName(address)
	if !named {
		return address, nil
	}
	found, err := Lookup(ctx, host)
	if err != nil {
		return "", err
	}
	own, err := system.interfaceAddresses()
	if err != nil {
		return "", err
	}
	usable := slices.DeleteFunc(slices.Clone(found), func(ip netip.Addr) bool {
		return use != Advertised && !ip.IsLoopback() && !slices.Contains(own, ip.WithZone(""))
	})
	if len(usable) == 0 {
		return "", fmt.Errorf("%s resolves to %s, which is not an address of this machine", host, found[0])
	}
	if use != ForAdmin {
		usable = prefer(usable, netip.Addr.IsGlobalUnicast)
	}
	ip := prefer(usable, netip.Addr.Is4)[0]
	switch {
	case ip != placeholder || use == ForAdmin:
	case use == ForNodes:
		ip = netip.IPv4Unspecified()
	default:
		if ip, err = system.onlyAddress(host, own); err != nil {
			return "", err
		}
	}
	return net.JoinHostPort(ip.String(), port), nil
}

// Listen listens at the result of Own.
func Listen(address string, use Use) (net.Listener, error) {
	address, err := Own(context.Background(), address, use)
	if err != nil {
		return nil, err
	}
	return net.Listen("tcp", address)
}

// prefer returns the addresses with a property, or all of them if none has it.
func prefer(addresses []netip.Addr, has func(netip.Addr) bool) []netip.Addr {
	if !slices.ContainsFunc(addresses, has) {
		return addresses
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(ip netip.Addr) bool { return !has(ip) })
}

// onlyAddress keeps its previous choice if the machine has got further addresses since.
func (r *resolver) onlyAddress(host string, own []netip.Addr) (netip.Addr, error) {
	const key = "this machine"
	own = prefer(own, netip.Addr.IsGlobalUnicast)
	own = prefer(own, netip.Addr.Is4)
	own = prefer(own, func(ip netip.Addr) bool { return slices.Contains(r.previous(key), ip) })
	if len(own) != 1 || !own[0].IsGlobalUnicast() {
		return netip.Addr{}, fmt.Errorf("%s resolves to %s, which hosts cannot reach, and this machine has the "+
			"addresses %s; correct that line in /etc/hosts, or give an IP address", host, placeholder, own)
	}
	r.remember(key, own)
	return own[0], nil
}

func (r *resolver) interfaceAddresses() (addresses []netip.Addr, _ error) {
	all, err := r.own()
	for _, a := range all {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			addresses = append(addresses, prefix.Addr())
		}
	}
	return addresses, err
}
