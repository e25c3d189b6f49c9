//go:build linux

package blockdev

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/host/machine"
	"clade/integration/need"
	"clade/integration/wait"
)

func TestAStalledVolumeDoesNotBlockToolsThatInspectLoopDevices(t *testing.T) {
	need.Root(t, "for a loop device")
	need.Program(t, "nbdfuse", "libnbd-bin")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	start := func(cmd *exec.Cmd, creates string) *os.Process {
		must(cmd.Start())
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		wait.Until(t, creates+" exists", func() bool { return machine.Exists(creates) })
		return cmd.Process
	}
	dir, mount := need.ShortDir(t, "nbd"), t.TempDir()
	socket, file := filepath.Join(dir, "socket"), filepath.Join(mount, "volume")
	start(exec.Command(need.Program(t, "qemu-nbd", "qemu-utils"), "--persistent", "--socket", socket,
		"--format", "raw", "null-co://"), socket)
	t.Cleanup(func() { _ = unix.Unmount(mount, unix.MNT_DETACH) })
	fuse := start(fuseCommand(file, socket), file)
	device, err := AttachLoop(file)
	must(err)
	t.Cleanup(func() { _ = fuse.Signal(syscall.SIGCONT); _ = detachLoop(device) })
	must(os.WriteFile(device, make([]byte, 4096), 0)) // a write invalidates some attributes

	must(fuse.Signal(syscall.SIGSTOP))
	time.Sleep(1500 * time.Millisecond) // by default, attributes expire after a second
	inspected := make(chan error, 1)
	go func() {
		inspected <- WithFile(device, func(fd int) error {
			_, err := unix.IoctlLoopGetStatus64(fd)
			return err
		})
	}()
	select {
	case err := <-inspected:
		must(err)
	case <-time.After(time.Minute):
		t.Error("the loop device's status waits for nbdfuse")
	}
}
