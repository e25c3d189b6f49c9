package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"clade/integration/need"
)

// TestScheduledBackups runs the command of clade-backup@.service against a node.
func TestScheduledBackups(t *testing.T) {
	t.Parallel()
	bin, s, backups := need.Clade(t), sites{newScript(t)}, t.TempDir()
	s.expect("n1", "init --cluster lab --shelf 7 --node n1 --advertise n1.example:7770 --sectors 2 "+
		"--disk $WORK/a --disk-size 256MiB")
	s.start("n1")
	s.wait("n1", "HEALTHY")
	s.expect("n1", "volume create my-db --size 8MiB --thin")
	env := append(os.Environ(), "PATH="+filepath.Dir(bin)+":"+os.Getenv("PATH"), "CLADE_DIR="+s.work+"/n1",
		"BACKUP_DIR="+backups, "BACKUP_INCREMENTS=1", "BACKUP_CHAINS=2")
	shell := func(script string, more ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
		cmd.Env = append(env[:len(env):len(env)], more...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	start := regexp.MustCompile(`ExecStart=(.*)`).FindStringSubmatch(readText(t, "package/clade-backup@.service"))[1]
	start = strings.NewReplacer("/usr/share/clade", "package", "%i", "my-db").Replace(start)
	snapshots := func(volume string) []string {
		return regexp.MustCompile(`backup-\d+-\w+`).FindAllString(s.expect("n1", "snapshot list "+volume), -1)
	}
	// backUp checks the counters of the chains and their files, and that only the base remains.
	backUp := func(want string, succeeds bool, more ...string) {
		t.Helper()
		out, err := shell(start, more...)
		files, _ := filepath.Glob(backups + "/my-db/*/*.clade")
		have := regexp.MustCompile(`\S*backup-0*(\d+)-\w+/backup-0*(\d+)-\S*`).ReplaceAllString(
			strings.Join(files, " "), "$1/$2")
		if (err == nil) != succeeds || have != want || len(snapshots("my-db")) != 1 {
			t.Fatalf("%v: %s\nfiles %q, want %q; snapshots %q", err, out, have, want, snapshots("my-db"))
		}
	}
	backUp("1/1", true)
	backUp("1/1 1/2", true)
	backUp("1/1 1/2 3/3", true)
	s.expect("n1", "snapshot delete --yes my-db@"+snapshots("my-db")[0])
	backUp("3/3 4/4", true)

	failing := t.TempDir()
	wrapper := "#!/bin/sh\n[ $2 != send ] || { echo half; exit 1; }\nexec " + bin + ` "$@"`
	if err := os.WriteFile(failing+"/clade.txt", []byte(wrapper), 0o600); err != nil {
		t.Fatal(err)
	}
	// Another process makes the program: a file that this one has just written may be busy.
	if out, err := shell("cd " + failing + " && install clade.txt clade"); err != nil {
		t.Fatal(err, out)
	}
	backUp("3/3 4/4", false, "PATH="+failing+":"+os.Getenv("PATH"), "BACKUP_CHAINS=1")
	backUp("3/3 4/4", false, "BACKUP_CHAINS=0")
	backUp("3/3 4/4", false, "BACKUP_DIR="+backups+"/unmounted")
	backUp("3/3 4/4 4/5", true)

	if out, err := shell("cat $BACKUP_DIR/my-db/backup-000004-*/*.clade | clade snapshot receive e7.5"); err != nil {
		t.Fatal(err, out)
	}
	if restored := snapshots("e7.5"); len(restored) != 2 || restored[1] != snapshots("my-db")[0] {
		t.Errorf("the restored volume has the snapshots %q", restored)
	}
}

func TestBackupUnits(t *testing.T) {
	t.Parallel()
	analyze, dir := need.Program(t, "systemd-analyze", "systemd"), t.TempDir()
	for _, name := range []string{"clade-backup@.service", "clade-backup@.timer"} {
		unit := strings.Replace(readText(t, "package/"+name), "/usr/share/clade/clade-backup", "/bin/true", 1)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(unit), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	verify := exec.Command(analyze, "verify", "--man=no", dir+"/clade-backup@db.timer", dir+"/clade-backup@db.service")
	if out, err := verify.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v\n%s", err, out)
	}
}
