package page

import (
	"os/exec"
	"slices"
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
	c.clade(t, "backup repository add nas "+dir+"/nas --key-file "+dir+"/key", "backup schedule vol1 --monthly 1")
	c.visit(t, "volumes/e7.1")
	c.shows(t, "#backups .badge", "ok")
	c.holds(t, `document.querySelector("#snapshots").textContent.includes(" backup base")`)
	picture(t, b, "real-backup-base")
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
	c.restoreGroup(t)
	c.resize(t, 1280, "light")
	tablesFit(t, b, "backups")
	picture(t, c.browser, "real-backups")
	c.resize(t, 360, "dark")
	c.holds(t, "document.documentElement.scrollWidth <= innerWidth")
}

// clade runs commands on the cluster.
func (c *console) clade(t *testing.T, commands ...string) {
	t.Helper()
	for _, args := range commands {
		if out, err := exec.Command(program, append(strings.Fields(args), c.node)...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", args, err, out)
		}
	}
}

// restoreGroup backs up a group that has no schedule, restores it as a whole, and schedules it.
func (c *console) restoreGroup(t *testing.T) {
	c.clade(t, "volume create data --size 8MiB --thin", "volume create wal --size 8MiB --thin",
		"group create pg data wal")
	const row = `#backups tr:has(a[title="wal"])`
	c.visit(t, "groups/pg")
	c.holds(t, `document.querySelector('a[title="wal"]')`)
	c.visit(t, "backups")
	c.begin(t, row, "Back up now")
	c.finish(t)
	c.begin(t, row, "Restore group", "name", "pg2")
	picture(t, c.browser, "real-group-restore")
	c.finish(t)
	c.shows(t, "#restores .badge", "restored", "restored", "failed", "restored")
	c.until(t, "the restored group", func(s *report.LocalStatus) bool {
		return len(s.Groups) == 2 && slices.Equal(s.Groups[1].Volumes, []string{"pg2-data", "pg2-wal"})
	})
	tablesFit(t, c.browser, "backups")
	picture(t, c.browser, "real-backups-unscheduled")
	c.begin(t, row, "Schedule")
	c.submit(t)
	c.finish(t)
	c.shows(t, row+" .badge", "ok")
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
	c.clade(t, "volume delete again --yes --force")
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
