package lab

import (
	"errors"
	"time"

	"github.com/vishvananda/netlink"

	"clade/integration/lab/outside"
)

// StallDisks lets the disks of a node, of a machine or of AllNodes complete nothing for a time. It
// returns immediately.
func (l *Lab) StallDisks(node string, length time.Duration) error {
	if !l.Spec.HasCloudDisks() {
		return &UsageError{errors.New("this lab's disks cannot stall; create one with: clade lab up --disk-iops 3000")}
	}
	if length <= 0 || length > 10*time.Minute {
		return &UsageError{errors.New("choose a time above 0s, and up to 10m")}
	}
	return l.changeSpeed(node, func(s *outside.Speed) {
		if s.Disks != nil { // a witness has none
			s.Disks.StallUntilNs = time.Now().Add(length).UnixNano()
		}
	})
}

// A flapping cable is out for flapDown in each flapPeriod.
const flapDown, flapPeriod = time.Second, 4 * time.Second

// FlapSAN unplugs and replugs the SAN cables of a node, of a machine or of AllNodes for a time, and
// at least once. It returns when they are plugged in again, and undoes no other fault.
func (l *Lab) FlapSAN(node string, length time.Duration) error {
	if length <= 0 || length > time.Hour {
		return &UsageError{errors.New("choose a time above 0s, and up to 1h")}
	}
	hit, err := named(l.Nodes, node)
	if err != nil {
		return err
	}
	for end := time.Now().Add(length); ; time.Sleep(flapPeriod - flapDown) {
		if err := l.Do(FaultCutSAN, node); err != nil {
			return err
		}
		time.Sleep(flapDown)
		for _, i := range hit {
			err = errors.Join(err, l.eachCable(i, true, false, plugCable))
		}
		if err != nil || time.Until(end) < flapPeriod {
			return err
		}
	}
}

func plugCable(s *space, link netlink.Link) error { return s.handle.LinkSetUp(link) }
