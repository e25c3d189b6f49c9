package runner

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"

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
