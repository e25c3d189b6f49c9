//go:build linux

package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// answering runs a command whose standard input is a terminal, on which an answer has been typed.
func (s sites) answering(answer, command string) (string, error) {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	s.check(err)
	defer keyboard.Close()
	s.check(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	s.check(err)
	terminal, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	s.check(err)
	defer terminal.Close()
	fmt.Fprintln(keyboard, answer)
	var out strings.Builder
	root := newRootCommand()
	root.SetArgs(append(strings.Fields(command), "--dir", s.work+"/n1"))
	root.SetIn(terminal)
	root.SetOut(&out)
	root.SetErr(&out)
	err = root.ExecuteContext(s.t.Context())
	return out.String(), err
}

func TestChangesThatCannotBeUndoneNeedConfirmation(t *testing.T) {
	_, s, _, _ := newBackupNode(t)
	running("n1", "volume create os --size 4MiB --thin", "volume create data --size 4MiB --thin",
		"group create vm data", "snapshot schedule os --daily 30", "group schedule vm --daily 30",
		"backup schedule db --daily 30")(s)
	s.await("n1", "snapshot list os", "auto-")
	s.await("n1", "group snapshots vm", "auto-")
	s.await("n1", "backup schedule", "1 kept")
	for _, request := range []string{`PUT /v1/volumes/os/schedule {"daily":1}`,
		`PUT /v1/groups/vm/schedule {"daily":1}`,
		`POST /v1/backup-schedules {"repository":"nas","volume":"db","keep":{"daily":1}}`} {
		if verdict, out := s.tryRequest("n1", request, false); verdict == "" || !strings.Contains(out, `"loss":`) {
			t.Errorf("%s is not refused for its loss: %s", request, out)
		}
	}
	for _, c := range []struct{ harmless, slip, loss, show, before string }{
		{"snapshot schedule os --daily 14", "snapshot schedule os --daily 1", "deletes",
			"snapshot schedule os", "14 daily"},
		{"group schedule vm --daily 14", "group schedule vm --daily 1", "deletes", "group schedule vm", "14 daily"},
		{"backup schedule db --daily 14", "backup schedule db --daily 1", "permanently", "backup schedule", "14 daily"},
		{"volume grow os --size 8MiB", "volume grow os --size 1TiB", "capacity", "volume show os", "8.0 MiB"},
	} {
		if out, err := s.answering("n", c.harmless); err != nil {
			t.Fatalf("%s: %v\n%s", c.harmless, err, out)
		}
		if out, err := s.answering("n", c.slip); err == nil || !strings.Contains(out, c.loss) {
			t.Errorf("%s: %v\n%s", c.slip, err, out)
		}
		s.expect("n1", c.slip+" --dry-run", c.loss, "nothing was changed")
		s.expect("n1", c.slip, "To confirm: clade", "--yes", "[exit 4]") // a script
		s.expect("n1", c.show, c.before)
		s.expect("n1", c.slip+" --yes", "warning: ")
	}
	s.expect("n1", "volume grow data --size +100 --yes", "no unit", "--size +100GiB", "[exit 2]")
	s.expect("n1", "volume create small --size 100", "no unit", "volume create small", "--size 100GiB", "[exit 2]")
	s.expect("n1", "volume create small --size 1048576", "1.0 MiB")
	s.expect("n1", "volume grow small --size 2M", "2.0 MiB")
	s.expect("n1", "snapshot schedule os", "keeps 1 daily")
	if out, err := s.answering("y", "volume grow os --size 2TiB"); err != nil || !strings.Contains(out, "now has") {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err := s.answering("n", "backup repository set nas --lock 3650d"); err == nil ||
		!strings.Contains(out, "[y/N]") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestSchedulesKeepTheirTimeZone(t *testing.T) {
	_, s, _, _ := newBackupNode(t)
	running("n1", "group create vm db")(s)
	for _, command := range []string{"snapshot schedule db", "group schedule vm", "backup schedule db"} {
		s.expect("n1", command+" --daily 7 --timezone Mars/Olympus", "unknown time zone", "[exit")
		s.expect("n1", command+" --daily 7 --timezone Asia/Tokyo", "Asia/Tokyo")
		s.expect("n1", command+" --weekly 4")
		s.expect("n1", command+" --json", `"timezone": "Asia/Tokyo"`)
		s.expect("n1", command+" --timezone UTC")
		if out := s.expect("n1", command+" --json"); strings.Contains(out, "timezone") {
			t.Errorf("%s keeps its zone", command)
		}
	}
}

func TestPrintedTimesCanBePasted(t *testing.T) {
	_, s, _, _ := newBackupNode(t)
	running("n1", "backup create db", "snapshot create db a")(s)
	printed := regexp.MustCompile(`\d{4}-\S+T\S+`)
	for _, command := range []string{"snapshot list db", "events --limit 1"} {
		out, err := s.answering("", command) // expect would mask the times
		s.check(err)
		all := printed.FindAllString(out, -1)
		at := all[len(all)-1]
		s.expect("n1", "events --since "+at)
		s.expect("n1", "backup restore db@"+at+" copy --dry-run")
	}
	const restoreAll = "backup restore --all --prefix new- --dry-run --since "
	for _, since := range []string{"2w", "3600", "0", "yesterday", "2020-01-01T09:00:00+09:00"} {
		s.expect("n1", restoreAll+since, "new-db")
	}
	s.expect("n1", restoreAll+"2200-01-01T09:00:00+09:00", "[exit")
	s.expect("n1", restoreAll+"-1h", "[exit 2]")
	for range 2 {
		s.expect("n1", "token create x --role read --if-not-exists --expires 2200-01-01T09:00:00+09:00")
	}
	s.expect("n1", "token list --json", `"expires_ms": 7258118400000`)
	s.expect("n1", "token create y --role read --expires yesterday", "[exit 2]")
	s.expect("n1", "backup restore db@2w copy", "no backup", "[exit")
}
