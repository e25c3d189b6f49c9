package lab

import (
	"time"

	"clade/cluster/daemon"
	"clade/store/device"
)

// Slow makes each durable write to the disks of a node take so much longer, from its next start on; 0: they are quick again, at once. What is over in an
// instant, such as the resync of a small volume, can then be looked at.
func (m *Memory) Slow(node string, by time.Duration) error {
	n, err := m.find(node)
	if err == nil {
		n.pause.Store(int64(by))
	}
	return err
}

// slow wraps the disks of a node that starts, if they are to be slow.
func (n *memoryNode) slow(opt *daemon.Options) {
	if n.pause.Load() == 0 {
		return
	}
	opt.WrapDevice = func(_ string, dev device.Device) device.Device {
		f := device.NewFaultDevice(dev)
		f.Set(device.Faults{Slow: func() { time.Sleep(time.Duration(n.pause.Load())) }})
		return f
	}
}
