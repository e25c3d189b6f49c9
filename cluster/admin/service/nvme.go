package service

import (
	"context"
	"crypto/rand"
	"net/netip"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
)

func parseLogin(l *api.HostLogin) (out membership.NVMeLogin, err error) {
	out.NQN = l.NQN
	switch {
	case l.NoAuth && (l.Key != "" || l.From == ""):
		return out, invalid("no_auth requires from, and excludes key")
	case l.RequestsKey():
		var random [32]byte
		_, _ = rand.Read(random[:]) // it never fails
		out.Key = nvme.NewKey(random).Reveal()
	case !l.NoAuth:
		key, err := nvme.ParseKey(l.Key)
		if err != nil {
			return out, invalid("%v", err)
		}
		out.Key = key.Reveal()
	}
	if l.From != "" {
		out.From, err = parseSource(l.From)
	}
	return out, err
}

// parseSource reads the IP address or the prefix from which a host is admitted.
func parseSource(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil {
		address = address.Unmap()
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	prefix, err := netip.ParsePrefix(text)
	switch {
	case err != nil || prefix.Addr().Is4In6():
		return prefix, invalid("from must be an IP address, or a prefix such as 10.0.2.0/24")
	case prefix != prefix.Masked(): // as 'ip address' prints it, which would admit the whole subnet
		return prefix, invalid("from %s is ambiguous: write %s for the host, or %s for its subnet",
			prefix, prefix.Addr(), prefix.Masked())
	}
	return prefix, nil
}

// keepKey replaces a generated key with the one that the host has already. A repeated registration
// must return that key: the first response may be lost, or a shell may have truncated the key file.
func (g gateway) keepKey(ctx context.Context, c *membership.HostAdd) error {
	state, err := g.node.State(ctx)
	if err != nil {
		return err
	}
	if h := state.Hosts.Named(c.Name); h != nil && h.NVMe.NQN == c.NVMe.NQN && h.NVMe.Key != "" {
		c.NVMe.Key = h.NVMe.Key
	}
	return nil
}

// CheckTransport returns an error if hosts would be attached over a transport that no node serves.
func CheckTransport(s *report.Status, hosts []string, overNVMe bool) error {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if !slices.Contains(hosts, h.Name) {
			continue
		}
		if !overNVMe && len(h.MACs) > 0 && !s.HasSAN() {
			next := "attach it over NVMe/TCP with --nvme"
			if h.NQN == "" {
				next = "run " + refusal.Command("host", "add", h.Name, "--nqn", "NQN", "--replace") + ", then " + next
			}
			return fail(api.CodeConflict, next, "no node has a SAN, so host %s cannot use AoE", h.Name)
		}
		if (overNVMe || len(h.MACs) == 0) && len(s.NVMeAddresses()) == 0 {
			return fail(api.CodeConflict,
				`on each node in turn, add listen = ["IP:4420"] under [nvme] in config.toml, and restart the node`,
				"no node listens for NVMe/TCP")
		}
	}
	return nil
}
