package link_test

import (
	"testing"

	"github.com/vishvananda/netlink"

	"clade/aoe"
	"clade/aoe/link"
	"clade/aoe/link/linktest"
	"clade/integration/wait"
)

// Nodes in one network namespace, each with its own veth, must receive each other's frames.
func TestOwnHostHearsAnotherInterfaceOfItsNamespace(t *testing.T) {
	w := newWire(t, 1500)
	must(t, w.handles[0].LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "a"}, PeerName: "b"}))
	var ports []link.Port
	for _, name := range []string{"a", "b"} {
		must(t, w.handles[0].LinkSetUp(w.link(t, 0, name)))
		port := w.open(t, 0, openMapped, link.Config{Interface: name, OwnHost: &link.OwnHost{}})
		ports = append(ports, port)
	}
	batch := make([]link.RxFrame, 8)
	wait.Until(t, "a frame arrives", func() bool {
		// Frames are lost until the kernel has noticed the carrier.
		_, _ = ports[0].Send([]link.TxFrame{{Header: linktest.Frame(aoe.Broadcast, ports[0].MAC(), 0, 7, 1, 64)}})
		n, _ := ports[1].Receive(batch)
		return n > 0
	})
}
