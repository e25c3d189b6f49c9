package daemon

import (
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/raid"
	"clade/store/device"
)

// A failed disk is used again once its fault has ended. Until then, status gives advice that fits
// the error: a disk that only lacks space need not be replaced.
func TestAFailedDiskIsRetriedAutomatically(t *testing.T) {
	var dev atomic.Pointer[device.FaultDevice]
	l := readyLabWrapping(t, 1, func(_ int, _ string, d device.Device) device.Device {
		f := device.NewFaultDevice(d)
		dev.Store(f)
		return f
	})
	n := l.nodes[0]
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	c := l.open(1)
	path := filepath.Join(n.dir, "disk")
	for i, x := range []struct {
		err    error
		advice string
		not    string
	}{{unix.ENOSPC, "free up space", "replace"}, {unix.EIO, "the node retries the disk", "restart"}} {
		dev.Load().Set(device.Faults{Write: x.err, Sync: x.err})
		data, wrote := pattern(64<<10, uint64(i)), make(chan error, 1)
		go func() { wrote <- c.WriteAt(l.within(patience), data, 0) }()
		s := n.until("the disk has failed", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "failed" })
		if do := localDisk(s, path).Do; !strings.Contains(do, x.advice) || strings.Contains(do, x.not) {
			t.Errorf("%v: %q", x.err, do)
		}
		dev.Load().Set(device.Faults{})
		n.forward(time.Minute) // skip the retry delay of 30 s
		n.until("it is used again", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" && s.Health == "healthy" })
		l.must(<-wrote)
		l.expectData(c, data, 0)
	}
}

// A failed disk is replaced while the node is reopening it. When the old disk finally opens,
// requests must still go to the replacement.
func TestALateRetryDoesNotDisplaceTheReplacementDisk(t *testing.T) {
	t.Parallel()
	l := newLab(t, 0, 0)
	var first atomic.Pointer[device.FaultDevice]
	recovers := make(chan struct{})
	recoverNow := sync.OnceFunc(func() { close(recovers) })
	l.wrap = func(node int, path string, d device.Device) device.Device {
		if node != 2 || filepath.Base(path) != "disk" {
			return d
		}
		f := device.NewFaultDevice(d)
		if first.CompareAndSwap(nil, f) {
			return f
		}
		return &slowRecovery{f, recovers}
	}
	t.Cleanup(recoverNow) // a node that stops waits for its disks
	for range 3 {
		l.add(true)
	}
	l.withDisks(3)
	l.create(1, layout21, 4<<20)
	n, c := l.nodes[2], l.open(1)
	path, next := filepath.Join(n.dir, "disk"), filepath.Join(n.dir, "next")
	first.Load().Set(device.Faults{Write: unix.EIO, Sync: unix.EIO})
	data := pattern(64<<10, 1)
	l.write(c, data, 0)
	n.until("the disk has failed", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "failed" })
	n.forward(time.Minute)
	n.until("it is tried again", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "recovering" })
	n.useDisk(disks.AddRequest{Path: next, SizeBytes: labDiskBytes, Replace: 3})
	healthy := func(s *report.LocalStatus) bool {
		return volumeIn(s, 1).Health == "healthy" && len(volumeIn(s, 1).InSync) == 3
	}
	n.until("the replacement has the data", healthy)
	recoverNow()
	n.until("the first one has recovered", func(s *report.LocalStatus) bool { return localDisk(s, path).State != "recovering" })
	n.until("this node has forgotten it", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "" })
	l.write(c, data, 128<<10)
	if s := n.status(); !healthy(s) || localDisk(s, next).State != "open" {
		t.Fatalf("the replacement is %+v, the volume %+v", localDisk(s, next), volumeIn(s, 1))
	}
	l.nodes[0].kill() // now reads need the replacement
	l.expectData(c, data, 128<<10)
}
