package need_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"clade/integration/need"
)

// TestPrerequisites runs itself in a child process that lacks one prerequisite at a time. The child
// must skip and name the prerequisite, or fail with CI=true.
func TestPrerequisites(t *testing.T) {
	if os.Getenv("NEED_TEST_CHILD") != "" {
		need.Namespaces(t)
		need.Consent(t, "downloads")
		return
	}
	need.Namespaces(t)
	setpriv, unshare := need.Program(t, "setpriv", "util-linux"), need.Program(t, "unshare", "util-linux")
	for _, c := range []struct {
		wrapper    []string
		want, inCI string
	}{
		{[]string{setpriv, "--bounding-set", "-net_admin"}, "needs root with CAP_NET_ADMIN", "CI lacks root"},
		{[]string{unshare, "--map-root-user"}, "outside of its user namespace", "CI lacks root"},
		{[]string{"env", "PATH=" + t.TempDir()}, "needs ip, of the package iproute2", "CI lacks ip"},
		{[]string{"env"}, "downloads: make test ALL=1", "--- PASS"},
		{[]string{"env", "CLADE_TEST_ALL=1"}, "--- PASS", "--- PASS"},
	} {
		if out, err := exec.Command(c.wrapper[0], append(c.wrapper[1:], "/bin/true")...).CombinedOutput(); err != nil {
			need.Missing(t, strings.Join(c.wrapper, " ")+": "+string(out))
		}
		for ci, want := range map[string]string{"": c.want, "true": c.inCI} {
			args := append(c.wrapper[1:], os.Args[0], "-test.run=^TestPrerequisites$", "-test.v")
			child := exec.Command(c.wrapper[0], args...)
			child.Env = append(os.Environ(), "NEED_TEST_CHILD=1", "CLADE_TEST_ALL=", "CI="+ci)
			out, err := child.CombinedOutput()
			if !strings.Contains(string(out), want) || (err != nil) != strings.HasPrefix(want, "CI lacks") {
				t.Errorf("%v with CI=%s: %v, want %q in\n%s", c.wrapper, ci, err, want, out)
			}
		}
	}
}
