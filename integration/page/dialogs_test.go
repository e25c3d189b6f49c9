package page

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/integration/lab"
	"clade/integration/need"
)

// testUntouchedDialogs opens every dialog on objects with unusual settings.
func testUntouchedDialogs(t *testing.T, b *browser) {
	c, _ := openConsole(t, b, lab.Spec{Name: "odd", Disks: 2, Slots: -1})
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/password", []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.clade(t, "node set n1 --rack a", "node set n2 --rack b", "node set n3 --rack c")
	c.clade(t, "disk set 1 --class tape", "disk set 3 --class tape", "disk set 5 --class tape",
		"host add web --mac 02:00:00:00:00:01", "volume trash 90m",
		"volume create db --size 8MiB --thin --layout 1+1 --class tape --domain machine --attach web",
		"volume limit db --iops 77 --mbps 0.5", "volume label db Env=a=b tier=gold",
		"snapshot schedule db --weekly 3 --monthly 4 --when-full delete --timezone Asia/Kolkata",
		"snapshot create db monday", "snapshot schedule --label tier=gold --monthly 2 --timezone Asia/Kathmandu",
		"volume create log --size 8MiB --thin", "group create vm log",
		"group schedule vm --hourly 5 --timezone America/St_Johns",
		"alert set --mail-to a@example.org,b@example.org --smtp-tls tls --smtp-user ops --mail-from c@example.org "+
			"--smtp-password-file "+dir+"/password --smtp "+need.Port(t, "127.0.0.1"),
		"backup repository add nas "+dir+"/nas --key-file "+dir+"/key",
		"backup repository set nas --mbps 2.5 --verify-percent 0.25",
		"backup schedule db --monthly 2 --start 04:15 --timezone Pacific/Chatham",
		"backup schedule --group vm --daily 3")
	c.useToken(t)
	var submitted []string
	for _, page := range [][2]string{{"volumes", "#snapshot-rules tbody"}, {"volumes/db", "#snapshots tbody"},
		{"groups/vm", "#snapshots"}, {"nodes", "#racks"}, {"disks", "#disks"}, {"hosts", "#hosts"},
		{"alerts", "#open-alerts"}, {"backups", "#backup-schedules"}, {"replication", "#peers"}, {"tokens", "tbody"}} {
		c.visit(t, page[0])
		c.holds(t, fmt.Sprintf("document.querySelector(%q)", page[1]))
		submitted = append(submitted, c.submitUntouched(t)...)
	}
	for _, label := range []string{"Set period", "Limit", "Class", "Failure domain", "Rename", "Labels", "Schedule",
		"Rack", "Set mail", "Edit"} {
		if !slices.Contains(submitted, label) {
			t.Errorf("%s was not submitted, only %q", label, submitted)
		}
	}
}

// acts lists the buttons whose dialogs are not forms with present values, but do something.
var acts = []string{"Grow", "Strict", "Scrub", "Protect", "Hand off", "Take snapshot", "Export", "Attach", "Detach",
	"Defragment", "Drain", "Evacuate", "Remove", "Add node", "Invite", "Mute", "Test", "Back up now", "Add a schedule",
	"Sync now", "Promote"}

// submitUntouched opens one dialog of each kind on the page. If it can be submitted as it is, that
// must change nothing, and neither must its command line. It returns the labels of those dialogs.
func (c *console) submitUntouched(t *testing.T) (submitted []string) {
	t.Helper()
	var buttons [][2]string
	if err := c.eval(`[...new Map([...document.querySelectorAll(".page > :not(#problems) button[data-action]")]
		.map((e) => ["#" + e.closest("section").id, e.dataset.action]).map((x) => [String(x), x])).values()]
		.filter(([, label]) => !label.startsWith("Select"))`, &buttons); err != nil {
		t.Fatal(err)
	}
	before := c.settings(t)
	for _, button := range buttons {
		c.begin(t, button[0], button[1])
		var dialog struct {
			Complete bool
			Command  string
		}
		const read = `({Command: document.querySelector("#dialog .cli code").textContent,
			Complete: document.querySelector("#dialog form").checkValidity()})`
		if err := c.eval(read, &dialog); err != nil {
			t.Fatal(button, err)
		}
		destroys := slices.ContainsFunc([]string{"Delete", "Roll back", "Retire", "Revoke", "Demote", "Stop"},
			func(label string) bool { return label == button[1] })
		if !dialog.Complete || destroys || slices.Contains(acts, button[1]) {
			c.click(t, "#dialog .buttons .plain")
			continue
		}
		t.Log(button, dialog.Command)
		if c.holds(t, `document.querySelector("#dialog-go")`); c.text(t, "#dialog-go") == "Dry run" {
			c.submit(t)
		}
		c.finish(t)
		c.unchanged(t, before, button[1])
		c.begin(t, button[0], button[1])
		c.runSuggestion(t)
		c.unchanged(t, before, dialog.Command)
		submitted = append(submitted, button[1])
	}
	c.unchanged(t, before, "opening the dialogs")
	return submitted
}

func (c *console) text(t *testing.T, selector string) (text string) {
	t.Helper()
	if err := c.eval(fmt.Sprintf("document.querySelector(%q).textContent", selector), &text); err != nil {
		t.Fatal(err)
	}
	return text
}

func (c *console) unchanged(t *testing.T, before, what string) {
	t.Helper()
	if after := c.settings(t); after != before {
		t.Fatalf("%s has changed\n%s\nto\n%s", what, before, after)
	}
}

// settings returns all that dialogs can set.
func (c *console) settings(t *testing.T) string {
	t.Helper()
	s := c.until(t, "the owners report", func(s *report.LocalStatus) bool {
		return !slices.ContainsFunc(s.Volumes,
			func(v report.VolumeStatus) bool { return v.Space != nil && !v.Space.Known })
	})
	get := func(route string) []byte {
		resp, err := http.Get(s.Page + "/v1/" + route)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return body
	}
	var alerts api.Alerts
	json.Unmarshal(get("alerts"), &alerts)
	var schedules []api.BackupSchedule // the one that was set last is listed last
	json.Unmarshal(get("backup-schedules"), &schedules)
	slices.SortFunc(schedules, func(a, b api.BackupSchedule) int { return strings.Compare(a.Volume, b.Volume) })
	all := []any{alerts.Mail, s.TrashSeconds, s.Hosts, schedules, string(get("backup-repositories")),
		string(get("snapshot-schedules"))}
	for _, v := range s.Volumes {
		all = append(all, v.Name, v.SizeBytes, v.Layout, v.NextLayout, v.Domain, v.Class, v.Limit, v.Labels, v.Strict,
			v.Protected, v.Attached, string(get("volumes/"+v.Address+"/schedule")))
		if r := v.Replication; r != nil {
			all = append(all, r.IntervalSeconds, r.AlertSeconds, r.Retention)
		}
	}
	for _, g := range s.Groups {
		all = append(all, g.Volumes, g.Schedule)
	}
	for _, n := range s.Nodes {
		all = append(all, n.Rack)
	}
	for _, d := range s.Disks {
		all = append(all, d.Class)
	}
	for _, p := range s.Peers {
		all = append(all, p.MBps, p.CapacityBytes, p.Slots)
	}
	text, _ := json.Marshal(all)
	return string(text)
}

// testConfirmations: a dialog does only what its dry run has shown, and a selection holds only
// what is visible.
func testConfirmations(t *testing.T, b *browser) {
	c, _ := openConsole(t, b, lab.Spec{Name: "prod", Nodes: 1, Layout: "1+0", Slots: -1})
	c.clade(t, "volume trash 7d")
	for _, name := range []string{"a", "b", "c", "d"} {
		c.clade(t, "volume create "+name+" --size 1MiB")
	}
	c.useToken(t)
	live := func(want string) {
		t.Helper()
		c.until(t, "the volumes are "+want, func(s *report.LocalStatus) bool {
			volumes, _ := report.SplitTrash(s.Volumes)
			names := ""
			for _, v := range volumes {
				names += v.Name
			}
			return names == want
		})
	}
	fails := func(confirmation, why string) {
		t.Helper()
		c.fill(t, "#dialog [name=confirm]", confirmation)
		c.submit(t)
		c.holds(t, fmt.Sprintf(`document.querySelector("#dialog-error").textContent.includes(%q)`, why))
	}

	c.visit(t, "volumes/a")
	c.begin(t, "#hosts", "Attach")
	c.holds(t, `document.querySelector("#dialog-go").disabled`) // there is no host
	c.click(t, "#dialog .buttons .plain")
	c.begin(t, "#volume", "Delete")
	c.shows(t, "#dialog-text", "You can undelete it while it is in the trash.")
	c.clade(t, "volume trash off")
	fails("a", "permanently deleted")
	live("abcd")
	c.submit(t) // the new dry run
	c.shows(t, "#dialog-text", "This cannot be undone.")
	c.confirm(t, "permanently deleted", "a")
	live("bcd")

	c.clade(t, "volume trash 7d")
	c.shows(t, "#volumes a.name", "b", "c", "d")
	c.click(t, `[data-action="Select all"]`)
	c.begin(t, "#volumes", "Delete 3 volumes")
	c.holds(t, `document.querySelector("#dialog [name=confirm]")`)
	c.clade(t, "volume protect c")
	fails("delete 3", "1 of 3 are done")
	c.counts(t, "#dialog [name=force]", 0)
	c.shows(t, "#volumes .tag", "protected")
	c.clade(t, "volume protect c off")
	c.finish(t)
	live("")
	c.clade(t, "volume undelete b", "volume undelete c")
	c.shows(t, "#volumes a.name", "b", "c")
	c.counts(t, "[aria-checked=true]", 0)

	c.visit(t, "volumes/b")
	c.begin(t, "#volume", "Labels", "labels", "Env=Production\nowner=ops")
	c.finish(t)
	c.shows(t, "#labels", "Labels: Env=Production, owner=ops")
	c.begin(t, "#volume", "Labels", "labels", "Env=Production")
	c.clade(t, "volume label b tier=gold") // the dialog has not shown this one
	c.finish(t)
	c.visit(t, "volumes")
	c.fill(t, "#volumes [type=search]", "prod")
	c.shows(t, "#volumes .tag", "Env=Production", "tier=gold")
	c.shows(t, "#volumes a.name", "b")

	c.visit(t, "volumes/b")
	c.begin(t, "#snapshots", "Schedule", "daily", "2", "timezone", "europe/BERLIN")
	c.finish(t)
	c.shows(t, "#snapshots h2 .quiet", "the schedule keeps 2 daily (Europe/Berlin)")
	c.visit(t, "volumes")
	c.begin(t, "#snapshot-rules", "Add a schedule", "label", "tier=gold", "weekly", "4")
	c.submit(t)
	c.holds(t, `document.querySelector("#dialog-plan").textContent.includes("covers b")`)
	c.finish(t)
	c.visit(t, "volumes/b")
	c.holds(t, `document.querySelector("#snapshots h2").textContent.includes("many volumes keep 4 weekly")`)
	c.holds(t, `document.querySelector("#snapshots tbody tr")`)
	c.begin(t, "#volume", "Labels", "labels", "Env=Production")
	c.submit(t)
	c.holds(t, `document.querySelector("#dialog-loss").textContent.includes("lowers the retention of b")`)
	c.finish(t)
	c.shows(t, "#labels", "Labels: Env=Production")
	c.visit(t, "volumes")
	c.begin(t, "#snapshot-rules", "Remove")
	c.finish(t)
	c.counts(t, "#snapshot-rules tbody tr", 0)
	c.visit(t, "alerts")
	c.begin(t, "#alert-targets", "Set mail", "to", "a@example.org", "server", "127.0.0.1:1", "user", "ops")
	c.submit(t)
	c.visibleTexts(t, "#dialog-error", func(texts []string) bool {
		return len(texts) == 1 && strings.Contains(texts[0], "“User” and “Password”")
	})
	c.click(t, "#dialog .buttons .plain")
	c.begin(t, "#open-alerts", "Mute", "duration", "1h")
	c.finish(t)
	c.begin(t, "#open-alerts", "Unmute")
	c.runSuggestion(t)
	c.counts(t, `[data-action="Mute"]`, 1)
}

// testSelection: Select all takes neither rows of another page, nor rows that match unseen text.
func testSelection(t *testing.T, b *browser) {
	b.openAsAdmin(t, serveRecorded(t, func(s *report.LocalStatus) {
		manyVolumes(s, 300)
		s.Volumes[7].Attached = []string{"vm29x"}
	}, working))
	b.visit(t, "volumes")
	const deletion = `#volumes [data-action^="Delete"]`
	b.click(t, `[data-action="Select all"]`)
	b.shows(t, deletion, "Delete 256 volumes")
	b.fill(t, "[type=search]", "vm29")
	b.shows(t, deletion, "Delete 1 volume")
	b.counts(t, "#volumes tbody tr", 11)
	b.fill(t, "[type=search]", "")
	b.counts(t, "[aria-checked=true]", 1)
}
