package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"clade/integration/lab/outside"
	"clade/store/device"
)

// DiskCaps returns the caps with which the disks begin.
func (h Hardware) DiskCaps() device.Caps {
	return device.Caps{IOPS: h.DiskIOPS, BytesPerSecond: int64(h.DiskRate)}
}

// HasCloudDisks reports whether the disks' caps can be changed.
func (h Hardware) HasCloudDisks() bool { return h.CloudDisks || h.DiskCaps() != device.Caps{} }

func (h Hardware) checkDisks() error {
	if h.HasCloudDisks() && h.HardDisks {
		return errors.New("--hard-disks cannot be combined with --disk-iops or --disk-rate")
	}
	return checkCaps(h.DiskCaps())
}

func checkCaps(c device.Caps) error {
	if (c.IOPS != 0 && c.IOPS < 10) || (c.BytesPerSecond != 0 && c.BytesPerSecond < 100e3) {
		return errors.New("a capped disk needs at least 10 IOPS and 100kB a second")
	}
	return nil
}

// speedPath is outside of the node's directory, whose file system a fault may fill.
func (l *Lab) speedPath(node string) string { return l.path(node + ".speed") }

// changeSpeed edits the speed of a node, of a machine or of AllNodes. It survives restarts.
func (l *Lab) changeSpeed(node string, change func(*outside.Speed)) error {
	hit, err := named(l.Nodes, node)
	if err != nil {
		return err
	}
	for _, i := range hit {
		path := l.speedPath(l.Nodes[i].Name)
		speed, _ := outside.ReadSpeed(path) // without the file, nothing is slow
		change(&speed)
		text, _ := json.Marshal(speed) // it has only numbers
		if err := os.WriteFile(path, text, 0o644); err != nil {
			return fmt.Errorf("lab: speed of %s: %w", l.Nodes[i].Name, err)
		}
	}
	return nil
}

// initSpeed gives a node's disks their caps before its first start.
func (l *Lab) initSpeed(node string) error {
	if _, err := os.Stat(l.speedPath(node)); err == nil || !l.Spec.HasCloudDisks() {
		return nil
	}
	return l.CapDisks(node, l.Spec.DiskCaps())
}

// CapDisks replaces the caps of each disk of a node, of a machine or of AllNodes.
func (l *Lab) CapDisks(node string, caps device.Caps) error {
	if !l.Spec.HasCloudDisks() {
		return &UsageError{errors.New("this lab's disks have no caps; create one with: clade lab up --disk-iops 3000")}
	}
	if err := checkCaps(caps); err != nil {
		return &UsageError{err}
	}
	return l.changeSpeed(node, func(s *outside.Speed) { s.Disks = &caps })
}

// SlowLog delays each commit of the Raft log in a node's data directory; 0 ends that.
func (l *Lab) SlowLog(node string, delay time.Duration) error {
	if delay < 0 || delay > time.Minute {
		return &UsageError{errors.New("choose a delay from 0s to 1m")}
	}
	return l.changeSpeed(node, func(s *outside.Speed) { s.LogWrite = delay })
}

// SlowCluster limits the rate at which a node receives on the cluster network, until FaultHeal.
func (l *Lab) SlowCluster(node string, rate BitRate) error {
	hit, err := named(l.Nodes, node)
	if err != nil {
		return err
	}
	link := Hardware{LinkRate: rate, LinkQueueBytes: max(l.Spec.LinkQueueBytes, 2*linkBurstBytes)}
	if link.checkLinks() != nil {
		return &UsageError{errors.New("choose a rate from 10Mbit to 400Gbit")}
	}
	for _, i := range hit {
		err = errors.Join(err, l.eachCable(i, false, true, link.limitLink))
	}
	return err
}
