// Package linkspeed finds the speeds that a node's network interfaces have negotiated.
package linkspeed

import (
	"net/netip"

	"clade/aoe/link"
)

// OfInterface returns the speed in Mbit/s of an interface, named as in san of config.toml; 0:
// unknown.
func OfInterface(spec string) int {
	ifi, err := link.Resolve(spec)
	if err != nil {
		return 0
	}
	return link.SpeedMbit(ifi.Name)
}

// OfAddress is like OfInterface for the interface that has an address, given as IP:PORT. It does
// not resolve host names.
func OfAddress(address string) int {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return 0
	}
	return OfInterface(netip.PrefixFrom(at.Addr(), at.Addr().BitLen()).String())
}
