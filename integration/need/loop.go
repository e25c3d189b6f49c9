package need

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

// LoopDevice returns the path of a block device on a file, which is detached when the test ends.
// options are those of losetup.
func LoopDevice(t testing.TB, file string, options ...string) string {
	t.Helper()
	out, err := exec.Command("losetup", append(options, "--find", "--show", file)...).CombinedOutput()
	if err != nil {
		Missing(t, fmt.Sprintf("a loop device, which takes root and losetup: %v %s", err, out))
	}
	device := strings.TrimSpace(string(out))
	t.Cleanup(func() {
		if out, err := exec.Command("losetup", "--detach", device).CombinedOutput(); err != nil {
			t.Errorf("losetup --detach %s: %v %s", device, err, out)
		}
	})
	return device
}
