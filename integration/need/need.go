// Package need is for tests that depend on the machine: on root, a program, a file system or a
// kernel feature. Such a test is skipped where the prerequisite is missing. With CI=true it fails
// instead, so that CI cannot lose coverage unnoticed. Port gives a test a TCP port of its own.
package need

import (
	"os"
	"os/exec"
	"testing"
)

func inCI() bool { return os.Getenv("CI") == "true" }

// Missing ends a test that cannot continue without what.
func Missing(t testing.TB, what string) {
	t.Helper()
	if inCI() {
		t.Fatal("CI lacks " + what)
	}
	t.Skip("needs " + what)
}

// MissingInCI skips a test, even with CI=true. It is only for prerequisites that CI is known to
// lack and cannot install. docs/dev/testing.md lists them.
func MissingInCI(t testing.TB, what string) {
	t.Helper()
	t.Skip("needs " + what)
}

// Consent skips a test that downloads software or uses a Docker engine, unless the user has asked
// for all tests. does says which.
func Consent(t testing.TB, does string) {
	t.Helper()
	if os.Getenv("CLADE_TEST_ALL") != "1" && !inCI() {
		t.Skip(does + ": make test ALL=1")
	}
}

// Root ends a test unless the process has root's privileges. User id 0 is not enough: root in a
// container usually lacks capabilities. why says what the test needs them for.
func Root(t testing.TB, why string) {
	t.Helper()
	if os.Geteuid() != 0 {
		Missing(t, "root, "+why)
	}
	if lacks := missingPrivilege(); lacks != "" {
		Missing(t, "root with "+lacks+", "+why)
	}
}

// Namespaces ends a test that cannot build networks with `ip netns`.
func Namespaces(t testing.TB) {
	t.Helper()
	Root(t, "for network namespaces")
	Program(t, "ip", "iproute2")
}

// Program returns the path of a program, and ends the test if it is not installed. debian is the
// package that contains it.
func Program(t testing.TB, name, debian string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name+", of the package "+debian)
	}
	return path
}
