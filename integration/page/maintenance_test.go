package page

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
)

func (c *console) scrub(t *testing.T) {
	c.begin(t, "#volume", "Scrub")
	c.finish(t)
	c.holds(t, `document.querySelector("#volume .facts").textContent.includes("Scrubno errors")`)
}

func (c *console) layout(t *testing.T) {
	c.visit(t, "volumes/copy")
	c.begin(t, "#volume", "Layout", "layout", "1+2")
	c.submit(t)
	c.counts(t, "#dialog-plan", 1)
	c.finish(t)
	c.until(t, "the volume has its new layout", func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Layout == "1+2" })
	})
}

// events expects one row for the creation of the volume under test.
func (c *console) events(t *testing.T) {
	c.visit(t, "events")
	c.visibleTexts(t, "#event-log td.message", func(rows []string) bool {
		all := strings.Join(rows, "\n")
		return strings.Contains(all, "volume create draft") && !strings.Contains(all, "(draft) was created")
	})
}

func (c *console) tokens(t *testing.T) {
	c.visit(t, "tokens")
	c.begin(t, "#tokens", "Create token", "name", "grafana", "role", "metrics", "expires", "90d")
	c.finish(t)
	c.holds(t, `document.querySelector("#dialog[open] code").textContent.startsWith("clade_")`)
	c.finish(t)
	c.shows(t, "[data-key=grafana] td:nth-child(2)", "metrics")
	picture(t, c.browser, "real-tokens")
	c.begin(t, "[data-key=grafana]", "Revoke")
	c.confirm(t, "", "grafana")
	c.counts(t, "#tokens tbody tr", 2)

	c.begin(t, "#tokens", "Create token", "name", "admin") // the name is taken
	c.submit(t)
	c.counts(t, "#dialog-error", 1)
	c.click(t, "#dialog .buttons .plain")
	c.visit(t, "")
	c.holds(t, `document.querySelector("#events .warning span").textContent.startsWith("Failed: token create admin")`)
	picture(t, c.browser, "real-overview")
}

func (c *console) addNode(t *testing.T) {
	c.visit(t, "nodes")
	c.begin(t, "#nodes", "Add node")
	c.finish(t)
	c.holds(t, `document.querySelector("#dialog[open] code").textContent.startsWith("clade join ")`)
	picture(t, c.browser, "real-add-node")
	c.finish(t)
}
