//go:build linux

package fabrics

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/poll"
)

func TestAControllersNameIsReusedForAnotherVolume(t *testing.T) {
	fakeSystem(t)
	dir := systemRoot + "/sys/class/nvme/nvme0"
	put(t, dir+"/subsysnqn", "(efault)")
	if s := Find(volumeNQN); s != nil {
		t.Errorf("found %+v in a controller that is still connecting", s)
	}
	putPath(t, "nvme0", "live")
	if Find(volumeNQN) == nil {
		t.Error("the connected volume is missing")
	}
	if err := os.Rename(dir, systemRoot+"/gone"); err != nil { // unlike sysfs, a disk reuses inode numbers
		t.Fatal(err)
	}
	put(t, dir+"/subsysnqn", volumeNQN+"0")
	if Find(volumeNQN) != nil || Find(volumeNQN+"0") == nil {
		t.Errorf("after the reuse: %+v", List()[0])
	}
}

func TestAVolumesDeviceIsNotThatOfAPath(t *testing.T) {
	fakeSystem(t)
	for name, wwid := range map[string]string{"nvme0n1": "eui.aa", "nvme1c1n1": "eui.bb", "nvme1n1": "eui.bb"} {
		put(t, systemRoot+"/sys/block/"+name+"/wwid", wwid)
	}
	for nguid, want := range map[string]string{"bb": "/dev/nvme1n1", "cc": "", "": ""} {
		if got := DeviceOf(nguid); got != want {
			t.Errorf("%q has the device %q, want %q", nguid, got, want)
		}
	}
}

func TestAWaiterThatGivesUpDoesNotKeepTheLock(t *testing.T) {
	fakeSystem(t)
	put(t, systemRoot+controlDevice, "")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	intrude := func() error { t.Error("two holders"); return nil }
	err := exclusively(ended, 0, func() error {
		wantError(t, exclusively(t.Context(), time.Millisecond, intrude), "another process")
		wantError(t, exclusively(ended, poll.Forever, intrude), "another process")
		return nil
	})
	if err := errors.Join(err, exclusively(t.Context(), time.Minute, func() error { return nil })); err != nil {
		t.Error(err)
	}
}

func TestAMovingQueueHasNotStalled(t *testing.T) {
	fakeSystem(t)
	synctest.Test(t, func(t *testing.T) {
		stalled := make(chan error, 1)
		go func() { stalled <- awaitStall(t.Context(), systemRoot, time.Minute) }()
		for i := range 10 {
			time.Sleep(41 * time.Second)
			putPath(t, fmt.Sprint("nvme", i), "live")
		}
		if len(stalled) > 0 || <-stalled == nil {
			t.Error("want an error, but only after the last connect")
		}
	})
}

func TestANewPathNeedsNoPassOverOtherVolumes(t *testing.T) {
	fakeSystem(t)
	putPath(t, "nvme0", "live")
	putPath(t, "nvme1", "connecting")
	put(t, systemRoot+"/sys/class/nvme/nvme2/subsysnqn", volumeNQN+"0")
	f := &follower{changed: make(chan struct{}, 1), connected: make(chan controller, 1)}
	event := map[string]string{"ACTION": "change", "DEVPATH": "/class/nvme/nvme0"}
	f.handle(event)
	if got := f.newlyConnected(); len(got) != 1 || len(got[0].Paths) != 2 || len(f.changed) > 0 {
		t.Errorf("got %+v, and %d full passes", got, len(f.changed))
	}
	f.handle(event)
	f.handle(event)
	if len(f.changed) == 0 {
		t.Error("an event was dropped")
	}
}
