package lab

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"clade/membership"
)

// With Spec.Racks the machines stand in the racks a, b, c and so on. A fault can hit a whole rack,
// and the cluster network between the racks can be slow.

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
	if most := min(s.machines(), racksMax-s.Witnesses); s.Racks < 0 || s.Racks > 0 && s.Racks > most {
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

// DelayRacks delays the cluster network between the first rack and each of the others, in each
// direction. Frames between two of the others pass through the first. The SAN is not delayed. A
// delay of 0 ends that.
func (l *Lab) DelayRacks(delay time.Duration) error {
	racks := l.racks()
	switch {
	case len(racks) < 2:
		return &UsageError{fmt.Errorf("lab %s has fewer than two racks; create one with: clade lab up --racks 3",
			l.Spec.Name)}
	case delay < 0 || delay > delayMax:
		return &UsageError{fmt.Errorf("a delay must be at most %s; 0s ends it", delayMax)}
	}
	s, err := openSpace(l.clusterNamespace())
	if err != nil {
		return err
	}
	defer s.close()
	// The racks stay connected while their relays are replaced.
	if err := errors.Join(l.plugRacks(s, racks, clusterBridge), l.killAll(rackRelayName)); err != nil || delay == 0 {
		return err
	}
	for _, rack := range racks[1:] {
		bridge := "brrack-" + rack
		if _, err := s.handle.LinkByName(bridge); err != nil {
			if err := s.addBridge(bridge, clusterMTU); err != nil {
				return err
			}
		}
		err := l.startRelay(rackRelayName, delay, tap{l.clusterNamespace(), clusterBridge, "to-" + rack},
			tap{l.clusterNamespace(), bridge, "from-" + rack})
		if err == nil {
			err = l.plugRacks(s, []string{rack}, bridge)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// plugRacks moves the cluster cables of the machines in some racks to a switch. A cable that a
// fault has pulled stays pulled.
func (l *Lab) plugRacks(s *space, racks []string, bridge string) error {
	master, err := s.handle.LinkByName(bridge)
	for i := 0; err == nil && i < len(l.Nodes); i++ {
		if n := &l.Nodes[i]; n.Nth == 0 && slices.Contains(racks, n.Rack) {
			err = oneCable(s.name, switchPort(n.Place(), -1), func(s *space, port netlink.Link) error {
				return s.handle.LinkSetMaster(port, master)
			})
		}
	}
	return err
}
