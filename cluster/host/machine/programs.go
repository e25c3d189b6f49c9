package machine

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// Run runs a program to its end and returns its output. It cannot be canceled, because half a mkfs
// helps nobody. The error has the output but not the arguments, since mount options may be secret.
func Run(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	raw, err := cmd.CombinedOutput()
	out := strings.TrimSpace(string(raw))
	if err != nil {
		return out, fmt.Errorf("%s: %w: %s", name, err, strings.Join(strings.Fields(out), " "))
	}
	return out, nil
}

// NeedProgram returns an error if a program is not installed.
func NeedProgram(name string) error {
	if _, err := exec.LookPath(name); err != nil {
		return fmt.Errorf("the program %s is not installed", name)
	}
	return nil
}

// Exists reports whether a path can be reached.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Text returns the trimmed contents of a small file, or "" if it cannot be read.
func Text(path string) string {
	raw, _ := os.ReadFile(path)
	return strings.TrimSpace(string(raw))
}

// InHostNetwork reports whether this process shares the network namespace of the first process.
func InHostNetwork() bool {
	own, _ := os.Readlink("/proc/self/ns/net")
	first, err := os.Readlink("/proc/1/ns/net")
	return err != nil || first == own
}

// HasSystemd reports whether systemd runs, and would start services in this network namespace.
func HasSystemd() bool { return Exists(systemdRuns) && InHostNetwork() }
