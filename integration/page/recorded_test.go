package page

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
)

func testSearchAndSort(t *testing.T, b *browser) {
	b.open(t, serveRecorded(t, func(s *report.LocalStatus) {
		large(s)
		s.Volumes[204].IO = &report.VolumeIO{WriteIOPS: 1e6}
		for i, labels := range []membership.Labels{{"env": "test"}, {"env": "test2"}, {"myenv": "test"}} {
			s.Volumes[i].Labels = labels
		}
	}, working))
	b.visit(t, "volumes")
	const first = "#volumes tbody tr:first-child a.name"
	sortBy := func(title string) {
		t.Helper()
		b.holds(t,
			fmt.Sprintf(`([...document.querySelectorAll("th button")].find((h) => h.textContent === %q).click(), 1)`,
				title))
	}
	b.counts(t, "#volumes tbody tr", 255)
	b.counts(t, "[data-action]", 0) // without a token
	b.shows(t, "[data-key='e7.4'] td:nth-child(2)", "production/data-postgres-orders-0")
	sortBy("IOPS")
	b.shows(t, first, "vm-web204")

	for word, rows := range map[string]int{"ENV=test": 1, "env": 3, "Test2": 1} {
		b.fill(t, "[type=search]", "env=")
		b.counts(t, "#volumes tbody tr", 0)
		b.fill(t, "[type=search]", word)
		b.counts(t, "#volumes tbody tr", rows)
	}
	b.holds(t, `(document.querySelector("[type=search]").focus(), 1)`)
	b.fill(t, "[type=search]", "MAIL e7.1")
	b.holds(t, `document.activeElement.value === "MAIL e7.1"`) // drawing keeps the field
	b.counts(t, "#volumes tbody tr", 26)
	sortBy("Name")
	b.shows(t, first, "mail9") // numbers in names sort by value
	sortBy("Name")
	b.shows(t, first, "mail197")
	b.click(t, first)
	b.shows(t, "#volume .title", "mail197")
	b.visit(t, "volumes/e7.1")
	b.shows(t, "#labels", "Labels: env=test")
}

// manyVolumes replaces the volumes with copies of the first one.
func manyVolumes(s *report.LocalStatus, count int) {
	v := s.Volumes[0]
	v.Resync, s.Volumes = nil, nil
	for i := range count {
		v.ID++
		v.Name, v.Address = fmt.Sprint("vm", i), fmt.Sprintf("e%d.%d", 7+i/255, i%255)
		s.Volumes = append(s.Volumes, v)
	}
}

// testThousandsOfVolumes: the table draws one page, while searching and sorting cover all volumes.
func testThousandsOfVolumes(t *testing.T, b *browser) {
	b.open(t, serveRecorded(t, func(s *report.LocalStatus) { manyVolumes(s, 4096) }, working))
	b.visit(t, "volumes")
	const first, position = "#volumes tbody tr:first-child .name:not(.short)", ".pager .quiet"
	b.counts(t, "#volumes tbody tr", 256)
	b.shows(t, position, "1 to 256 of 4096")
	b.click(t, ".pager button:last-child")
	b.shows(t, first, "vm256")
	b.fill(t, "[type=search]", "vm3")
	b.shows(t, position, "1 to 256 of 1111")
	b.fill(t, "[type=search]", "vm4095")
	b.shows(t, first, "vm4095")
	b.counts(t, ".pager", 0)
}

// testProgress: a resync and each migration have a bar, and what is left or what they wait for.
func testProgress(t *testing.T, b *browser) {
	url := serveRecorded(t, func(s *report.LocalStatus) {
		s.Moves = []report.Move{
			{What: "disk 3 to disk 9", DoneMiB: 40, TotalMiB: 100, LeftNs: 95e9, Volumes: []string{"e7.1"}},
			{What: "node <b>n1</b> to other nodes", TotalMiB: 100, Waits: "others go first", Volumes: []string{}}}
	}, working)
	b.open(t, url)
	agree(t, b, "--api="+url, "DEGRADED", named{"volume e7.1 (vol1) is degraded", ""})
	all := []string{"resync of disk 3: 40 of 100 MiB, 1m35s left", "moving disk 3 to disk 9: 40 of 100 MiB, 1m35s left",
		"moving node <b>n1</b> to other nodes: 0 of 100 MiB; waiting: others go first"}
	b.shows(t, "#moves p", all...)
	b.shows(t, "#events li:first-child span", "n3 was down for 3.1 s")
	b.visit(t, "volumes/vol1")
	b.shows(t, "#moves p", all[:2]...)
}

func testSnapshots(t *testing.T, b *browser) {
	b.open(t, serveRecorded(t, large, working))
	b.visit(t, "volumes/e7.1")
	b.counts(t, "#snapshots tbody tr", 12)
	b.shows(t, "#snapshots tr:nth-child(2) .name", markup)
	b.shows(t, "#snapshots tr:last-child td:last-child", "e7.8")
	b.shows(t, "#snapshots tr:last-child td.number", "300 MiB")
	b.shows(t, "#snapshots h2 .quiet", "the schedule keeps 24 hourly, 7 daily")
	b.shows(t, "#space dd", "130 GiBwith its block map", "20 GiBheld only by snapshots", "150 GiBmetadata and reserve",
		"300 GiB450 GiB with parity", "21 GiBfor about 12 days")
	b.shows(t, "#space .caution dt", "Free for new writes")
	b.shows(t, "#hosts .badge", "open", "fenced")
}

// testTypedTextStaysText: every page shows names as people typed them, and never builds elements
// or runs code from them.
func testTypedTextStaysText(t *testing.T, b *browser) {
	var typed []string
	evil := func(where string) string {
		typed = append(typed, markup+where)
		return markup + where
	}
	b.openAsAdmin(t, serveRecorded(t, func(s *report.LocalStatus) {
		s.Name, s.LeaderName, s.Nodes[0].Name = evil("cluster"), evil("leader"), evil("node")
		s.Disks[1].Label, s.Capacity.Rebuild = evil("disk"), report.Rebuild{Reason: evil("reason")}
		s.Volumes[0].Name, s.Volumes[0].OwnerName = evil("volume"), evil("owner")
		s.Hosts = []report.HostStatus{{Name: evil("host"), MACs: s.Volumes[0].ServingMACs, Volumes: []string{"e7.1"}}}
		s.Problems[0].What, s.Problems[0].Do = evil("problem"), evil("advice")
		s.Past[len(s.Past)-1].Text = evil("story")
	}, working))
	var seen []string
	for _, page := range []string{"", "volumes", "volumes/e7.1", "disks", "hosts", "events", "nodes"} {
		b.visit(t, page)
		if page == "nodes" {
			b.begin(t, "#nodes", "Drain")
			b.shows(t, "#dialog .cli code", "clade drain '"+strings.ReplaceAll(markup, "'", `'\''`)+"node'")
		}
		b.visibleTexts(t, "body", func(texts []string) bool {
			seen = append(seen, texts...)
			return true
		})
		b.holds(t, `!document.querySelector("[src=x], body script") && !("ran" in window)`)
	}
	for _, text := range typed {
		if !slices.ContainsFunc(seen, func(s string) bool { return strings.Contains(s, text) }) {
			t.Errorf("no page shows %s", text)
		}
	}
}
