//go:build linux

package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/refusal"
)

const (
	listenFor  = 1200 * time.Millisecond // nodes send a beacon every 100 ms, and all targets answer a discovery at once
	listenLook = 10 * time.Millisecond

	// JumboMTU carries 16 sectors a request.
	JumboMTU = 8228
)

// NIC is an Ethernet interface of this machine, with all that tells whether it is on the SAN.
type NIC struct {
	Name    string
	MTU     int
	addrs   []netip.Addr
	gateway bool               // the default route leaves there
	Paths   map[[16]byte]uint8 // clusters whose nodes beacon there, and on which SAN path of theirs
	shelves []uint16           // of the targets there
	AoE     bool               // there is AoE traffic
}

// madeByContainers matches bridges that no cable leads to.
var madeByContainers = regexp.MustCompile(`^(docker|virbr|cni|lxcbr|lxdbr|podman|flannel|br-[0-9a-f]{12}$)`)

// NICs returns the interfaces that could be a SAN's or a cluster network's: with a cable, and no part of another one.
func NICs() ([]NIC, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	routes, err := netlink.RouteList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the routes: %w", err)
	}
	var out []NIC
	for _, l := range links {
		a := l.Attrs()
		_, wireless := os.Stat("/sys/class/net/" + a.Name + "/phy80211")
		if a.EncapType != "ether" || a.OperState == netlink.OperDown || a.OperState == netlink.OperLowerLayerDown || a.MasterIndex != 0 ||
			l.Type() == "tuntap" || wireless == nil || madeByContainers.MatchString(a.Name) {
			continue
		}
		n := NIC{Name: a.Name, MTU: a.MTU, Paths: map[[16]byte]uint8{}}
		addrs, err := netlink.AddrList(l, netlink.FAMILY_ALL)
		if err != nil {
			return nil, fmt.Errorf("list the addresses of %s: %w", a.Name, err)
		}
		for _, x := range addrs {
			if ip, ok := netip.AddrFromSlice(x.IP); ok && ip.Unmap().IsGlobalUnicast() {
				n.addrs = append(n.addrs, ip.Unmap())
			}
		}
		slices.SortStableFunc(n.addrs, func(a, b netip.Addr) int { return cmp.Compare(a.BitLen(), b.BitLen()) }) // IPv4 first
		n.gateway = slices.ContainsFunc(routes, func(r netlink.Route) bool {
			return r.LinkIndex == a.Index && (r.Dst == nil || r.Dst.IP.IsUnspecified())
		})
		out = append(out, n)
	}
	return out, nil
}

// Listen asks on each interface which targets are there, and notes who speaks.
func Listen(ctx context.Context, nics []NIC) error {
	ports := make([]link.Port, len(nics))
	for i := range nics {
		p, err := link.Open(link.Config{Interface: nics[i].Name, Beacons: true})
		if errors.Is(err, os.ErrPermission) {
			return refusal.Fail(refusal.Failed, "Run this with sudo, or give --advertise, --san and --disk.", "listening to the network: %w", err)
		}
		if err != nil {
			continue // it has just gone, or cannot be a SAN's
		}
		defer p.Close() //nolint:errcheck // it was only read
		ports[i] = p
		ask := aoe.AppendConfigRequest(nil, aoe.Header{Dst: aoe.Broadcast, Src: p.MAC(), Shelf: aoe.ShelfWildcard, Slot: aoe.SlotWildcard,
			Tag: [4]byte{0x80, 0, 0, 1}}, aoe.ConfigRead, nil) // bit 31: it is a tool that asks
		_, _ = p.Send([]link.TxFrame{{Header: ask}}) // one that cannot send is heard to be silent
	}
	// The time starts only now, because a busy machine can take as long to open the ports.
	ctx, cancel := context.WithTimeout(ctx, listenFor)
	defer cancel()
	ticker := time.NewTicker(listenLook)
	defer ticker.Stop()
	frames := make([]link.RxFrame, 64)
	for {
		for i, p := range ports {
			if p == nil {
				continue
			}
			n, _ := p.Receive(frames) // an interface that goes down is silent
			for _, f := range frames[:n] {
				nics[i].hear(f.Data, p.MAC())
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// hear notes what a frame tells about the network that it came from.
func (n *NIC) hear(frame []byte, own aoe.MAC) {
	if b, ok := aoe.ParseNodeBeacon(frame); ok {
		n.Paths[b.Cluster] = b.Path
		further := aoe.ParseBeaconShelves(frame)
		n.shelves = slices.Concat(n.shelves, further.Claimed, further.Sought)
		if b.Shelf != aoe.ShelfWildcard {
			n.shelves = append(n.shelves, b.Shelf)
		}
		return
	}
	if len(frame) < aoe.HeaderBytes || aoe.MAC(frame[6:12]) == own {
		return
	}
	var r aoe.Response
	n.AoE = true
	if aoe.ParseResponse(frame, &r) == nil {
		n.shelves = append(n.shelves, r.Shelf)
	}
}

// likely orders interfaces by how much speaks for their being on the SAN.
func (n *NIC) likely() (score int) {
	for i, yes := range []bool{!n.gateway, len(n.addrs) == 0, n.MTU >= JumboMTU, n.AoE || len(n.shelves) > 0, len(n.Paths) > 0} {
		if yes {
			score += 1 << i
		}
	}
	return score
}

// ChooseSAN returns the SAN interfaces, one for each path, and those that would do as well. Where nodes of one cluster beacon, they say which path
// an interface is on; else one is chosen.
func ChooseSAN(nics []NIC) (chosen, others []NIC) {
	if len(nics) == 0 {
		return nil, nil
	}
	order := slices.Clone(nics)
	slices.SortStableFunc(order, func(a, b NIC) int { return cmp.Compare(b.likely(), a.likely()) })
	if len(order[0].Paths) == 1 {
		for id := range order[0].Paths {
			for _, n := range order {
				if _, ok := n.Paths[id]; ok && !slices.ContainsFunc(chosen, func(c NIC) bool { return c.Paths[id] == n.Paths[id] }) {
					chosen = append(chosen, n)
				}
			}
			slices.SortFunc(chosen, func(a, b NIC) int { return cmp.Compare(a.Paths[id], b.Paths[id]) })
		}
		return chosen, nil
	}
	for _, n := range order[1:] {
		if n.likely() == order[0].likely() {
			others = append(others, n)
		}
	}
	return order[:1], others
}

// ChooseAddress returns the address on which the other nodes shall reach this one, and the other ones: best on a network that is neither the SAN nor
// the way out.
func ChooseAddress(nics, san []NIC) (best netip.Addr, others []netip.Addr) {
	order := slices.Clone(nics)
	rank := func(n NIC) int {
		switch {
		case slices.ContainsFunc(san, func(s NIC) bool { return s.Name == n.Name }):
			return 2
		case n.gateway:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(order, func(a, b NIC) int { return cmp.Compare(rank(a), rank(b)) })
	for _, n := range order {
		others = append(others, n.addrs...)
	}
	if len(others) == 0 {
		return best, nil
	}
	return others[0], others[1:]
}

// Shelves returns the shelves of the targets on the interfaces.
func Shelves(nics []NIC) (shelves []uint16) {
	for _, n := range nics {
		shelves = append(shelves, n.shelves...)
	}
	return shelves
}

// Say describes an interface.
func (n *NIC) Say() string {
	out := fmt.Sprintf("%s, MTU %d", n.Name, n.MTU)
	var more []string
	if len(n.Paths) > 0 {
		more = append(more, "has Clade nodes")
	} else if n.AoE {
		more = append(more, "has AoE traffic")
	}
	if n.gateway {
		more = append(more, "also has the default route")
	}
	if len(more) > 0 {
		out += " (" + strings.Join(more, "; ") + ")"
	}
	return out
}

// Names returns the names of interfaces.
func Names(nics []NIC) []string {
	names := make([]string, len(nics))
	for i, nic := range nics {
		names[i] = nic.Name
	}
	return names
}
