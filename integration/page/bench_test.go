package page

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/integration/lab"
	"clade/integration/wait"
)

// openVolumes opens the web UI of a real node with n volumes, as an administrator.
func openVolumes(b *testing.B, n int) (tab *browser, url string) {
	spec := lab.Spec{Name: "many", Dir: filepath.Join(b.TempDir(), "l"), Nodes: 1, Layout: "1+0", Slots: -1,
		DiskBytes: 2 << 30}
	m, err := lab.NewMemory(b.Context(), spec)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { m.Down() })
	dir := filepath.Join(spec.Dir, "n1")
	node, err := client.New(client.Config{Addresses: []string{"unix:" + dir + "/admin.sock"}})
	if err != nil {
		b.Fatal(err)
	}
	var work errgroup.Group
	for range 3 {
		work.Go(exec.Command(program, "shelf", "add", "--dir", dir).Run)
	}
	err = work.Wait()
	work.SetLimit(32)
	for i := 0; i < n && err == nil; i++ {
		work.Go(func() error {
			_, err := node.CreateVolume(b.Context(), api.VolumeSpec{Name: fmt.Sprint("vm", i), SizeBytes: 1 << 20,
				Labels: map[string]string{"env": "production"}, NoWait: true})
			return err
		})
	}
	if err := work.Wait(); err != nil {
		b.Fatal(err)
	}
	url = wait.For(b, "it is healthy", func() *report.LocalStatus {
		s, _ := askStatus("--dir=" + dir)
		return s
	}, func(s *report.LocalStatus) bool { return s != nil && s.Health == "healthy" }).Page
	token, err := exec.Command(program, "token", "create", "admin", "--role", "admin", "--dir", dir).Output()
	if err != nil {
		b.Fatal(err)
	}
	tab = openBrowser(b)
	tab.newTab(b)
	tab.open(b, url)
	tab.holds(b, `document.querySelector("#health")`)
	tab.click(b, "#key")
	tab.fill(b, "#dialog [name=token]", strings.TrimSpace(string(token)))
	tab.submit(b)
	tab.holds(b, `(location.hash = "#/volumes", document.querySelector("#volumes [data-action]"))`)
	return tab, url
}

// BenchmarkPagesWith1000Volumes loads each page from scratch.
func BenchmarkPagesWith1000Volumes(b *testing.B) {
	tab, url := openVolumes(b, 1000)
	for i, page := range []string{"", "volumes", "volumes/e7.1", "groups", "nodes", "disks", "disks/1", "hosts",
		"replication", "backups", "history", "events", "alerts"} {
		b.Run("/"+page, func(b *testing.B) {
			for n := 0; b.Loop(); n++ {
				search := fmt.Sprintf("?%d-%d", i, n)
				tab.open(b, url+"/"+search+"#/"+page)
				drawn := fmt.Sprintf(`location.search === %q && document.querySelector(".page")?.offsetHeight > 0 &&
					!document.querySelector(".page").textContent.includes("Loading…")`, search)
				for done := false; tab.eval(drawn, &done) != nil || !done; {
					time.Sleep(5 * time.Millisecond)
				}
			}
		})
	}
}

// BenchmarkDialogs times the dialogs that affect many volumes, with their dry runs.
func BenchmarkDialogs(b *testing.B) {
	const planned = `document.querySelector("#dialog-plan").checkVisibility()`
	for _, n := range []int{40, 1000} {
		b.Run(fmt.Sprint(n, " volumes"), func(b *testing.B) {
			tab, _ := openVolumes(b, n)
			b.Run("preview the deletion of a page", func(b *testing.B) {
				tab.begin(b, "#volumes", "Select all")
				for b.Loop() {
					tab.click(b, `#volumes [data-action^="Delete "]`)
					tab.holds(b, planned)
					tab.click(b, "#dialog .buttons .plain")
				}
			})
			b.Run("set and remove a schedule", func(b *testing.B) {
				for b.Loop() {
					tab.begin(b, "#snapshot-rules", "Add a schedule", "weekly", "4")
					tab.submit(b)
					tab.holds(b, planned)
					tab.finish(b)
					tab.begin(b, "#snapshot-rules", "Remove")
					tab.finish(b)
					tab.holds(b, `!document.querySelector("#snapshot-rules tbody tr")`)
				}
			})
		})
	}
}
