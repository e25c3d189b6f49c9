package page

import (
	"testing"

	"clade/cluster/core/report"
)

// groups puts both volumes into a group, takes a group snapshot, uses it, and deletes the group.
func (c *console) groups(t *testing.T) {
	const snapshot, row = `it's <i>früh? #1 "%`, "#snapshots tbody tr:last-child"
	c.visit(t, "groups")
	c.begin(t, "#groups", "Create group", "name", "app", "volumes", "vol1")
	c.finish(t)
	c.shows(t, "#group .title", "app")
	c.begin(t, "#members", "Add volumes", "volumes", "copy")
	c.runSuggestion(t)
	c.shows(t, "#members a.name", "vol1", "copy")
	c.begin(t, "#snapshots", "Take snapshot", "name", snapshot)
	c.finish(t)
	c.shows(t, "#snapshots .name", snapshot)
	c.begin(t, row, "Roll back")
	c.confirm(t, "vol1, copy", "app")
	c.counts(t, "#snapshots tbody tr", 2)
	for width, scheme := range map[int]string{360: "dark", 1440: "light"} {
		c.resize(t, width, scheme)
		c.holds(t, "document.documentElement.scrollWidth <= innerWidth")
		picture(t, c.browser, "real-group-"+scheme)
	}
	c.resize(t, 1440, "light")

	c.click(t, "#members a.name")
	c.shows(t, "#snapshots a.name", "app", "app")
	c.counts(t, `#snapshots :is([data-action=Delete], [data-action="Roll back"])`, 0)
	picture(t, c.browser, "real-group-member")
	c.click(t, "#volume a.name")
	c.begin(t, row, "Delete")
	c.confirm(t, "früh", snapshot)
	c.counts(t, "#snapshots tbody tr", 1)
	c.visit(t, "groups")
	picture(t, c.browser, "real-groups")
	c.click(t, "#groups a.name")
	c.begin(t, "#group", "Delete")
	c.confirm(t, "group snapshots (1)", "app")
	c.until(t, "the group is gone", func(s *report.LocalStatus) bool { return len(s.Groups) == 0 })
}
