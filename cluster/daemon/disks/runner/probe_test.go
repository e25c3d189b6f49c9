package runner

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"clade/cluster/local/clock"
	"clade/integration/wait"
	"clade/store"
	"clade/store/device"
)

func TestAProbeFailsOnlyADiskThatIsGone(t *testing.T) {
	zero := func(bytes int) func(*testRunner) {
		return func(w *testRunner) {
			if _, err := w.faults.WriteThrough(device.AlignedBytes(bytes)[:bytes], 0); err != nil {
				t.Error(err)
			}
		}
	}
	for name, c := range map[string]struct {
		harm  func(*testRunner)
		fails bool
	}{
		"it works":               {func(*testRunner) {}, false},
		"one superblock is lost": {zero(4096), false},
		"it is zeroed":           {zero(8192), true},
		"it cannot be read":      {func(w *testRunner) { w.faults.Set(device.Faults{Read: unix.EIO}) }, true},
	} {
		w := newTestRunner(t, false)
		c.harm(w)
		if w.probe(); c.fails {
			<-w.Done()
		}
		w.mu.Lock()
		if failed := slices.ContainsFunc(w.events, func(e Event) bool { return e.Failed != nil }); failed != c.fails {
			t.Errorf("%s: the disk has failed: %v", name, failed)
		}
		w.mu.Unlock()
		if w.Stopped() != c.fails {
			t.Errorf("%s: the runner has stopped: %v", name, !c.fails)
		}
	}
}

// hungDevice completes no uncached read and no durable write between Lock and Unlock.
type hungDevice struct {
	device.Device
	sync.RWMutex
	reads atomic.Int32
}

func (d *hungDevice) ReadPast(p []byte, off int64) error {
	d.reads.Add(1)
	d.RLock()
	defer d.RUnlock()
	return device.ReadPast(d.Device, p, off)
}

func (d *hungDevice) WriteThrough(p []byte, off int64) (int, error) {
	d.RLock()
	defer d.RUnlock()
	return d.Device.WriteThrough(p, off)
}

// A device that hangs returns no error. The write that follows its probe is judged as a stall.
func TestAProbeThatHangsBecomesAStall(t *testing.T) {
	path, file := newFormatted(t)
	dev := &hungDevice{Device: file}
	disk, err := store.Open(dev, store.Config{Clock: clock.BootNs})
	if err != nil {
		t.Fatal(err)
	}
	w := newRunner(path, disk, -1, func(*Event) {})
	var wg sync.WaitGroup
	w.Start(&wg)
	defer wg.Wait()
	defer w.Stop()
	dev.Lock()
	defer dev.Unlock()
	dev.reads.Store(0)

	w.Probe(probeEveryNs)
	wait.Until(t, "the probe reads", func() bool { return dev.reads.Load() > 0 })
	wait.Until(t, "a write waits", func() bool {
		w.Probe(10 * probeEveryNs) // it must not block: the core calls it
		return w.TakeSample(clock.BootNs()).InFlight.Count > 0
	})
	if reads := dev.reads.Load(); reads != 1 {
		t.Errorf("%d probes wait for the device", reads)
	}
}

// Reads do not show that a disk has become read-only.
func TestAFailedMetadataBackupFailsADiskThatRefusesWrites(t *testing.T) {
	w := newTestRunner(t, false)
	w.faults.Set(device.Faults{Write: unix.EIO})
	if w.KeepCopy([]byte("state")) == nil {
		t.Fatal("the backup was written")
	}
	wait.Until(t, "the disk has failed", func() bool {
		w.Probe(0)
		return w.Stopped()
	})
}
