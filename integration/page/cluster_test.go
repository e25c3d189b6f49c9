package page

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/integration/lab"
)

// console is the web UI of node n1 of a real cluster. Each task is done in the browser, and checked
// with the command line.
type console struct {
	*browser
	dir  string // of the lab
	node string // the option that names n1
}

// name is that of the volume under test.
const name = "db.eu-1"

// openConsole builds a cluster in this process, and opens its web UI.
func openConsole(t *testing.T, b *browser, spec lab.Spec) (*console, *lab.Memory) {
	t.Helper()
	spec.Dir, spec.SizeBytes = filepath.Join(t.TempDir(), "l"), 64<<20
	m, err := lab.NewMemory(t.Context(), spec.WithSmallDisks())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Down(); err != nil {
			t.Error(err)
		}
	})
	c := &console{b, spec.Dir, "--dir=" + filepath.Join(spec.Dir, "n1")}
	c.enter(t)
	return c, m
}

// enter makes the browser show this cluster.
func (c *console) enter(t *testing.T) {
	t.Helper()
	page := c.until(t, "it answers", func(*report.LocalStatus) bool { return true }).Page
	c.open(t, page)
	c.holds(t, fmt.Sprintf(`location.origin === %q && document.querySelector("#health")`, page))
}

func testCluster(t *testing.T, b *browser) {
	c, m := openConsole(t, b, lab.Spec{Name: "prod", Nodes: 4})
	kill := func(t *testing.T, name string) {
		t.Helper()
		if err := m.Do(lab.FaultKill, name); err != nil {
			t.Fatal(err)
		}
	}
	agree(t, b, c.node, "HEALTHY")

	for _, task := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"token", c.useToken}, {"retire", c.retire},
		{"create", c.create}, {"grow", c.grow}, {"limit", c.limit}, {"hand off", c.handOff},
		{"scrub", c.scrub}, {"events", c.events}, {"tokens", c.tokens}, {"add a node", c.addNode},
		{"alerts", c.alerts},
		{"attach", c.attach}, {"snapshots", c.snapshots}, {"clones", c.clones},
		{"delete", c.delete}, {"groups", c.groups}, {"drain", c.drain}, {"racks", c.racks},
		{"remove a host", c.removeHost}, {"replace a disk", c.replaceDisk}, {"evacuate a disk", c.evacuateDisk},
		{"layout", c.layout}, {"trash", c.trash},
	} {
		if !t.Run(task.name, task.run) {
			return // each task builds on the one before
		}
	}
	b.visit(t, "")
	t.Run("node down", func(t *testing.T) {
		kill(t, "n3")
		v := agree(t, b, c.node, "DEGRADED", named{"node n3 is down", "systemctl start clade"})
		if !slices.Equal(v.Down, []string{"n3"}) {
			t.Errorf("nodes shown as down: %v", v.Down)
		}
		b.holds(t, `document.querySelector("#events .failure span").textContent.startsWith("n3 went down")`)
		b.holds(t, `document.querySelector("#stops").textContent.includes("do not stop n2 before n3 is back")`)
		picture(t, b, "real-node-down")
		b.visit(t, "events")
		b.fill(t, "[name=node]", "n3")
		b.fill(t, "[name=severity]", "warning")
		b.visibleTexts(t, "#event-log tbody tr", func(rows []string) bool {
			return !slices.ContainsFunc(rows, func(row string) bool { return strings.Contains(row, "joined") }) &&
				slices.ContainsFunc(rows, func(row string) bool { return strings.Contains(row, "n3 went down") })
		})
		picture(t, b, "real-events")
		b.visit(t, "")
	})
	t.Run("no quorum", func(t *testing.T) {
		kill(t, "n2")
		agree(t, b, c.node, "DOWN", named{"no quorum: 1 of 3 nodes", "systemctl start clade"})
	})
}

// until waits for a status for which is holds, and returns it.
func (c *console) until(t *testing.T, what string, is func(*report.LocalStatus) bool) (s *report.LocalStatus) {
	t.Helper()
	eventually(t, func() (err error) {
		if s, err = askStatus(c.node); err == nil && !is(s) {
			err = errors.New("not so yet: " + what)
		}
		return err
	})
	return s
}

// volume waits until the volume under test exists and is holds for it, and returns it.
func (c *console) volume(t *testing.T, what string, is func(*report.VolumeStatus) bool) (v *report.VolumeStatus) {
	t.Helper()
	c.until(t, what, func(s *report.LocalStatus) bool {
		i := slices.IndexFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Name == name })
		if i >= 0 {
			v = &s.Volumes[i]
		}
		return i >= 0 && is(v)
	})
	return v
}

// runSuggestion runs the command line that the open dialog shows, in a shell, and closes the
// dialog.
func (c *console) runSuggestion(t *testing.T) {
	t.Helper()
	var line string
	if err := c.eval(`document.querySelector("#dialog .cli code").textContent`, &line); err != nil {
		t.Fatal(err)
	}
	script := `clade() { "$0" "$@" "$node"; }; node=$1; ` + line
	if out, err := exec.Command("sh", "-c", script, program, c.node).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	c.click(t, "#dialog .buttons .plain")
}

func (c *console) useToken(t *testing.T) {
	for _, role := range []string{"read", "admin"} {
		token, err := exec.Command(program, "token", "create", role, "--role", role, c.node).Output()
		if err != nil {
			t.Fatal(err)
		}
		c.visit(t, "volumes")
		c.counts(t, "[data-action]", 0) // neither without a token nor with one for reading
		c.holds(t, `(sessionStorage.clear(), window.stale = true)`)
		c.click(t, "#key")
		c.fill(t, "#dialog [name=token]", strings.TrimSpace(string(token)))
		c.submit(t)
		c.holds(t, `!window.stale && document.querySelector(".page")`) // it has loaded again
	}
}

func (c *console) create(t *testing.T) {
	c.visit(t, "volumes")
	c.begin(t, "#volumes", "Create volume", "name", "<b>ü", "size", "16MiB")
	c.submit(t)
	c.holds(t, `document.querySelector("#dialog[open] .error").textContent.includes("<b>ü")`) // the node's refusal
	c.fill(t, "#dialog [name=name]", "draft")
	c.click(t, "#dialog [name=thin]")
	c.finish(t)
	c.shows(t, "#volume .title", "draft")
	c.begin(t, "#volume", "Rename", "name", name)
	c.finish(t)
	c.volume(t, "it is as ordered", func(v *report.VolumeStatus) bool {
		return v.SizeBytes == 16<<20 && v.Thin && v.Layout == "2+1" && v.Health == "healthy"
	})
	c.shows(t, "#volume .title", name)
}

func (c *console) grow(t *testing.T) {
	c.begin(t, "#volume", "Grow", "size", "+4MiB")
	c.finish(t)
	c.volume(t, "it has grown", func(v *report.VolumeStatus) bool { return v.SizeBytes == 20<<20 })
	c.begin(t, "#volume", "Grow", "size", "20TiB")
	c.submit(t)
	c.holds(t, `document.querySelector("#dialog-loss").textContent.includes("capacity for only")`)
	c.fill(t, "#dialog [name=size]", "20GiB") // another value needs another question
	c.holds(t, `document.querySelector("#dialog-loss").hidden`)
	c.click(t, "#dialog button.plain")
	c.volume(t, "it has not grown again", func(v *report.VolumeStatus) bool { return v.SizeBytes == 20<<20 })
}

func (c *console) limit(t *testing.T) {
	c.begin(t, "#volume", "Limit", "iops", "500", "mbps", "12.5")
	c.finish(t)
	c.volume(t, "it is limited", func(v *report.VolumeStatus) bool {
		return v.Limit != nil && v.Limit.IOPS == 500 && v.Limit.MBps == 12.5
	})
	c.begin(t, "#volume", "Limit", "iops", "", "mbps", "")
	c.runSuggestion(t)
	c.volume(t, "it is unlimited", func(v *report.VolumeStatus) bool { return v.Limit == nil })
}

func (c *console) handOff(t *testing.T) {
	from, to := c.volume(t, "it is served", func(v *report.VolumeStatus) bool { return v.Owner != 0 }).OwnerName, "n3"
	if from == to {
		to = "n1"
	}
	c.holds(t, fmt.Sprintf(`document.querySelector("#volume").textContent.includes("Owner%s")`, from))
	c.begin(t, "#volume", "Hand off", "node", to)
	c.finish(t)
	c.volume(t, to+" serves it", func(v *report.VolumeStatus) bool { return v.OwnerName == to })
}

func (c *console) attach(t *testing.T) {
	c.visit(t, "hosts")
	c.begin(t, "#hosts", "Add host", "name", "db1", "macs", "02:00:00:00:00:01, 02:00:00:00:00:02")
	c.finish(t)
	c.shows(t, "#hosts td b", "db1")
	c.visit(t, "volumes/e7.2")
	c.begin(t, "#hosts", "Attach", "host", "db1")
	c.finish(t)
	c.volume(t,
		"it is attached", func(v *report.VolumeStatus) bool { return slices.Equal(v.Attached, []string{"db1"}) })
	c.begin(t, "#hosts", "Detach")
	c.finish(t)
	c.volume(t, "it is detached", func(v *report.VolumeStatus) bool { return v.Access == report.AccessNobody })
}

func (c *console) snapshots(t *testing.T) {
	const snapshot = `it's <i>früh? #1 "%`
	count := func(n int) {
		t.Helper()
		c.volume(t, fmt.Sprint(n, " snapshots"), func(v *report.VolumeStatus) bool { return v.Space.Snapshots == n })
		c.counts(t, "#snapshots tbody tr", n)
	}
	const oldest = "#snapshots tbody tr:last-child"
	c.begin(t, "#snapshots", "Take snapshot", "name", snapshot)
	c.finish(t)
	count(1)
	c.shows(t, "#space .held dd", "0 Bheld only by snapshots")
	c.begin(t, oldest, "Export")
	c.finish(t)
	c.volume(t, "it is exported", func(v *report.VolumeStatus) bool { return len(v.Shown) == 1 })
	c.begin(t, oldest, "Unexport")
	c.finish(t)
	c.volume(t, "it is unexported", func(v *report.VolumeStatus) bool { return len(v.Shown) == 0 })

	c.begin(t, oldest, "Roll back")
	c.holds(t, `document.querySelector("#dialog [name=confirm]")`)
	picture(t, c.browser, "real-rollback")
	count(1) // the dry run has changed nothing
	c.confirm(t, "früh", name)
	count(2) // a rollback keeps the previous state
	c.begin(t, oldest, "Delete")
	c.confirm(t, "früh", snapshot)
	count(1)

	c.begin(t, oldest, "Copy", "name", "copy")
	c.finish(t)
	c.shows(t, "#volume .title", "copy")
	c.until(t, "the copy is complete", func(s *report.LocalStatus) bool {
		return len(s.Volumes) == 3 && s.Volumes[2].Space != nil && s.Volumes[2].Space.Known &&
			!s.Volumes[2].Space.Receiving
	})
	c.visit(t, "volumes/e7.2")
	c.begin(t, "#snapshots", "Schedule", "daily", "7")
	c.finish(t)
	c.shows(t, "#snapshots h2 .quiet", "the schedule keeps 7 daily")
	c.holds(t, `/auto-.*T[\d:]{8}(Z|[+-]\d\d:\d\d)/.test(document.querySelector("#snapshots").textContent)`)
	c.begin(t, "#snapshots", "Schedule", "daily", "1", "timezone", "Asia/Tokyo")
	c.submit(t)
	c.holds(t, `document.querySelector("#dialog-loss").textContent.includes("permanently deletes")`)
	c.finish(t)
	c.shows(t, "#snapshots h2 .quiet", "the schedule keeps 1 daily (Asia/Tokyo)")
}

func (c *console) delete(t *testing.T) {
	c.begin(t, "#volume", "Delete")
	c.confirm(t, "e7.2", name)
	c.shows(t, "#volumes a.name", "vol1", "copy")
}

func (c *console) drain(t *testing.T) {
	c.visit(t, "nodes")
	c.begin(t, "[data-key=n2]", "Drain")
	c.counts(t, "#dialog-plan", 1)
	c.finish(t)
	c.until(t, "n2 is drained", func(s *report.LocalStatus) bool { return s.Nodes[1].Draining && s.Nodes[1].Owns == 0 })
	c.begin(t, "[data-key=n2]", "Undrain")
	c.finish(t)
	c.until(t, "n2 may serve", func(s *report.LocalStatus) bool { return !s.Nodes[1].Draining })
}

func (c *console) racks(t *testing.T) {
	c.counts(t, "#racks", 0)
	c.begin(t, "#nodes [data-key=n2]", "Rack", "rack", "east")
	c.finish(t)
	c.shows(t, "#racks .name", "east")
	c.begin(t, "#racks [data-key=east]", "Drain")
	c.finish(t)
	c.until(t, "the rack is drained", func(s *report.LocalStatus) bool { return s.Nodes[1].Draining })
	c.begin(t, "#racks [data-key=east]", "Undrain")
	c.finish(t)
	c.begin(t, "#nodes [data-key=n2]", "Rack", "rack", "")
	c.finish(t)
	c.until(t, "n2 is as before", func(s *report.LocalStatus) bool { return len(s.Racks) == 0 && !s.Nodes[1].Draining })
}

// replaceDisk replaces a disk of another node than the one that serves the web UI.
func (c *console) replaceDisk(t *testing.T) {
	path := filepath.Join(c.dir, "new disk")
	s := c.until(t, "it is healthy", func(s *report.LocalStatus) bool { return s.Health == "healthy" })
	i := slices.IndexFunc(s.Disks, func(d report.DiskStatus) bool { return d.NodeName == "n2" })
	old := fmt.Sprint(s.Disks[i].ID)
	c.visit(t, "disks")
	c.begin(t, "[data-key='"+old+"']", "Replace", "path", path, "size", "1GiB")
	c.submit(t) // the dry run
	c.confirm(t, "isk "+old, old)
	c.until(t, "the new disk has the data", func(s *report.LocalStatus) bool {
		return s.Health == "healthy" && len(s.Disks) == 3 && len(s.Moves) == 0 &&
			slices.ContainsFunc(s.Disks, func(d report.DiskStatus) bool {
				return d.Label == path && d.NodeName == "n2" && d.UsedMiB > 0
			})
	})
}

func (c *console) removeHost(t *testing.T) {
	c.visit(t, "hosts")
	c.begin(t, "[data-key=db1]", "Remove")
	c.finish(t)
	c.until(t, "the host is gone", func(s *report.LocalStatus) bool { return len(s.Hosts) == 0 })
}

// evacuateDisk adds a second disk to n3, evacuates the first one, and removes it.
func (c *console) evacuateDisk(t *testing.T) {
	path := filepath.Join(c.dir, "second")
	onN3 := func(s *report.LocalStatus) []report.DiskStatus {
		return slices.DeleteFunc(s.Disks, func(d report.DiskStatus) bool { return d.NodeName != "n3" })
	}
	old := fmt.Sprint(onN3(c.until(t, "it answers", func(*report.LocalStatus) bool { return true }))[0].ID)
	c.begin(t, "#disks", "Add disk", "node", "n3", "path", path)
	c.holds(t, `document.querySelector("#disk-candidates h3")?.textContent.includes("lank device")`)
	c.submit(t)
	c.holds(t, `document.querySelector("#dialog[open] .error").textContent.includes("does not exist")`) // says n3
	c.fill(t, "#dialog [name=size]", "1GiB")
	c.finish(t)
	c.until(t, "the second disk is in use", func(s *report.LocalStatus) bool { // or the dry run is refused
		healthy, disks := s.Health == "healthy", onN3(s)
		return healthy && len(disks) == 2 && disks[0].State == "ok" && disks[1].State == "ok"
	})
	row := "[data-key='" + old + "']"
	c.begin(t, row, "Evacuate")
	c.holds(t, `document.querySelector("#dialog-plan").textContent.includes("Migrating")`)
	c.finish(t)
	c.begin(t, row, "Remove") // it appears when the disk is empty
	c.confirm(t, "is removed", old)
	c.until(t, "the second disk has the data", func(s *report.LocalStatus) bool {
		disks := onN3(s)
		return s.Health == "healthy" && len(disks) == 1 && disks[0].Label == path && disks[0].UsedMiB > 0
	})
}

// retire removes the fourth node. The third cannot follow it, since the volume needs three.
func (c *console) retire(t *testing.T) {
	c.visit(t, "nodes")
	c.begin(t, "[data-key=n4]", "Retire")
	c.confirm(t, "permanently removed", "n4")
	c.shows(t, "#nodes td b", "n1", "n2", "n3")
	c.until(t, "three nodes hold the volume", func(s *report.LocalStatus) bool {
		return s.Health == "healthy" && len(s.Disks) == 3 && len(s.Voters) == 3
	})
	c.begin(t, "[data-key=n3]", "Retire")
	c.holds(t, `document.querySelector("#dialog[open] .error").textContent.includes("2+1")`)
	c.counts(t, "#dialog [name=confirm]", 0)
	c.click(t, "#dialog .buttons .plain")
}
