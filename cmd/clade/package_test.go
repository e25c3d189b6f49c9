package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"clade/cmd/clade/internal/cli"
	"clade/integration/need"
)

// The dashboard and the alerts may use only metrics that a node exports.
func TestMonitoringNamesMetrics(t *testing.T) {
	source := ""
	files, err := filepath.Glob("../../cluster/daemon/metrics*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no metrics: %v", err)
	}
	for _, f := range append(files, "../../cluster/daemon/disks/status.go") {
		source += readText(t, f)
	}
	for _, f := range []string{"alerts.yml", "dashboard.json"} {
		names := regexp.MustCompile(`clade_[a-z_]+`).FindAllString(readText(t, "package/monitoring/"+f), -1)
		if len(names) == 0 {
			t.Errorf("%s names no metric", f)
		}
		for _, name := range names {
			if base := regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, ""); !strings.Contains(source, `"`+base+`"`) {
				t.Errorf("%s: no node exports %s", f, name)
			}
		}
	}
}

func TestAlertRules(t *testing.T) {
	if testing.Short() {
		t.Skip("promtool takes ten seconds")
	}
	need.NoRace(t, "only runs promtool")
	t.Parallel()
	cmd := exec.Command(need.Program(t, "promtool", "prometheus"), "test", "rules", "alerts_test.yml")
	cmd.Dir = "package/monitoring"
	if _, err := os.Stat("/dev/shm"); err == nil { // it stores series for each test, and syncs them
		cmd.Env = append(os.Environ(), "TMPDIR=/dev/shm")
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// An aggregation or a match without job would mix the series of different clusters.
func TestAlertRulesKeepClustersApart(t *testing.T) {
	grouping := regexp.MustCompile(`\b(max|min|sum|count|avg) ?\(|\b(by|on) ?\([^)]*\)`)
	for line := range strings.Lines(readText(t, "package/monitoring/alerts.yml")) {
		for _, clause := range grouping.FindAllString(line, -1) {
			if strings.Contains(line, "expr:") && !strings.Contains(clause, "job") {
				t.Errorf("%q lacks job in %s", clause, line)
			}
		}
	}
}

func TestUnit(t *testing.T) {
	checkUnit(t, "clade.service")
	checkUnit(t, "clade-backup-agent.service")
	checkUnit(t, "clade-site-on.service")
}

func checkUnit(t *testing.T, name string) {
	analyze := need.Program(t, "systemd-analyze", "systemd")
	dir := t.TempDir()
	unit := strings.Replace(readText(t, "package/"+name), "/usr/bin/clade", "/bin/true", 1) // has to be there
	unit = regexp.MustCompile(`(?m)^Documentation=.*\n`).ReplaceAllString(unit, "")
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(unit), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(analyze, "verify", path).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("verify: %v\n%s", err, out)
	}
	out, err := exec.Command(analyze, "security", "--offline=yes", "--threshold=40", path).CombinedOutput() // 4.0: the worst that it calls OK
	if err != nil {
		t.Errorf("security: %v\n%s", err, out)
	}
}

// The two units must always grant the same privileges.
func TestFurtherNodesHaveTheSameUnit(t *testing.T) {
	plain := func(path string) string {
		text := strings.NewReplacer(" --dir /var/lib/clade-%i", "", "clade-%i", "clade").Replace(readText(t, path))
		return regexp.MustCompile(`(?m)^Description=.*\n`).ReplaceAllString(text, "")
	}
	if first, further := plain("package/clade.service"), plain("package/clade@.service"); first != further {
		t.Errorf("clade.service:\n%s\nclade@.service:\n%s", first, further)
	}
	if n := strings.Count(readText(t, "package/clade@.service"), "clade-%i"); n != 4 {
		t.Errorf("%d of condition, owner, command and state directory name the node's own directory", n)
	}
}

// The node may have run as root after its directory was handed to the package's user.
func TestTheUnitTakesOverRootsFiles(t *testing.T) {
	need.Root(t, "it changes the owner of files")
	const nobody = 65534
	state, elsewhere := t.TempDir(), filepath.Join(t.TempDir(), "file")
	dir := filepath.Join(state, "clade")
	if err := os.MkdirAll(filepath.Join(dir, "log"), 0o700); err != nil {
		t.Fatal(err)
	}
	inside := []string{"disks.json", "log/1"}
	for _, path := range []string{elsewhere, filepath.Join(dir, inside[0]), filepath.Join(dir, inside[1])} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Symlink(elsewhere, filepath.Join(dir, "link")), os.Chown(dir, nobody, nobody)); err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`(?m)^ExecStartPre=-\+(.*)$`).FindStringSubmatch(readText(t, "package/clade.service"))
	if m == nil {
		t.Fatal("the unit has no such line")
	}
	line := strings.Fields(strings.NewReplacer("%S", state, "clade:clade", "65534:65534").Replace(m[1]))
	if out, err := exec.Command(line[0], line[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	owner := func(path string) uint32 {
		t.Helper()
		i, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return i.Sys().(*syscall.Stat_t).Uid //nolint:forcetypeassert // on Linux
	}
	for _, name := range inside {
		if got := owner(filepath.Join(dir, name)); got != nobody {
			t.Errorf("%s is owned by user %d", name, got)
		}
	}
	if got := owner(elsewhere); got != 0 {
		t.Errorf("the symlink's target is owned by user %d", got)
	}
}

// Such files would start the previous release again.
func TestThePackageReportsFilesThatOverrideIt(t *testing.T) {
	need.Root(t, "it mounts directories of its own over the machine's")
	for _, set := range []struct{ program, unit, want string }{
		{"", "", ""},
		{"", "ExecStart=/usr/bin/clade serve --dir /srv/clade", ""},
		{"x", "ExecStart=/usr/local/bin/clade serve", "mv /usr/local/bin/clade /etc/systemd/system/clade.service /root/ && systemctl reenable clade"},
	} {
		bin, local, units := t.TempDir(), t.TempDir(), t.TempDir()
		for path, text := range map[string]string{filepath.Join(local, "clade"): set.program, filepath.Join(units, "clade.service"): set.unit} {
			if text == "" {
				continue
			}
			if err := os.WriteFile(path, []byte(text+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		for _, tool := range []string{"useradd", "groupadd", "chown", "chmod", "systemctl"} {
			if err := os.Symlink("/bin/true", filepath.Join(bin, tool)); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("unshare", "-m", "sh", "-ec",
			`mount --bind "$0" /usr/local/bin; mount --bind "$1" /etc/systemd/system; PATH="$2:/usr/bin:/bin:/usr/sbin:/sbin" sh package/postinstall.sh configure`,
			local, units, bin)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if got := string(out); !strings.Contains(got, set.want) || (set.want == "" && strings.Contains(got, "mv ")) {
			t.Errorf("with %+v it says:\n%s", set, got)
		}
	}
}

func TestGenerate(t *testing.T) {
	dir := t.TempDir()
	if code := cli.Run(newRootCommand(), []string{"generate", dir}); code != cli.OK {
		t.Fatalf("exit code %d", code)
	}
	for file, has := range map[string]string{"man/clade.1": "Exit codes", "man/clade-volume-create.1": `\-\-size`,
		"man/clade-initiator-nbd.1": "nbd e<shelf>.<slot>",
		"man/clade-host-setup.1":    "\n  /etc/modprobe.d/aoe.conf  ", "man/clade-init.1": `="HOSTNAME"`, "man/clade-join.1": "CLADE-JOIN",
		"clade.bash": "__start_clade", "_clade": "compdef",
		"clade.fish": "complete -c clade", "config.toml": "#[^\n]*\n(?s:.*)san = "} {
		if text := readText(t, filepath.Join(dir, file)); !regexp.MustCompile(has).MatchString(strings.ReplaceAll(text, "\\fP", "")) &&
			!strings.Contains(text, has) {
			t.Errorf("%s lacks %q", file, has)
		}
	}
}

// The shell would otherwise complete file names.
func TestEnumeratedFlagsCompleteTheirValues(t *testing.T) {
	for line, want := range map[string]string{
		"token create x --role":  "metrics\nread\nfence\nadmin\n:4\n",
		"volume create --domain": "rack\nmachine\nnode\ndisk\n:4\n",
	} {
		root := newRootCommand()
		var out bytes.Buffer
		root.SetOut(&out)
		root.SetErr(io.Discard)
		if cli.Run(root, append(append([]string{"__complete"}, strings.Fields(line)...), "")); out.String() != want {
			t.Errorf("%s: %q", line, out.String())
		}
	}
}

func readText(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}
