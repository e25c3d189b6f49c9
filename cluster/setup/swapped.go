package setup

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"clade/aoe/link"
	"clade/cluster/local/config"
)

// port is a network interface of this machine.
type port struct {
	name  string
	mtu   int
	addrs []netip.Addr
}

// swapped asks whether somebody took the SAN's interface for the cluster network's: large frames belong to the SAN. It returns "" if nothing looks like it.
func swapped(advertise string, san []string, all []port) string {
	to, err := netip.ParseAddrPort(advertise)
	if err != nil {
		return ""
	}
	i := slices.IndexFunc(all, func(p port) bool { return slices.Contains(p.addrs, to.Addr().Unmap()) })
	if i < 0 || slices.Contains(san, all[i].name) {
		return ""
	}
	for _, s := range all {
		if slices.Contains(san, s.name) && s.mtu < all[i].mtu {
			other := "its address"
			if len(s.addrs) > 0 {
				other = netip.AddrPortFrom(s.addrs[0], to.Port()).String()
			}
			return fmt.Sprintf("are the SAN and the cluster network swapped? The cluster address is on %s with MTU %d, and the SAN on %s with MTU %d. The other way round: --san %s --advertise %s",
				all[i].name, all[i].mtu, s.name, s.mtu, all[i].name, other)
		}
	}
	return ""
}

// swappedHere is swapped for this machine.
func swappedHere(cfg *config.Config) string {
	found, err := net.Interfaces()
	if err != nil {
		return ""
	}
	var all []port
	for _, f := range found {
		if f.Flags&net.FlagLoopback != 0 {
			continue
		}
		p := port{name: f.Name, mtu: f.MTU}
		addrs, _ := f.Addrs() // it may be gone
		for _, a := range addrs {
			if x, err := netip.ParsePrefix(a.String()); err == nil && !x.Addr().IsLinkLocalUnicast() {
				p.addrs = append(p.addrs, x.Addr().Unmap())
			}
		}
		all = append(all, p)
	}
	var san []string
	for _, spec := range cfg.SAN { // may be a MAC or a prefix
		if f, err := link.Resolve(spec); err == nil {
			san = append(san, f.Name)
		}
	}
	return swapped(cfg.Advertise, san, all)
}
