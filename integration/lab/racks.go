package lab

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"clade/membership"
)

// With Spec.Racks the machines stand in the racks a, b, c and so on. A fault can hit a whole rack,
// and the networks between the racks can be slow.

// racksMax is the number of names for racks.
const racksMax = 26

// rackRelayName stands in for a node's name in the mark of the relays between racks.
const rackRelayName = "rack-relay"

// rackOf returns the rack of the i-th node, or "". The machines with disks are divided evenly, in
// their order. Each witness gets a further rack.
func (s Spec) rackOf(i int) string {
	if s.Racks == 0 {
		return ""
	}
	rack := s.Racks + i - s.Nodes
	if i < s.Nodes {
		rack = i / max(s.PerMachine, 1) * s.Racks / s.machines()
	}
	return string(rune('a' + rack))
}

// checkRacks says what is wrong with the racks and the disk classes of a Spec.
func (s Spec) checkRacks() error {
	if most := min(s.machines(), racksMax-s.Witnesses); s.Racks < 0 || (s.Racks > 0 && s.Racks > most) {
		return fmt.Errorf("--racks %d: choose 1 to %d, or more --nodes", s.Racks, most)
	}
	classes := s.classes()
	if n := len(classes); n > 1 && n != s.Disks && n != s.Disks*s.Nodes {
		return fmt.Errorf("--classes names %d: name one for each of a node's %d --disks, or for each of all %d",
			n, s.Disks, s.Disks*s.Nodes)
	}
	for _, class := range classes {
		if err := membership.DiskClass(class).Valid(); err != nil {
			return fmt.Errorf("--classes: %w", err)
		}
	}
	return nil
}

func (s Spec) classes() []string {
	return strings.FieldsFunc(s.Classes, func(r rune) bool { return r == ',' })
}

// racks returns the names of the lab's racks.
func (l *Lab) racks() (names []string) {
	for i := range l.Nodes {
		if rack := l.Nodes[i].Rack; rack != "" && !slices.Contains(names, rack) {
			names = append(names, rack)
		}
	}
	return names
}

// DelayRacks delays the cluster network and the SAN between the first rack and each of the others,
// in each direction. The initiator is in the first rack, and frames between two of the others pass
// through it. A delay of 0 ends that.
func (l *Lab) DelayRacks(delay time.Duration) error {
	racks := l.racks()
	switch {
	case len(racks) < 2:
		return &UsageError{fmt.Errorf("lab %s has fewer than two racks; create one with: clade lab up --racks 3",
			l.Spec.Name)}
	case delay < 0 || delay > delayMax:
		return &UsageError{fmt.Errorf("a delay must be at most %s; 0s ends it", delayMax)}
	}
	networks := []rackNetwork{{l, l.clusterNamespace(), clusterBridge, -1, clusterMTU}}
	for path := range l.Spec.SANPaths {
		networks = append(networks, rackNetwork{l, l.SANNamespace(), sanBridge(path), path, l.Spec.MTU})
	}
	for _, n := range networks { // the racks stay connected while their relays are replaced
		if err := n.plug(racks, n.bridge); err != nil {
			return err
		}
	}
	if err := l.killAll(rackRelayName); err != nil || delay == 0 {
		return err
	}
	for _, n := range networks {
		for _, rack := range racks[1:] {
			if err := n.delay(rack, delay); err != nil {
				return err
			}
		}
	}
	return nil
}

// rackNetwork is the cluster network or one SAN path.
type rackNetwork struct {
	lab               *Lab
	namespace, bridge string // the switch of the first rack
	path              int    // as for switchPort
	mtu               int
}

// delay gives a rack its own switch, and joins that to the first rack's with a relay.
func (n rackNetwork) delay(rack string, delay time.Duration) error {
	s, err := openSpace(n.namespace)
	if err != nil {
		return err
	}
	defer s.close()
	bridge := n.bridge + "-" + rack
	if _, err := s.handle.LinkByName(bridge); err != nil {
		if err := s.addBridge(bridge, n.mtu); err != nil {
			return err
		}
	}
	err = n.lab.startRelay(rackRelayName, delay, n.mtu, tap{n.namespace, n.bridge, "to-" + bridge},
		tap{n.namespace, bridge, "from-" + bridge})
	if err != nil {
		return err
	}
	return n.plug([]string{rack}, bridge)
}

// plug moves the cables of the machines in some racks to a switch. A cable that a fault has pulled
// stays pulled.
func (n rackNetwork) plug(racks []string, bridge string) error {
	move := func(s *space, port netlink.Link) error {
		master, err := s.handle.LinkByName(bridge)
		if err != nil {
			return err
		}
		return s.handle.LinkSetMaster(port, master)
	}
	for i := range n.lab.Nodes {
		if node := &n.lab.Nodes[i]; node.Nth == 0 && slices.Contains(racks, node.Rack) {
			if err := oneCable(n.namespace, switchPort(node.Place(), n.path), move); err != nil {
				return err
			}
		}
	}
	return nil
}
