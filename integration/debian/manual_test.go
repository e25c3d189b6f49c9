package debian

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"clade/cluster/daemon"
	"clade/integration/manual"
	"clade/integration/upgrade"
)

// manualsDeb is the file that the manual's commands install.
const manualsDeb = "/root/clade_" + daemon.Version + "-1_amd64.deb"

// previousDeb builds the package of the newest release.
func previousDeb(t *testing.T) string {
	t.Helper()
	source, err := upgrade.NewestSource()
	must(t, err)
	return releasedDeb(t, source)
}

// releasedDeb builds a package in the source directory of a release, unless it has one.
func releasedDeb(t *testing.T, source string) string {
	t.Helper()
	out := filepath.Join(source, "bin/packages")
	debs := func() []string { found, _ := filepath.Glob(out + "/clade_*.deb"); return found }
	if len(debs()) == 0 {
		if said, err := exec.Command("make", "-C", source, "packages").CombinedOutput(); err != nil {
			t.Fatalf("make packages: %v\n%s", err, said)
		}
	}
	return debs()[0]
}

// follow runs commands of the manual at a terminal, and returns what they have printed.
func (m *machine) follow(script string) string {
	m.t.Helper()
	screen, err := m.types("cd; " + strings.ReplaceAll(script, "\n", " && "))
	must(m.t, err)
	return screen
}

var printedToken = regexp.MustCompile(`clade join (\S+/\S+)`)

// installByManual creates a cluster of three machines, with the volume db.
func (s *site) installByManual(deb string) (nodes []*machine) {
	token := "TOKEN"
	for i, command := range []string{"clade init", "clade join", "clade join"} {
		m := s.boot(fmt.Sprint("n", i+1), "bookworm", 11+i)
		m.put(deb, manualsDeb)
		page := manual.Page(s.t, "docs/start/install.md").With("10.0.0.1", "192.168.7.11",
			"10.0.0.2", fmt.Sprint("192.168.7.", 11+i), "n2", m.name, "/dev/sdb", "/dev/loop[0-9]*",
			"--cluster prod", "--cluster prod --shelf 7")
		m.follow(page.Script("apt install"))
		script := page.Section("Create a cluster").Script(command) // the manual has these for scripts
		if printed := printedToken.FindStringSubmatch(m.run(strings.Replace(script, "TOKEN", token, 1))); i == 0 {
			token = printed[1]
		}
		m.run(untilHealthy)
		nodes = append(nodes, m)
	}
	nodes[0].run("clade volume create db --size 64MiB --layout 2+1; " + untilHealthy)
	return nodes
}

// TestTheManualFromInstallToUninstall also enables remote access in between.
func TestTheManualFromInstallToUninstall(t *testing.T) {
	top := wanted(t)
	nodes := newSite(t).installByManual(build(t, top, ""))

	remote := manual.Page(t, "docs/operate/remote-access.md").With("10.0.0.1", "192.168.7.11")
	for range 2 { // the second time, the file has the key
		nodes[0].follow(remote.Script("config.toml"))
		nodes[0].run(untilHealthy)
	}
	nodes[0].follow(remote.Script("token create"))
	nodes[1].put("/proc/"+nodes[0].pid+"/root/root/token", "/root/token")
	nodes[1].put("/proc/"+nodes[0].pid+"/root/var/lib/clade/https.crt", "/root/https.crt")
	nodes[1].follow(remote.Script("export CLADE_API"))
	if out := nodes[1].follow(remote.Script("curl")); !strings.Contains(out, `"health":"healthy"`) {
		t.Error("curl has not received the status")
	}
	nodes[0].follow(remote.Script("token revoke"))
	if _, err := nodes[1].types("sleep 1; " + remote.Script("export CLADE_API")); err == nil {
		t.Error("the revoked token still works")
	}

	uninstall := manual.Page(t, "docs/start/install.md").Section("Uninstall")
	nodes[0].follow(uninstall.Script("volume delete"))
	for step := range uninstall.Steps() {
		for i, m := range nodes {
			own := uninstall.With("remove 1", fmt.Sprint("remove ", i+1), "/dev/sdb", "/dev/loop[0-9]*")
			m.follow(own.Steps()[step].Script())
		}
	}
	for _, m := range nodes {
		m.run(`test ! -e /usr/bin/clade; test ! -e /var/lib/clade; cmp -n 4096 /dev/zero /dev/loop[0-9]*
			if systemctl is-active clade clade-backup-agent; then exit 1; fi`)
	}
}

// TestTheManualsUpgrade starts from the package of the newest release.
func TestTheManualsUpgrade(t *testing.T) {
	deb := build(t, wanted(t), "")
	s := newSite(t)
	nodes := s.installByManual(previousDeb(t))
	s.sh(`cd $0; dpkg-deb -x $1 host; head -c 1M /dev/urandom >data`, s.dir, deb)
	const initiator = "cd $0; ip netns exec $1 host/usr/bin/clade initiator "
	s.sh(initiator+"write -i san e7.1 --offset 0 <data", s.dir, s.space)

	page := manual.Page(t, "docs/operate/upgrade.md")
	for _, m := range nodes {
		m.put(deb, manualsDeb)
		m.follow(page.Script("apt install"))
		m.follow(page.With("n1", m.name).Script("--may-stop"))
		m.run(untilHealthy)
	}
	nodes[0].follow(page.Script("upgrade finish"))
	if out := nodes[0].follow(page.Script("upgrade status")); !strings.Contains(out, "o upgrade is under way") {
		t.Error("the upgrade has not finished")
	}
	s.sh(initiator+"read -i san e7.1 --offset 0 --length 1MiB | cmp - data", s.dir, s.space)
}
