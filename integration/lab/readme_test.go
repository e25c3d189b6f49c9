package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"clade/integration/need"
)

// TestReadmeWithoutTheDriver types what README.md says for hosts whose kernel has no module aoe, until a file system is mounted.
func TestReadmeWithoutTheDriver(t *testing.T) {
	t.Parallel()
	need.Program(t, "nbdfuse", "libnbd-bin")
	need.Program(t, "mkfs.ext4", "e2fsprogs")
	if _, err := os.Stat("/dev/fuse"); err != nil {
		need.Missing(t, "/dev/fuse")
	}
	text, err := os.ReadFile("../../README.md")
	must(t, err)
	_, after, _ := strings.Cut(string(text), "**No module `aoe` on the host?**")
	lines := regexp.MustCompile(`(?m)^    .*\n`).FindAllString(after, 3)
	if len(lines) != 3 || !strings.Contains(lines[2], "mount") {
		t.Fatalf("README.md has other lines now: %q", lines)
	}
	l := newLab(t, Spec{Nodes: 3})
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "mnt"), 0o700))
	typed := strings.NewReplacer("/run/e1.1", dir+"/e1", "/mnt", dir+"/mnt", "eth1", sanNIC(0), "e1.1", "e7.1",
		"sleep 1 ", "until [ -S "+dir+"/e1.sock ]; do sleep 0.1; done ", // a busy machine may take longer
		"sleep 3 ", "until [ -e "+dir+"/e1/nbd ]; do sleep 0.1; done ").Replace(strings.Join(lines, ""))
	script := "set -e\n" + typed + `
echo kept > ` + dir + `/mnt/file
umount ` + dir + `/mnt
mount -o loop ` + dir + `/e1/nbd ` + dir + `/mnt
cat ` + dir + `/mnt/file
umount ` + dir + `/mnt ` + dir + `/e1
kill %1
wait`
	// Mounts are those of this command alone.
	need.Namespaces(t)
	cmd := exec.CommandContext(within(t, ample), "ip", "netns", "exec", l.InitiatorNamespace(), "bash", "-c", script)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(l.Spec.Binary)+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if !strings.Contains(string(out), "\nkept\n") {
		t.Errorf("%v\n%s\n%s", err, script, out)
	}
}
