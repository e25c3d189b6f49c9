package lab

import (
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/vishvananda/netlink"
)

// With Spec.NVMe, a router joins two further networks: one with the nodes' listeners, and one with
// the hosts. Both switches are in RouterNamespace.
const (
	HostBridge  = "brhosts"     // the switch of 10.79.0.0/24
	HostGateway = "10.79.0.254" // the router's address there

	initiatorIP = "10.79.0.1"
	nodeBridge  = "brnodes"
	nodeGateway = "10.78.0.254"
	routedNIC   = "ip0" // of nodes and of the initiators' machine
)

// RouterNamespace returns the namespace of the router between the nodes and their NVMe hosts.
func (l *Lab) RouterNamespace() string { return l.Spec.namespace("router") }

func routerPort(member string) string { return member + "r" }

// buildRouter makes the router with its switches, and connects the initiators' machine.
func (l *Lab) buildRouter() error {
	if !l.Spec.NVMe {
		return nil
	}
	router, err := openSpace(l.RouterNamespace())
	if err != nil {
		return err
	}
	defer router.close()
	for bridge, ip := range map[string]string{HostBridge: HostGateway, nodeBridge: nodeGateway} {
		if err := router.addGateway(bridge, ip, l.Spec.MTU); err != nil {
			return err
		}
	}
	if err := inside(router.name, func() error {
		return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) // of this namespace only
	}); err != nil {
		return fmt.Errorf("lab: enable routing in %s: %w", router.name, err)
	}
	return l.plugRouter("ini", HostBridge, initiatorIP, HostGateway)
}

// addGateway makes a switch on which the router has an address. Its MAC is fixed, because a bridge
// otherwise changes it when ports come and go.
func (s *space) addGateway(bridge, ip string, mtu int) error {
	if err := s.addBridge(bridge, mtu); err != nil {
		return err
	}
	mac := append(net.HardwareAddr{2, 0}, net.ParseIP(ip).To4()...)
	setMAC := func(s *space, link netlink.Link) error { return s.handle.LinkSetHardwareAddr(link, mac) }
	return errors.Join(oneCable(s.name, bridge, setMAC), s.addAddress(bridge, ip+"/24"))
}

// plugListener connects the machine of the i-th node to the router, if there is one.
func (l *Lab) plugListener(i int) error {
	if !l.Spec.NVMe {
		return nil
	}
	return l.plugRouter(l.Nodes[i].Place(), nodeBridge, l.nvmeAddr(i).Addr().String(), nodeGateway)
}

func (l *Lab) plugRouter(member, bridge, ip, gateway string) error {
	router, err := openSpace(l.RouterNamespace())
	if err != nil {
		return err
	}
	defer router.close()
	far, err := openSpace(l.Spec.namespace(member))
	if err != nil {
		return err
	}
	defer far.close()
	if err := router.plug(bridge, routerPort(member), far, routedNIC, l.Spec.MTU); err != nil {
		return err
	}
	if err := far.addAddress(routedNIC, ip+"/24"); err != nil {
		return err
	}
	bothNetworks := &net.IPNet{IP: net.IP{10, 78, 0, 0}, Mask: net.CIDRMask(15, 32)}
	if err := far.handle.RouteAdd(&netlink.Route{Dst: bothNetworks, Gw: net.ParseIP(gateway)}); err != nil {
		return fmt.Errorf("lab: route of %s: %w", far.name, err)
	}
	return l.Spec.limitCable(router, routerPort(member), far, routedNIC)
}

// routerCable does something to the router's end of the i-th node's cable, if there is one.
func (l *Lab) routerCable(i int, do func(*space, netlink.Link) error) error {
	if !l.Spec.NVMe {
		return nil
	}
	return oneCable(l.RouterNamespace(), routerPort(l.Nodes[i].Place()), do)
}
