package page

import (
	"os/exec"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/integration/lab"
)

// testBackups takes a backup in the browser, and restores it in each way.
func testBackups(t *testing.T, b *browser) {
	dir := t.TempDir()
	c, _ := openConsole(t, b, lab.Spec{Name: "prod"})
	c.useToken(t)
	agent := exec.CommandContext(t.Context(), program, "backup", "agent", c.node)
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = agent.Wait() })
	for _, args := range [][]string{
		{"backup", "repository", "add", "nas", dir + "/nas", "--key-file", dir + "/key", c.node},
		{"backup", "schedule", "vol1", "--monthly", "1", c.node},
	} {
		if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}
	c.visit(t, "volumes/e7.1")
	c.shows(t, "#backups .badge", "ok")
	c.begin(t, "#backups", "Back up now")
	c.finish(t)
	c.until(t, "a second backup", func(s *report.LocalStatus) bool { return s.Volumes[0].Backups[0].Backups == 2 })
	c.begin(t, "#backups", "Restore", "name", "again")
	c.finish(t)
	c.shows(t, "#restores .badge", "restored")
	c.begin(t, "#backups", "Restore by name", "volume", "vol1", "name", strings.Repeat("early", 12),
		"time", "2001-01-01")
	c.finish(t)
	c.shows(t, "#restores .badge", "failed", "restored")
	c.shows(t, "#restores a.name", "again")
	c.backupSettings(t)
	c.restoreDeleted(t)
	c.resize(t, 1280, "light")
	tablesFit(t, b, "backups")
	picture(t, c.browser, "real-backups")
	c.resize(t, 360, "dark")
	c.holds(t, "document.documentElement.scrollWidth <= innerWidth")
}

func (c *console) backupSettings(t *testing.T) {
	c.shows(t, "#backups .badge", "ok", "unprotected")
	c.begin(t, "#backups", "Schedule", "start", "02:30")
	c.submit(t)
	c.finish(t)
	c.shows(t, "#backups .badge", "ok", "ok")
	c.holds(t, `document.querySelector("#backup-schedules").textContent.includes("02:30")`)
	c.begin(t, "#backup-repositories", "Edit", "verify", "10")
	c.finish(t)
	c.holds(t, `document.querySelector("#backup-repositories").textContent.includes("10%")`)
}

// restoreDeleted picks the backup of a deleted volume from the list.
func (c *console) restoreDeleted(t *testing.T) {
	out, err := exec.Command(program, "volume", "delete", "again", "--yes", "--force", c.node).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c.begin(t, "#idle-backups", "Show backups")
	c.shows(t, "#backup-list .badge", "ok")
	c.begin(t, "#backup-list", "Restore", "name", "again")
	c.finish(t)
	c.shows(t, "#restores .badge", "restored", "failed", "restored")
	c.shows(t, "#backups .badge", "ok", "ok") // its schedule has resumed
	c.begin(t, "#backup-repositories", "Show backups")
	c.shows(t, "#backup-list .badge", "ok", "ok", "ok", "ok")
	tablesFit(t, c.browser, "backups/nas")
	picture(t, c.browser, "real-backup-list")
	c.visit(t, "backups")
}
