package diskimage

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"clade/cluster/refusal"
	"clade/integration/need"
)

func openPath(t *testing.T, path string, opt Options) (*Image, error) {
	file, err := os.Open(path)
	check(t, err)
	t.Cleanup(func() { check(t, file.Close()) })
	return Open(file, opt)
}

func wantInUse(t *testing.T, path string) {
	t.Helper()
	for _, format := range []string{"", Raw} {
		if _, err := openPath(t, path, Options{Format: format}); refusal.CodeOf(err) != refusal.InUse {
			t.Errorf("%s is in use, but opening it gives: %v", path, err)
		}
	}
}

// startQEMU returns once qemu-io has opened an image.
func startQEMU(t *testing.T, args ...string) (stop func()) {
	cmd := exec.CommandContext(t.Context(), "qemu-io", args...)
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	check(t, errors.Join(errIn, errOut, cmd.Start()))
	fmt.Fprintln(in, "length")
	_, err := bufio.NewReader(out).ReadString('\n')
	check(t, err)
	return func() { check(t, errors.Join(in.Close(), cmd.Wait())) }
}

func TestQEMUAndAnImportExcludeEachOther(t *testing.T) {
	newDisk(t)
	for _, format := range []string{Raw, Qcow2} {
		produce(t, "qemu-img convert raw out -O "+format)
		stop := startQEMU(t, "-f", format, "out")
		wantInUse(t, "out")
		stop()

		stop = startQEMU(t, "-r", "-f", format, "out") // a reader does no harm
		image, err := openPath(t, "out", Options{})
		stop()
		check(t, err)
		write := func() error { return exec.Command("qemu-io", "-f", format, "-c", "write 0 512", "out").Run() }
		if write() == nil {
			t.Errorf("QEMU has written to a %s image during its import", format)
		}
		image.Close()
		check(t, write())
	}
}

func TestAMountAndAnImportExcludeEachOther(t *testing.T) {
	need.Root(t, "to mount a file system")
	need.Program(t, "mkfs.ext4", "e2fsprogs")
	t.Chdir(t.TempDir())
	produce(t, makeExt+"mkdir mounted")
	device := need.LoopDevice(t, "out")
	mount := func() error { return exec.Command("mount", device, "mounted").Run() }
	defer exec.Command("umount", "mounted").Run()
	image, err := openPath(t, device, Options{})
	check(t, err)
	if mount() == nil {
		t.Error("the device was mounted during its import")
	}
	image.Close()
	check(t, mount())
	wantInUse(t, device)
	wantInUse(t, "out")
}

func TestAFileThatChangesIsRefused(t *testing.T) {
	newDisk(t)
	for _, change := range []string{"echo more >> out", "echo other 1<> out", "truncate -s 1M out"} {
		image, err := Open(produce(t, "cp raw out; touch -d yesterday out"), Options{})
		check(t, err)
		check(t, exec.Command("sh", "-c", change).Run())
		if err := image.Walk(func(int64, []byte) error { return nil }); !errors.Is(err, errChanged) {
			t.Errorf("%s: %v", change, err)
		}
	}
}
