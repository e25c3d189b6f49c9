package debian

import (
	"bytes"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"clade/integration/need"
)

// TestPackageKeepsData through an upgrade, a removal and a purge.
func TestPackageKeepsData(t *testing.T) {
	top := wanted(t)
	need.Program(t, "lintian", "lintian")
	first, second := build(t, top, ""), build(t, top, "0.17.1")
	for _, deb := range []string{first, second} {
		if out, err := exec.CommandContext(t.Context(), "lintian", "--allow-root", "--fail-on", "error", deb).CombinedOutput(); err != nil {
			t.Errorf("lintian: %v\n%s", err, out)
		}
	}
	s := newSite(t)
	m := s.boot("n1", "trixie", 11)
	m.put(first, "/root/first.deb")
	m.put(second, "/root/second.deb")
	m.run(`apt-get install -yq /root/first.deb
		systemd-analyze verify --man=no clade.service
		systemd-analyze security --threshold=40 clade.service | tail -1
		[ "$(stat -c %U:%a /var/lib/clade)" = clade:750 ]
		test -s /usr/share/bash-completion/completions/clade`)
	for _, line := range []string{"clade init --shelf 1", "clade volume create --size 1GiB --access open"} {
		if _, err := m.types(line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}

	// A host on the SAN writes; what it reads later has to be the same.
	data := make([]byte, 1<<20)
	_, _ = rand.Read(data) // cannot fail
	program := filepath.Join(s.dir, "clade")
	s.sh(`dpkg-deb --fsys-tarfile $0 | tar -xO ./usr/bin/clade > $1; chmod 755 $1`, first, program)
	host := func(in []byte, args ...string) []byte {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "ip", append([]string{"netns", "exec", s.space, program, "initiator"}, args...)...)
		cmd.Stdin = bytes.NewReader(in)
		var out, said bytes.Buffer
		cmd.Stdout, cmd.Stderr = &out, &said
		if err := cmd.Run(); err != nil {
			t.Fatalf("%s: %v\n%s", args, err, said.String())
		}
		return out.Bytes()
	}
	host(data, "write", "-i", "san", "e1.1", "--offset", "5MiB")
	same := func(when string) {
		t.Helper()
		if !bytes.Equal(host(nil, "read", "-i", "san", "e1.1", "--offset", "5MiB", "--length", "1MiB"), data) {
			t.Errorf("%s the volume holds something else", when)
		}
	}
	running := func(version string) {
		t.Helper()
		// A host waits five seconds for a volume's first response. On a busy machine, reading the
		// disk takes longer.
		if out := m.run(`for i in $(seq 900); do clade status --json >/tmp/status || true; grep -q '"health": "healthy"' /tmp/status && break; sleep 0.2; done
			grep '"release"' /tmp/status`); !strings.Contains(out, `"release": "`+version) {
			t.Errorf("version %s does not run: %s", version, out)
		}
	}

	running("0.17.0")
	if out := m.run("apt-get install -yq /root/second.deb"); !strings.Contains(out, "systemctl restart clade") {
		t.Errorf("the upgrade does not say how to proceed:\n%s", out)
	}
	running("0.17.0")
	m.run("systemctl restart clade")
	running("0.17.1")
	same("after the upgrade")

	// A unit that runs as root, as in the first release's manual, takes the node over again. The
	// package explains how to proceed.
	m.run(`cp /usr/bin/clade /usr/local/bin/
		printf '[Service]\nExecStart=/usr/local/bin/clade serve\n[Install]\nWantedBy=multi-user.target\n' > /etc/systemd/system/clade.service
		systemctl daemon-reload; systemctl reenable clade; systemctl restart clade`)
	running("0.17.1")
	m.run(`chown root:root /var/lib/clade/*
		apt-get install --reinstall -yq /root/second.deb | tr -d '\r' >/tmp/said
		sh -ec "$(sed -n 's/.*run this first: //p' /tmp/said)"
		systemctl restart clade
		[ "$(systemctl show -P User clade)" = clade ]`)
	running("0.17.1")
	same("after root has run the node")
	m.run(`[ "$(stat -c %U /var/lib/clade/disks.json)" = clade ]`)

	m.run(`apt-get remove -yq clade; ! pgrep clade || exit 1; test -s /var/lib/clade/node.json`)
	if out := m.run("apt-get purge -yq clade; test -s /var/lib/clade/node.json"); !strings.Contains(out, "keep their data") {
		t.Errorf("the purge does not say what stays:\n%s", out)
	}
	m.run("apt-get install -yq /root/second.deb; systemctl enable --now clade")
	running("0.17.1")
	same("after a purge")
}

// TestReleaseIsReproducible builds a release in two clones. One clone then installs Clade like any
// Go program, and the binary must run outside a checkout.
func TestReleaseIsReproducible(t *testing.T) {
	top := wanted(t)
	need.Program(t, "rpm", "rpm")
	dir := t.TempDir()
	run := func(at, script string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script}, args...)...)
		cmd.Dir = at
		cmd.Env = append(os.Environ(), "GOFLAGS=") // as people have it
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	sums := map[string]bool{}
	for _, name := range []string{"clone", "another-place/clone"} {
		at := filepath.Join(dir, name)
		run(dir, `git clone -q "file://$0" "$1"`, top, at)
		run(at, "make release")
		sums[run(at, "cat bin/release/SHA256SUMS")] = true
	}
	if len(sums) != 1 {
		t.Errorf("the same commit gives other files: %v", sums)
	}
	// Other distributions keep zsh completions elsewhere, and only Debian has lintian.
	for command, want := range map[string]string{"dpkg-deb -c clade_*_amd64.deb": "zsh/vendor-completions/_clade", "rpm -qpl clade-*.x86_64.rpm": "zsh/site-functions/_clade",
		"tar -tf clade-*-linux-amd64.tar.gz": "zsh/site-functions/_clade"} {
		list := run(filepath.Join(dir, "clone/bin/release"), command)
		if !strings.Contains(list, want) || strings.Contains(list, "lintian") != strings.HasPrefix(command, "dpkg") {
			t.Errorf("%s, want %s:\n%s", command, want, list)
		}
	}
	run(filepath.Join(dir, "clone"), `GOBIN=$0 go install ./cmd/clade`, dir)
	t.Log(run(dir, "./clade lab demo"))
}
