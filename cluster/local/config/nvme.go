package config

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"clade/membership"
)

// NVMePort is the standard port of NVMe/TCP.
const NVMePort = 4420

// NVMe says where a node serves NVMe/TCP. By default it does not.
type NVMe struct {
	Listen    []string `toml:"listen,omitempty" comment:"IP:PORT for NVMe/TCP, one per network; default port: 4420"`
	Advertise []string `toml:"advertise,omitempty" comment:"for each, the address that hosts use; default: listen"`
}

// Listeners returns the addresses that hosts connect to.
func (n NVMe) Listeners() membership.Listeners {
	return membership.Listeners(strings.Join(n.advertised(), ","))
}

// hostReconnectDelay is the default of Linux.
const hostReconnectDelay = 10 * time.Second

// DrainBound returns how long a stopping node may hand off its volumes; below 0: not at all. In a
// rolling restart, it must first wait until NVMe hosts have reconnected to the previous nodes.
func (c *Config) DrainBound() time.Duration {
	bound := time.Duration(c.Timing.Drain)
	if bound > 0 && len(c.NVMe.Listen) > 0 {
		bound += hostReconnectDelay
	}
	return bound
}

func (n NVMe) advertised() []string {
	if len(n.Advertise) > 0 {
		return n.Advertise
	}
	return n.Listen
}

func (n NVMe) withPorts() NVMe {
	complete := func(addresses []string) (out []string) {
		for _, text := range addresses {
			if ip, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
				text = netip.AddrPortFrom(ip, NVMePort).String()
			}
			out = append(out, text)
		}
		return out
	}
	return NVMe{Listen: complete(n.Listen), Advertise: complete(n.Advertise)}
}

// occupies reports whether a listener would collide with another one at host:port.
func (n NVMe) occupies(address string) bool {
	if strings.HasPrefix(address, ":") {
		address = "0.0.0.0" + address
	}
	other, _ := netip.ParseAddrPort(address) // a host name yields port 0
	return slices.ContainsFunc(n.Listen, func(text string) bool {
		own, _ := netip.ParseAddrPort(text)
		overlap := own.Addr() == other.Addr() || own.Addr().IsUnspecified() || other.Addr().IsUnspecified()
		return overlap && own.Port() == other.Port() && own.Port() != 0
	})
}

func (n NVMe) validate(bad func(key, format string, args ...any)) {
	if len(n.Listen) > membership.MaxListeners {
		bad("nvme.listen", "%d addresses: at most %d", len(n.Listen), membership.MaxListeners)
	}
	if len(n.advertised()) != len(n.Listen) {
		bad("nvme.advertise", "needs as many addresses as nvme.listen, in the same order")
	}
	check := func(key string, addresses []string, forHosts bool) {
		for i, text := range addresses {
			switch a, err := netip.ParseAddrPort(text); {
			case err != nil || a.Port() == 0:
				bad(key, "%q is not an IP address with a port: write, for example, 10.0.1.11:4420", text)
			case slices.Contains(addresses[:i], text):
				bad(key, "%q is listed twice", text)
			case forHosts && (a.Addr().IsUnspecified() || a.Addr().IsMulticast() || a.Addr().Zone() != ""):
				bad(key, "hosts cannot connect to %q: give this node's address in their network, "+
					"in nvme.listen or nvme.advertise", text)
			}
		}
	}
	check("nvme.listen", n.Listen, len(n.Advertise) == 0)
	check("nvme.advertise", n.Advertise, true)
}
