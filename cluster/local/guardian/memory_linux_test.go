package guardian

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"clade/integration/need"
)

// Containers have a finite limit of locked memory, even if they are privileged.
func TestACapabilityLocksMemoryBeyondTheLimit(t *testing.T) {
	if capability := os.Getenv("TEST_CAPABILITY"); capability != "" {
		err := lockMemory()
		locked := !slices.Contains(MissingSafeguards(), LockedMemory)
		if locked != strings.HasPrefix(capability, "+") {
			t.Errorf("locked: %t, %v", locked, err)
		}
		return
	}
	need.Root(t, "to lock memory")
	for _, capability := range []string{"+ipc_lock", "-ipc_lock"} {
		child := exec.Command("prlimit", "--memlock=65536", "setpriv", "--inh-caps=-all", "--bounding-set="+capability,
			os.Args[0], "-test.run="+t.Name())
		child.Env = append(os.Environ(), "TEST_CAPABILITY="+capability)
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", capability, err, out)
		}
	}
}
