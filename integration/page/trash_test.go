package page

import (
	"slices"
	"testing"

	"clade/cluster/core/report"
)

// trash protects a volume, deletes it, undeletes it under another name, and purges it.
func (c *console) trash(t *testing.T) {
	var serial string
	c.visit(t, "volumes")
	c.shows(t, "#trash h2 .quiet", "off")
	c.begin(t, "#trash", "Set period", "period", "2 days")
	c.finish(t)
	c.shows(t, "#trash h2 .quiet", "keeps deleted volumes for 2d")
	c.begin(t, "#volumes", "Create volume", "name", "precious", "size", "8MiB")
	c.finish(t)
	c.shows(t, "#volume .title", "precious")
	c.begin(t, "#snapshots", "Take snapshot", "name", "monday")
	c.finish(t)

	c.begin(t, "#volume", "Protect")
	c.finish(t)
	c.begin(t, "#volume", "Delete")
	c.holds(t, `document.querySelector("#dialog[open] .error").textContent.includes("is protected")`)
	c.counts(t, "#dialog [name=force]", 0)
	c.click(t, "#dialog .buttons .plain")
	c.begin(t, "#volume", "Unprotect")
	c.finish(t)

	remove := func(name string) {
		c.begin(t, "#volume", "Delete")
		c.confirm(t, "moved to the trash", name)
		c.shows(t, "#trash span.name", name)
		c.holds(t, `!document.querySelector("#volumes").textContent.includes("`+name+`")`)
	}
	remove("precious")
	picture(t, c.browser, "real-trash")
	c.until(t, "it is in the trash", func(s *report.LocalStatus) bool {
		v := s.Volumes[len(s.Volumes)-1]
		serial = v.Serial
		return v.Trash != nil
	})
	c.visit(t, "")
	c.holds(t, `document.querySelector("[id^=capacity]").textContent.includes("In the trash")`)
	c.visit(t, "volumes")
	c.click(t, "#trash a.name")
	c.begin(t, "#volume", "Undelete", "name", "rescued")
	c.finish(t)
	c.shows(t, "#volume .title", "rescued")
	c.shows(t, "#snapshots span.name", "monday")

	remove("rescued")
	c.begin(t, "#trash", "Purge")
	c.confirm(t, "permanently deleted", "rescued")
	c.until(t, "it is gone", func(s *report.LocalStatus) bool {
		return !slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Serial == serial })
	})
}
