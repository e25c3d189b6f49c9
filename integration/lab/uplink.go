package lab

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
)

// Connected labs share 10.77.0.0/16, in which each has a /24 of its own.
const subnetsMax = 255

// delayMax bounds the delay of an uplink, and with it the memory of its relay.
const delayMax = 2 * time.Second

// relayName stands in for a node's name in the mark of a relay process.
const relayName = "relay"

// Uplink joins a lab's cluster network to that of an earlier lab, like a link between two sites.
// The SANs stay separate.
type Uplink struct {
	To     string `json:"to"`
	ToMark string `json:"to_mark"` // a later lab of the same name is not connected
	Subnet int    `json:"subnet"`  // third byte of the nodes' addresses
}

// planUplink returns the uplink of a new lab, or nil if the spec asks for none.
func planUplink(spec Spec) (*Uplink, error) {
	if spec.Connect == "" {
		return nil, nil
	}
	far, err := Open(spec.Connect)
	if err != nil {
		return nil, fmt.Errorf("--connect: %w", err)
	}
	if far.Phase != phaseUp {
		return nil, fmt.Errorf("--connect: lab %s is not up yet; try again when it is", spec.Connect)
	}
	labs := openAll()
	for subnet := 1; subnet <= subnetsMax; subnet++ {
		if !slices.ContainsFunc(labs, func(l *Lab) bool { return l.subnet() == subnet }) {
			return &Uplink{To: spec.Connect, ToMark: far.Mark, Subnet: subnet}, nil
		}
	}
	return nil, fmt.Errorf("--connect: this machine already has %d connected labs", subnetsMax)
}

// openAll returns the labs of this machine, except those that are just being created or removed.
func openAll() (labs []*Lab) {
	names, _ := List() // without a registry there are none
	for _, name := range names {
		if l, err := Open(name); err == nil {
			labs = append(labs, l)
		}
	}
	return labs
}

func (l *Lab) subnet() int { return cmp.Or(l.Uplink, &Uplink{}).Subnet }

// siteLink is the cable of an uplink, from the lab that has the uplink to the earlier lab.
type siteLink struct{ near, far *Lab }

// siteLinks returns the links that begin or end at the lab.
func (l *Lab) siteLinks() (links []siteLink) {
	for _, other := range openAll() {
		if l.Uplink != nil && l.Uplink.ToMark == other.Mark {
			links = append(links, siteLink{l, other})
		}
		if other.Uplink != nil && other.Uplink.ToMark == l.Mark {
			links = append(links, siteLink{other, l})
		}
	}
	return links
}

func (l *Lab) eachSiteLink(do func(siteLink) error) error {
	links := l.siteLinks()
	if len(links) == 0 {
		return &UsageError{fmt.Errorf("lab %s is not connected to another lab; create one with: "+
			"clade lab up --name NAME --connect %[1]s", l.Spec.Name)}
	}
	for _, link := range links {
		if err := do(link); err != nil {
			return err
		}
	}
	return nil
}

// CutLink disconnects the lab from the labs that it is connected to.
func (l *Lab) CutLink() error { return l.eachSiteLink(siteLink.cut) }

// HealLink undoes CutLink and DelayLink.
func (l *Lab) HealLink() error { return l.eachSiteLink(siteLink.heal) }

// DelayLink delays every frame between the lab and connected labs, in each direction.
func (l *Lab) DelayLink(delay time.Duration) error {
	if delay <= 0 || delay > delayMax {
		return &UsageError{fmt.Errorf("a delay must be above 0 and at most %s; heal-link ends it", delayMax)}
	}
	return l.eachSiteLink(func(link siteLink) error { return link.delay(delay) })
}

// port returns the name of the cable's ends, which is the same in both switches.
func (s siteLink) port() string { return fmt.Sprint("wan", s.near.subnet()) }

func (s siteLink) plug() error {
	near, err := openSpace(s.near.clusterNamespace())
	if err != nil {
		return err
	}
	defer near.close()
	far, err := openSpace(s.far.clusterNamespace())
	if err != nil {
		return err
	}
	defer far.close()
	if err := near.plug(clusterBridge, s.port(), far, s.port(), clusterMTU); err != nil {
		return err
	}
	return far.enslave(clusterBridge, s.port())
}

// unplug removes the cable. The kernel would remove it with the namespace, but only some time
// later, and until then the next lab could not use its name.
func (s siteLink) unplug() error {
	err := oneCable(s.near.clusterNamespace(), s.port(), func(near *space, port netlink.Link) error {
		return near.handle.LinkDel(port)
	})
	if _, gone := errors.AsType[netlink.LinkNotFoundError](err); gone || errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, s.near.killAll(relayName))
}

func (s siteLink) cut() error {
	return errors.Join(s.near.killAll(relayName), oneCable(s.near.clusterNamespace(), s.port(), cutCable))
}

func (s siteLink) heal() error {
	return errors.Join(s.near.killAll(relayName), oneCable(s.near.clusterNamespace(), s.port(), healCable))
}

// delay replaces the cable with a Relay process.
func (s siteLink) delay(delay time.Duration) error {
	if err := s.cut(); err != nil {
		return err
	}
	return s.near.startRelay(relayName, delay, clusterMTU,
		tap{s.near.clusterNamespace(), clusterBridge, s.port() + "tap"},
		tap{s.far.clusterNamespace(), clusterBridge, s.port() + "tap"})
}
