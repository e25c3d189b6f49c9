package debian

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"clade/cluster/daemon"
	"clade/integration/guest"
	"clade/integration/wait"
)

var (
	long  = flag.Bool("debian.long", false, "install the packages on bare Debian machines: some minutes, and more the first time")
	ready = flag.String("debian.debs", "", "directory with packages that were built already")
)

// wanted skips a test unless it was asked for and can run, and returns the top of the checkout.
func wanted(t *testing.T) string {
	t.Helper()
	if !*long {
		t.Skip("needs -debian.long: see .ci/slow-tests")
	}
	if os.Geteuid() != 0 {
		t.Fatal("needs root, for namespaces and mounts")
	}
	if _, err := exec.LookPath("debootstrap"); err != nil {
		t.Fatal("needs the Debian package debootstrap")
	}
	top, err := filepath.Abs("../..")
	must(t, err)
	return top
}

// build builds the deb of this checkout, with another version if one is given.
func build(t *testing.T, top, version string) (deb string) {
	t.Helper()
	deb = filepath.Join(*ready, "clade_"+cmp.Or(version, daemon.Version)+"-1_amd64.deb")
	if _, err := os.Stat(deb); err == nil && *ready != "" {
		return deb
	}
	out := t.TempDir()
	cmd := exec.CommandContext(t.Context(), filepath.Join(top, "cmd/clade/package/build.sh"), out, "amd64")
	cmd.Env = os.Environ()
	if version != "" {
		path := filepath.Join(top, "cluster/daemon/release.go")
		source, err := os.ReadFile(path)
		must(t, err)
		other, overlay := filepath.Join(out, "release.go"), filepath.Join(out, "overlay.json")
		must(t, os.WriteFile(other, regexp.MustCompile(`const Version = ".*"`).ReplaceAll(source, []byte(`const Version = "`+version+`"`)), 0o600))
		text, err := json.Marshal(map[string]map[string]string{"Replace": {path: other}})
		must(t, err)
		must(t, os.WriteFile(overlay, text, 0o600))
		cmd.Env = append(cmd.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
	}
	if said, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build.sh: %v\n%s", err, said)
	}
	found, err := filepath.Glob(filepath.Join(out, "clade_*.deb"))
	if err != nil || len(found) != 1 {
		t.Fatalf("%v, %v", found, err)
	}
	return found[0]
}

// typed is a command line in a document, as n1# clade init.
type typed struct{ at, line string }

var promptLine = regexp.MustCompile(`(?m)^    (all|n[0-9]|host)# +(.*?)(?:  +#.*)?$`)

// readme returns what README.md has a newcomer type.
func readme(t *testing.T, top string) (lines []typed) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(top, "README.md"))
	must(t, err)
	for _, m := range promptLine.FindAllStringSubmatch(string(text), -1) {
		if m[1] != "all" {
			lines = append(lines, typed{m[1], m[2]})
			continue
		}
		for _, n := range []string{"n1", "n2", "n3", "host"} {
			lines = append(lines, typed{n, m[2]})
		}
	}
	return lines
}

// TestReadme types README.md's commands on three machines and a host, until a volume is mounted.
func TestReadme(t *testing.T) {
	top := wanted(t)
	lines := readme(t, top)
	if len(lines) > 10 {
		t.Errorf("%d commands from nothing to a mounted volume: %q", len(lines), lines)
	}
	deb := build(t, top, "")
	s := newSite(t)
	machines := map[string]*machine{}
	for i, release := range []string{"bookworm", "trixie", "bookworm"} {
		name := []string{"n1", "n2", "n3"}[i]
		m := s.boot(name, release, 11+i)
		m.put(deb, "/root/clade_"+daemon.Version+"-1_amd64.deb")
		machines[name] = m
	}
	join, address := "", "e7.1"
	for _, l := range lines {
		m := machines[l.at]
		if m == nil {
			if !strings.HasPrefix(l.line, "apt install") { // the guest has no apt
				s.mount(deb, strings.ReplaceAll(l.line, "e7.1", address), machines["n1"])
			}
			continue
		}
		if l.line == "clade host add ..." { // mount has done that
			continue
		}
		line := strings.Replace(l.line, "clade join ...", join, 1)
		screen, err := m.types("cd; " + line)
		if err != nil {
			t.Fatalf("%s# %s: %v", l.at, line, err)
		}
		if strings.Contains(line, "volume create") && !strings.Contains(screen, "layout 2+1") {
			t.Error("the volume is not spread over all machines")
		}
		if found := regexp.MustCompile(`volume (e\d+\.1) `).FindStringSubmatch(screen); found != nil {
			address = found[1]
		}
		if found := regexp.MustCompile(`clade join \S+`).FindString(screen); found != "" {
			join = found
		}
	}
	wait.Until(t, "clade status says HEALTHY", func() bool {
		screen, err := machines["n3"].types("clade status")
		return err == nil && strings.Contains(screen, "HEALTHY")
	})
	t.Logf("%d commands", len(lines))
}

// mount runs a line on a host with the package's program and Linux' own driver, and checks that a
// file system is mounted then. A guest has its modules in a directory of its own.
// The line fails the first time, and prints a command for the node.
func (s *site) mount(deb, line string, node *machine) {
	t := s.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cache, err := os.UserCacheDir()
	must(t, err)
	img, err := guest.BuildImage(ctx, filepath.Join(cache, "clade-guest"), guest.Features{})
	must(t, err)
	unpacked := t.TempDir()
	must(t, exec.CommandContext(ctx, "dpkg-deb", "-x", deb, unpacked).Run())
	host, err := guest.Boot(ctx, guest.Spec{Image: img, Dir: s.dir, Name: "host", Space: s.space,
		Drive: filepath.Join(unpacked, "usr/bin/clade"), Nics: []guest.Nic{{Bridge: "san", MTU: sanMTU}}})
	must(t, err)
	t.Cleanup(func() { must(t, host.Close()) })
	out, err := host.Run(ctx, `hostname host; ip link set eth0 mtu 9000 up; rmmod aoe
rm -f /bin/modprobe /sbin/modprobe
printf '#!/bin/sh\nmodule=$1; shift; insmod /modules/$module.ko "$@"\n' > /bin/modprobe
cp /dev/vda /bin/clade; chmod +x /bin/clade /bin/modprobe
if (`+line+`) 2>&1; then exit 1; fi`)
	must(t, err)
	attach := regexp.MustCompile(`clade host add .*`).FindString(out)
	if attach == "" {
		t.Fatalf("the host prints no command for the node:\n%s", out)
	}
	node.run(strings.TrimSpace(attach))
	out, err = host.Run(ctx, `set -x
`+line+`
grep -x 86400 /sys/module/aoe/parameters/aoe_deadsecs && grep etherd /proc/mounts`)
	t.Logf("\nhost# %s\n%s", line, out)
	must(t, err)
	if !strings.Contains(out, " ext4 rw") {
		t.Error("no volume is mounted")
	}
}
