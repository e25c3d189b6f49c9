package need

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// NoRace skips a test under the race detector. CI runs it without the detector instead: in the disk
// suite, or at the end of 'make race'.
func NoRace(t testing.TB, why string) {
	t.Helper()
	if underRace {
		t.Skip(why)
	}
}

// Clade returns the program of this tree, for tests that run it as a separate process.
func Clade(t testing.TB) string {
	t.Helper()
	NoRace(t, "runs the program, which is built without the race detector")
	path, err := BuildClade()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// BuildClade is Clade for TestMain. All packages' tests share the program of 'make build'. Even
// finding that it is up to date is slow, so a test process does that only once.
var BuildClade = sync.OnceValues(buildClade)

func buildClade() (string, error) {
	mod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	top := filepath.Dir(strings.TrimSpace(string(mod)))
	path := filepath.Join(top, "bin", "clade")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	lock, err := os.Create(path + ".lock") // tests of several packages run at the same time
	if err != nil {
		return "", err
	}
	defer lock.Close() //nolint:errcheck // only its lock matters
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
	build := exec.Command("go", "build", "-o", path, "./cmd/clade")
	build.Dir, build.Env = top, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
}
