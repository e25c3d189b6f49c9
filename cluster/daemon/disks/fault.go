package disks

import (
	"errors"
	"fmt"
	"time"

	"clade/store/device"
)

// FaultRequest injects faults into a disk of this node, for labs. Faults that it does not name end.
type FaultRequest struct {
	Path  string `json:"path"`
	Read  bool   `json:"read"`  // reads fail
	Write bool   `json:"write"` // writes fail
	Sync  bool   `json:"sync"`  // syncs fail
	From  int64  `json:"from"`  // only reads and writes that touch [From, To); To = 0: all
	To    int64  `json:"to"`

	DelayMs int64 `json:"delay_ms,omitempty"` // delay of each durable write
}

// errInjected is what a disk with an injected fault reports.
var errInjected = errors.New("injected fault")

// openDevice opens a disk's file with what labs and tests put around it.
func (m *Manager) openDevice(path string) (device.Device, error) {
	dev, err := device.OpenFile(path)
	if err != nil {
		return nil, err
	}
	device.SubmitWith(dev, m.opt.Go)
	device.OnFallback(dev, func(f device.Fallback) {
		m.opt.Log.Warn("disk uses a slower I/O path",
			"path", path, "unavailable", f.Lacks, "instead", f.Instead, "error", f.Err)
	})
	if m.opt.WrapDevice != nil {
		dev = m.opt.WrapDevice(path, dev)
	}
	if m.opt.Faults {
		dev = m.fault(path, dev)
	}
	if m.opt.VolatileCache {
		dev = device.VolatileCache(dev)
	}
	if m.opt.HardDisks {
		dev = device.NewHardDisk(dev)
	}
	if m.opt.Caps != nil {
		dev = device.NewCapped(dev, m.opt.Caps)
	}
	return dev, nil
}

// fault wraps a disk's device, so that SetFault can find it by its path.
func (m *Manager) fault(path string, dev device.Device) device.Device {
	f := device.NewFaultDevice(dev)
	m.faultMu.Lock()
	defer m.faultMu.Unlock()
	if m.faults == nil {
		m.faults = map[string]*device.FaultDevice{}
	}
	m.faults[path] = f
	return f
}

// SetFault starts or ends faults of a disk.
func (m *Manager) SetFault(q FaultRequest) error {
	m.faultMu.Lock()
	defer m.faultMu.Unlock()
	f := m.faults[q.Path]
	if f == nil {
		return fmt.Errorf("no disk %s that takes faults: is it open, and the node started with --fault-socket?", q.Path)
	}
	x := device.Faults{From: q.From, To: q.To}
	if q.DelayMs > 0 {
		x.Slow = func() { time.Sleep(time.Duration(q.DelayMs) * time.Millisecond) }
	}
	if q.Read {
		x.Read = errInjected
	}
	if q.Write {
		x.Write = errInjected
	}
	if q.Sync {
		x.Sync = errInjected
	}
	f.Set(x)
	return nil
}
