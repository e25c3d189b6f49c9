package config

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"clade/cluster/resolve"
	"clade/membership"
)

// NVMePort is the standard port of NVMe/TCP.
const NVMePort = 4420

// NVMeDiscoveryPort is where hosts look for a discovery controller by default.
const NVMeDiscoveryPort = 8009

// NVMe says where a node serves NVMe/TCP. By default it does not.
type NVMe struct {
	Listen    []string `toml:"listen,omitempty" comment:"HOST:PORT for NVMe/TCP, one per network; default port: 4420"`
	Advertise []string `toml:"advertise,omitempty" comment:"for each, the address that hosts use; default: listen"`

	// The default is never written, because the previous release would reject the key.
	DiscoveryPort *int `toml:"discovery_port,omitempty" comment:"extra port for discovery; 0: none; default: 8009"`
}

// ExtraPort returns the port that offers only discovery, or 0.
func (n NVMe) ExtraPort() int {
	if n.DiscoveryPort != nil {
		return *n.DiscoveryPort
	}
	return NVMeDiscoveryPort
}

// DiscoveryAddresses returns the discovery port on each IP address of nvme.listen, except where the
// node is configured to use that port for something else.
func (c *Config) DiscoveryAddresses() (addresses []string) {
	port := c.NVMe.ExtraPort()
	hasPort := func(address string) bool { return strings.HasSuffix(address, ":"+strconv.Itoa(port)) }
	others := []string{c.Listen, c.Admin.Page, c.Admin.HTTPS, c.Admin.Metrics, c.Admin.Peer}
	if port == 0 || slices.ContainsFunc(others, hasPort) {
		return nil
	}
	for _, text := range c.NVMe.Listen {
		own, _ := netip.ParseAddrPort(text) // the caller has resolved it
		address := netip.AddrPortFrom(own.Addr(), uint16(port)).String()
		if !c.NVMe.occupies(address) && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// Only returns n with one of its listeners.
func (n NVMe) Only(i int) NVMe {
	n.Listen = n.Listen[i : i+1]
	if len(n.Advertise) > 0 {
		n.Advertise = n.Advertise[i : i+1]
	}
	return n
}

// Resolved replaces host names by their present addresses: NVMe discovery cannot carry names.
func (n NVMe) Resolved(ctx context.Context) (_ NVMe, err error) {
	n.Listen, n.Advertise = slices.Clone(n.Listen), slices.Clone(n.Advertise)
	for i := range n.Listen {
		if n.Listen[i], err = resolve.Own(ctx, n.Listen[i], resolve.ForHosts); err != nil {
			return n, fmt.Errorf("nvme.listen: %w", err)
		}
	}
	for i := range n.Advertise {
		if n.Advertise[i], err = resolve.Own(ctx, n.Advertise[i], resolve.Advertised); err != nil {
			return n, fmt.Errorf("nvme.advertise: %w", err)
		}
	}
	return n, nil
}

// namedAddress matches a host name with a port. Its last label has a letter, unlike that of a
// mistyped IP address.
var namedAddress = regexp.MustCompile(`^(?:[\w-]+\.)*[\w-]*[A-Za-z][\w-]*\.?:(\d+)$`)

func isNamed(address string) bool {
	match := namedAddress.FindStringSubmatch(address)
	return match != nil && isPort(match[1])
}

// Listeners returns the addresses that hosts connect to. n must be Resolved.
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
			} else if WithPort(text) != text { // a name with dots
				text += ":" + strconv.Itoa(NVMePort)
			}
			out = append(out, text)
		}
		return out
	}
	n.Listen = complete(n.Listen)
	n.Advertise = complete(n.Advertise)
	return n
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
		return text == address || (overlap && own.Port() == other.Port() && own.Port() != 0)
	})
}

func (n NVMe) validate(bad func(key, format string, args ...any)) {
	if len(n.Listen) > membership.MaxListeners {
		bad("nvme.listen", "%d addresses: at most %d", len(n.Listen), membership.MaxListeners)
	}
	if len(n.advertised()) != len(n.Listen) {
		bad("nvme.advertise", "needs as many addresses as nvme.listen, in the same order")
	}
	if port := n.DiscoveryPort; port != nil && (*port < 0 || *port > math.MaxUint16) {
		bad("nvme.discovery_port", "%d is not a port: write 1 to 65535, or 0 for none", *port)
	}
	check := func(key string, addresses []string, forHosts bool) {
		for i, text := range addresses {
			switch a, err := netip.ParseAddrPort(text); {
			case !isNamed(text) && (err != nil || a.Port() == 0):
				bad(key, "%q is not an IP address or host name with a port: write, for example, 10.0.1.11:4420", text)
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
