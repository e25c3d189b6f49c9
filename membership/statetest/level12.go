package statetest

import (
	"fmt"
	"net/netip"

	"clade/membership"
)

// nvmeCommand returns a command about NVMe/TCP, of feature level 12. v may be nil.
func (h *history) nvmeCommand(v *membership.Volume) membership.Body {
	switch n := h.r.IntN(8); {
	case n < 3 && v != nil:
		return &membership.VolumeAttach{Vol: v.ID(), Hosts: []string{h.host()}, NVMe: true, Seen: h.s.Applied}
	case n < 4:
		c := h.create()
		c.Hosts, c.NVMe = []string{h.host()}, true
		return c
	case n < 5:
		node := h.node()
		listeners := pick(h.r, []membership.Listeners{"", "10.0.1.1:4420", "10.0.1.1:4420,[fd00::1]:4420", "invalid"})
		return &membership.NodeListeners{Node: node.ID, Term: node.Term, NVMe: listeners}
	}
	login := membership.NVMeLogin{NQN: fmt.Sprint("nqn.", h.r.IntN(4)), Key: pick(h.r, []string{"", "a", "b"})}
	if h.oneIn(2) {
		login.From = netip.MustParsePrefix("10.0.2.0/24")
	}
	return &membership.HostAdd{Name: h.host(), NVMe: login, Replace: h.oneIn(2), Seen: h.r.Uint64N(h.s.Applied + 1)}
}
