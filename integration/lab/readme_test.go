package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"clade/integration/manual"
	"clade/integration/need"
)

// TestReadmeWithoutTheDriver runs the README's command for the host without the module aoe,
// until a file system is mounted. Without the admin API, it needs the command that it prints.
// integration/debian runs the README's other commands.
func TestReadmeWithoutTheDriver(t *testing.T) {
	t.Parallel()
	need.Program(t, "nbdfuse", "libnbd-bin")
	need.Program(t, "mkfs.ext4", "e2fsprogs")
	need.Namespaces(t)
	if _, err := os.Stat("/dev/fuse"); err != nil {
		need.Missing(t, "/dev/fuse")
	}
	_, after, _ := strings.Cut(manual.Page(t, "README.md").String(), "    host# ")
	line, _, _ := strings.Cut(after, "\n")
	if !strings.Contains(line, "host connect e7.1") {
		t.Fatalf("README.md has another command for the host now: %q", line)
	}
	l := newLab(t, Spec{Nodes: 3})
	_, err := l.Run(t.Context(), 0, append([]string{"volume", "detach", "e7.1", "--everybody"}, l.via("n1")...))
	must(t, err)
	dir := t.TempDir()
	// The transport is chosen, so that this machine's kernel loads no module.
	typed := strings.NewReplacer("/mnt", dir, "e7.1", "e7.1 --transport nbdfuse --timeout 3s").Replace(line)
	// The command has its own mount namespace. An empty /run hides systemd and other devices.
	script := `set -e
mount -t tmpfs tmpfs /run
trap 'umount ` + dir + ` || true; clade host disconnect e7.1' EXIT
if refusal=$( (` + typed + `) 2>&1); then exit 1; fi
CLADE_DIR=` + l.nodeDir("n1") + ` sh -c "$(grep '^ *clade host add' <<< "$refusal")"
` + typed + `
echo kept > ` + dir + `/file
umount ` + dir + `
mount $dev ` + dir + `
cat ` + dir + `/file`
	cmd := exec.CommandContext(within(t, ample), "ip", "netns", "exec", l.InitiatorNamespace(), "bash", "-c", script)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(l.Spec.Binary)+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "\nkept\n") {
		t.Errorf("%v\n%s\n%s", err, script, out)
	}
}
