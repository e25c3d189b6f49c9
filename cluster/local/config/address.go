package config

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// ClusterPort is the default port of cluster addresses.
const ClusterPort = "7770"

// WithPort adds the port to a cluster address that lacks it, such as 10.0.0.1 or n1.example.org. Everything else stays as typed, so that it is
// refused with the same text: a single word is more likely a mistake than a host.
func WithPort(addr string) string {
	host := strings.TrimSuffix(strings.TrimPrefix(addr, "["), "]")
	if _, err := netip.ParseAddr(host); err == nil {
		return net.JoinHostPort(host, ClusterPort)
	}
	name := func(c rune) bool {
		letter := c < 0x80 && c|0x20 >= 'a' && c|0x20 <= 'z'
		digit := c >= '0' && c <= '9'
		return letter || digit || c == '-' || c == '.'
	}
	if strings.Contains(addr, ".") && strings.ContainsFunc(addr, func(c rune) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }) &&
		!strings.ContainsFunc(addr, func(c rune) bool { return !name(c) }) {
		return net.JoinHostPort(addr, ClusterPort)
	}
	return addr
}

// UnclearPort takes apart an IPv6 address without brackets that ends like a port, such as fd00::1:7770. If this machine has that
// address, it is clear, and the results are empty.
func UnclearPort(addr string) (host, port string) {
	whole, err := netip.ParseAddr(addr)
	i := strings.LastIndexByte(addr, ':')
	if err != nil || !whole.Is6() || i < 0 || len(addr)-i != 5 || strings.Trim(addr[i+1:], "0123456789") != "" || addr[i+1] == '0' {
		return "", ""
	}
	if _, err := netip.ParseAddr(addr[:i]); err != nil {
		return "", ""
	}
	own, err := net.InterfaceAddrs()
	if err == nil && slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), whole.String()+"/") }) {
		return "", ""
	}
	return addr[:i], addr[i+1:]
}

// MoveTo changes the advertised cluster address, and the listeners that were on its host.
func (c *Config) MoveTo(advertise string) {
	advertise = WithPort(advertise)
	from, _, _ := net.SplitHostPort(c.Advertise)
	to, _, _ := net.SplitHostPort(advertise) // Validate reports a malformed address
	if c.Listen == c.Advertise {
		c.Listen = advertise
	}
	c.Advertise = advertise
	for i, address := range c.NVMe.Listen {
		if host, port, _ := net.SplitHostPort(address); host == from {
			c.NVMe.Listen[i] = net.JoinHostPort(to, port)
		}
	}
}
