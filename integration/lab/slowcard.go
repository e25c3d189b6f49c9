package lab

import (
	native "encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A veth has no address filter. A real card has one, and some drivers update it only on a timer. A
// process plays such a driver for each interface: it copies the interface's addresses into a
// program that drops unicast frames to all others.

// SlowCard lets the SAN cards of a node, of a machine or of AllNodes apply new addresses and
// promiscuous mode only once in each period; 0 ends that.
func (l *Lab) SlowCard(node string, period time.Duration) error {
	if l.Spec.NoSAN {
		return &UsageError{errors.New("this lab has no SAN")}
	}
	if period != 0 && (period < 100*time.Millisecond || period > time.Minute) {
		return &UsageError{errors.New("choose a time from 100ms to 1m, or 0s")}
	}
	hit, err := named(l.Nodes, node)
	for _, i := range hit {
		err = errors.Join(err, l.slowCardsOf(i, period))
	}
	return err
}

func (l *Lab) slowCardsOf(i int, period time.Duration) error {
	n, namespace := &l.Nodes[i], l.nodeNamespace(i)
	driver := "card-" + n.Place() // the nodes of a machine share its cards
	if err := l.killAll(driver); err != nil {
		return err
	}
	for path := range l.Spec.SANPaths {
		if period == 0 {
			if err := oneCable(namespace, sanNIC(path), filterCard(nil)); err != nil {
				return err
			}
			continue
		}
		if err := oneCable(namespace, sanNIC(path), updateCard); err != nil {
			return err
		}
		cmd := l.command(driver, []string{"lab", "card", period.String(), namespace, sanNIC(path)})
		if err := cmd.Start(); err != nil {
			return fmt.Errorf("lab: slow card of %s: %w", n.Name, err)
		}
		go reap(cmd)
	}
	return nil
}

// RunCard is the process that SlowCard starts. It returns only with an error.
func RunCard(period time.Duration, namespace, nic string) error {
	for {
		time.Sleep(period)
		if err := oneCable(namespace, nic, updateCard); err != nil {
			return err
		}
	}
}

// updateCard makes a card accept what its interface asks for now.
func updateCard(s *space, link netlink.Link) error {
	entries, err := s.handle.NeighList(link.Attrs().Index, unix.AF_BRIDGE)
	if err != nil {
		return err
	}
	accepted := []net.HardwareAddr{link.Attrs().HardwareAddr}
	for _, e := range entries {
		if len(e.HardwareAddr) == 6 && e.HardwareAddr[0]&1 == 0 {
			accepted = append(accepted, e.HardwareAddr)
		}
	}
	// For lack of a filter, the kernel itself makes a veth with further addresses promiscuous.
	if link.Attrs().Promisc > min(len(accepted)-1, 1) {
		accepted = nil
	}
	return filterCard(accepted)(s, link)
}

// filterCard returns a function that lets an interface drop unicast frames to other addresses than
// these; nil: it drops none.
func filterCard(accepted []net.HardwareAddr) func(*space, netlink.Link) error {
	const opJset32, groupBit = 0x46, 0x0100 // if dst & imm goto +off; in the first two bytes
	pass := slices.Concat(instruction(opMov, 0, actUnspec), instruction(opExit, 0, 0))
	program := [][]byte{pass}
	if accepted != nil {
		const opJump = 0x05
		program = [][]byte{withRegisters(opMovReg, 6, 1, 0, 0), instruction(opLoadH, 0, 0),
			instruction(opJset32, 1, groupBit), instruction(opJump, 2, 0), pass}
		for _, mac := range accepted {
			program = append(program,
				instruction(opLoadW, 0, 0), instruction(opJne32, 4, int32(native.BigEndian.Uint32(mac))),
				instruction(opLoadH, 0, 4), instruction(opJne32, 2, int32(native.BigEndian.Uint16(mac[4:]))), pass)
		}
		program = append(program, instruction(opMov, 0, actShot), instruction(opExit, 0, 0))
	}
	return func(s *space, link netlink.Link) error { return dropBy(s, link, programOf(program...), nil) }
}
