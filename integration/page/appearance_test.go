package page

import (
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/admin"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

var phone = flag.Int("page.phone", 360, "width of the phone's screen")
var pictures = flag.String("page.pictures", "", "directory for pictures of the page")

// longName is a realistic worst case: long, with spaces and non-Latin scripts, and hard to wrap.
const longName = "Backup der Buchhaltung 2019–2026 (nicht löschen!!) 会計バックアップ_final_FINAL_v2_reallyfinal_donaudampfschifffahrtsgesellschaft"

// large expands a status to 12 nodes and 255 volumes, some with unusual names.
func large(s *report.LocalStatus) {
	node, disk, volume := s.Nodes[0], s.Disks[0], s.Volumes[0]
	s.Nodes, s.Disks, s.Volumes = nil, nil, nil
	for i := range 12 {
		n := node
		n.Stop = &report.StopStatus{May: true}
		n.ID, n.Name, n.Addr = raid.NodeID(i+1), fmt.Sprintf("n%d", i+1), fmt.Sprintf("10.20.30.%d:7770", i+1)
		if i == 4 {
			n.Name = longName
		}
		s.Nodes = append(s.Nodes, n)
		for j := range 4 + 16*(i/11) {
			d := disk
			d.ID, d.Node, d.NodeName, d.CapacityMiB = raid.DiskID(len(s.Disks)+1), n.ID, n.Name, 4<<20
			d.UsedMiB = d.CapacityMiB * uint64(1+(i*5+j*3)%9) / 10
			d.Label = fmt.Sprint("/dev/disk/by-id/nvme-SAMSUNG_MZQL23T8HCLS-00A07_S64HNE0R8012", d.ID)
			d.Model, d.Serial = "SAMSUNG MZQL23T8HCLS-00A07", fmt.Sprint("S64HNE0R8012", d.ID)
			d.Class = []membership.DiskClass{"ssd", "hdd"}[j%2]
			s.Disks = append(s.Disks, d)
		}
	}
	for i := range 255 {
		v := volume
		v.ID, v.Slot = raid.VolumeID(i+1), membership.Slot((i+1)%255)
		v.Address, v.Name = fmt.Sprintf("e%d.%d", s.Shelf, v.Slot), []string{"vm-web", "mail", "postgres-replica", "x"}[i%4]+fmt.Sprint(i)
		if i%13 == 5 {
			v.Name = longName
		}
		v.SizeBytes = uint64(1+i%7) * 300 << 30
		v.Owner, v.OwnerName = s.Nodes[i%12].ID, s.Nodes[i%12].Name
		v.Health, v.Stale, v.Resync = "healthy", []raid.DiskID{}, nil
		v.InSync = []raid.DiskID{raid.DiskID(i%12*4 + 1), raid.DiskID((i+1)%12*4 + 2), raid.DiskID((i+2)%12*4 + 3)}
		v.AllocatedBytes, v.DisksBytes, v.WrittenBytes = v.SizeBytes, v.SizeBytes*3/2, v.SizeBytes/uint64(2+i%5)
		reads := float64(i * 37 % 101 * (i % 3) * 20)
		v.Tolerates, v.IO = 1, &report.VolumeIO{ReadIOPS: reads, ReadBytesPerSecond: reads * 8192, ReadLatencyNs: 310e3}
		s.Volumes = append(s.Volumes, v)
	}
	s.Volumes[3].Name = "pvc-0b5f2c1e-7a44-4d0e-9c55-3f1d8e6a9b27"
	s.Volumes[3].Labels = membership.Labels{"kubernetes.namespace": "production",
		"kubernetes.claim": "data-postgres-orders-0"}
	first := &s.Volumes[0]
	first.Thin, first.Access, first.Attached = true, report.AccessHosts, []string{"db1"}
	first.Limit = &report.LimitStatus{IOPS: 5000, MBps: 200}
	first.Space = &report.VolumeSpace{Known: true, AvailableBytes: 21 << 30, Percent: 79, Snapshots: 12, DaysLeft: 11.5,
		Schedule: wire.Schedule{Hourly: 24, Daily: 7}}
	mac := aoe.MAC{2, 0, 0, 0, 0, 1}
	first.Clients = []report.ClientStatus{{MAC: mac, Host: "db1", Open: true}, {MAC: aoe.MAC{2, 1}, ShutOut: true}}
	s.Hosts = []report.HostStatus{{Name: "db1", MACs: []aoe.MAC{mac}, Volumes: []string{first.Address}}}
	s.Capacity = &report.Capacity{RawBytes: 256 << 40, UsableBytes: 170 << 40, AllocatedBytes: 90 << 40,
		FreeBytes: 80 << 40, WrittenBytes: 41 << 40, ProvisionedBytes: 299 << 40, Overcommit: 1.76, Layout: "2+1",
		Rebuild: report.Rebuild{Possible: true}}
	s.Health, s.Problems = "healthy", []report.Problem{}
}

// broken gives a large cluster a node that is down, a failed disk and a resyncing volume.
func broken(s *report.LocalStatus) {
	large(s)
	s.Health = "down"
	s.Nodes[4].State = "down"
	for i := range s.Disks {
		if s.Disks[i].Node == 5 {
			s.Disks[i].State = "unreachable"
		}
	}
	s.Disks[1].State = "failed"
	for _, i := range []int{3, 18} {
		v := &s.Volumes[i]
		v.Health, v.Stale, v.Resync = "degraded", v.InSync[:1], []raid.ResyncStatus{{Disk: v.InSync[0], Done: 31234, Total: 307200}}
		v.InSync = v.InSync[1:]
	}
	s.Volumes[5].Health, s.Volumes[5].Owner, s.Volumes[5].OwnerName = "down", 0, ""
	for i, p := range []report.Problem{
		{Key: "volume-6", Urgent: true, What: fmt.Sprintf("volume e7.6 (%s) is DOWN: 2 of its 3 disks are missing: 17, 2", longName), Do: "start node n5, or replace the disks: clade disk replace 17 2"},
		{Key: "node-5", What: "node " + longName + " is down", Do: "start it there: clade serve"},
		{Key: "volume-4", What: "2 volumes are degraded: e7.4 (x3), e7.19 (postgres-replica18)", Do: "nothing: they resync by themselves"},
	} {
		p.AgeNs = int64(i+1) * 777e9
		s.Problems = append(s.Problems, p)
	}
	s.Notices = []report.Problem{{Key: "d", What: "the clocks of n3 and n4 differ by 14 s", Do: "set them by NTP"}}
}

// nodeDown marks one of three nodes with 30 volumes as down, and adds further problems. The last
// problem is urgent.
func nodeDown(s *report.LocalStatus) {
	large(s)
	s.Nodes, s.Disks, s.Volumes = s.Nodes[:3], s.Disks[:12], s.Volumes[:30]
	s.Health, s.Nodes[2].State, s.Nodes[2].Stop = "degraded", "down", nil
	s.Nodes[0].Stop = &report.StopStatus{Warning: "do not stop n1 before n3 is back: that would stop 10 volumes"}
	s.Nodes[1].Stop = &report.StopStatus{May: true}
	for i := 8; i < 12; i++ {
		s.Disks[i].State = "unreachable"
	}
	s.Problems = []report.Problem{{Key: "node-3", What: "node n3 is down", Do: "on that machine: systemctl start clade. If it is lost for good, a new one takes its place: clade node invite"}}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		v.Owner, v.OwnerName, v.InSync, v.Stale = s.Nodes[i%2].ID, s.Nodes[i%2].Name, []raid.DiskID{1, 5},
			[]raid.DiskID{}
		if i < 10 {
			v.Health, v.Stale = "degraded", []raid.DiskID{9}
			s.Problems = append(s.Problems, report.Problem{Key: fmt.Sprintf("volume-%d", v.ID), Cause: "node-3", What: "volume " + v.Address + " is degraded", Kind: "volumes are degraded", Of: v.Address})
		}
	}
	for _, x := range []string{"the clocks of n1 and n2 differ by 14 s", "disk 2 is slow", "node n2 has too little processor time", "node n2 starts again and again"} {
		s.Problems = append(s.Problems, report.Problem{Key: x, What: x, Do: "see the manual"})
	}
	s.Problems = append(s.Problems, report.Problem{Key: "shelf", Urgent: true, What: "another cluster on this SAN also has shelf number 7", Do: "stop one of the two"})
	for i := range s.Problems {
		s.Problems[i].AgeNs = 23e9
	}
}

// testUrgentFirst checks that the overview shows the urgent problems and volumes, with their cause.
// The other problems are one click away.
func testUrgentFirst(t *testing.T, b *browser) {
	for urgent, shown := range map[int]int{0: 3, 4: 5} { // problems besides the one that is always urgent
		b.open(t, serveRecorded(t, func(s *report.LocalStatus) {
			nodeDown(s)
			slices.Reverse(s.Volumes)
			for i := range urgent {
				s.Problems[len(s.Problems)-2-i].Urgent = true
			}
		}, working))
		b.counts(t, "#problems article", shown)
		if urgent == 0 {
			b.shows(t, "#problems article:first-child .what", "another cluster on this SAN also has shelf number 7")
		}
		b.shows(t, ".node.down .name", "n3")
		b.shows(t, ".bay.bad", "disk 9", "disk 10", "disk 11", "disk 12")
		b.shows(t, "#stops p", "do not stop n1 before n3 is back: that would stop 10 volumes")
		b.shows(t, "#volumes .badge", slices.Repeat([]string{"degraded"}, 8)...)
		b.click(t, "#problems .later")
		b.counts(t, "#problems article", 6)
	}
}

// testOneSampleIsSeen checks that a brief stall in an idle cluster is visible at both time scales.
func testOneSampleIsSeen(t *testing.T, b *browser) {
	for _, points := range []int{12, 2160} {
		for _, busy := range []bool{false, true} {
			b.open(t, serveRecorded(t, nil, func(nowMs int64) *admin.LoadHistory {
				h := &admin.LoadHistory{ReadBytes: make([]float64, points), WriteBytes: make([]float64, points), TypicalNs: make([]int64, points),
					SlowNs: make([]int64, points), SlowestNs: make([]int64, points)}
				for i := range points {
					h.AtMs = append(h.AtMs, nowMs-int64(points-i)*10000)
				}
				if i := points / 2; busy {
					h.TypicalNs[i], h.SlowNs[i], h.SlowestNs[i] = 1<<20, 1<<29, 1<<29
				}
				return h
			}))
			b.shows(t, "#chart-bytes .u-series:last-child .u-value", "0 B/s") // the samples have arrived
			var drawn struct{ Latency, Stalls int }                           // pixels that have a colour
			eventually(t, func() error {
				return b.eval(`(() => {
					const drawn = (id) => {
						const c = document.querySelector(id + " canvas"), p = c.getContext("2d").getImageData(0, 0, c.width, c.height).data;
						let n = 0, any = 0;
						for (let i = 0; i < p.length; i += 4) {
							any += p[i + 3];
							if (p[i + 3] > 100 && Math.abs(p[i] - p[i + 2]) > 60) n++;
						}
						if (!any) throw new Error("nothing is drawn yet");
						return n;
					};
					return {Latency: drawn("#chart-latency"), Stalls: drawn("#chart-stalls")};
				})()`, &drawn)
			})
			if (busy && (drawn.Latency < 8 || drawn.Stalls < 100)) || (!busy && drawn.Latency+drawn.Stalls > 0) {
				t.Errorf("%d samples, a stall among them: %t: pixels drawn: %+v", points, busy, drawn)
			}
		}
	}
}

// working returns a load history of several hours that ends at nowMs.
func working(nowMs int64) *admin.LoadHistory {
	h := &admin.LoadHistory{}
	const points = 2160
	for i := range points {
		wave := (1 + math.Sin(float64(i)/140)*math.Cos(float64(i)/37)) / 2
		h.AtMs = append(h.AtMs, nowMs-int64(points-i)*10000)
		h.ReadBytes, h.WriteBytes = append(h.ReadBytes, wave*420e6+3e6), append(h.WriteBytes, (1-wave)*90e6+1e6)
		h.TypicalNs, h.SlowNs = append(h.TypicalNs, 262144<<(i/700%2)), append(h.SlowNs, 2097152<<(i/90%3))
		slowest := int64(8388608)
		if i%700 == 400 {
			slowest = 536870912 // a takeover
		}
		h.AllocatedBytes, h.UsableBytes = append(h.AllocatedBytes, 89<<40+uint64(i)<<29), append(h.UsableBytes, 170<<40)
		h.SlowestNs, h.IOPS = append(h.SlowestNs, slowest), append(h.IOPS, wave*40e3+900)
	}
	return h
}

// testFits opens each page of small and large clusters, on a dark phone and on a laptop. No page
// may need scrolling sideways, and on the laptop no table either.
// With -page.pictures=DIR it saves pictures of all.
func testFits(t *testing.T, b *browser) {
	for _, shelf := range []struct {
		name  string
		edit  func(*report.LocalStatus)
		pages []string
	}{
		{"resync", nil, []string{"", "volumes/e7.1"}},
		{"large", large, []string{"", "volumes", "volumes/e7.1", "hosts"}},
		{"broken", broken, []string{"", "volumes/e7.6", "nodes", "disks", "events"}},
		{"rotting", rotting,
			[]string{"volumes", "disks", "disks/2", "history", "groups", "groups/vm", "backups", "alerts", "tokens"}},
		{"clones", withClones, []string{"volumes", "volumes/e7.1", "volumes/e7.3"}},
		{"replicated", withReplication, []string{"replication", "volumes/e7.2"}},
		{"node-down", nodeDown, []string{"", "volumes", "nodes"}},
	} {
		b.openAsAdmin(t, serveRecorded(t, shelf.edit, working))
		for _, page := range shelf.pages {
			b.visit(t, page)
			b.holds(t, `!document.querySelector(".page").textContent.includes("Loading…")`)
			for width, scheme := range map[int]string{*phone: "dark", 1280: "light"} {
				b.resize(t, width, scheme)
				b.holds(t, fmt.Sprintf("document.documentElement.scrollWidth <= %d", width))
				picture(t, b, fmt.Sprintf("%s-%s-%d", shelf.name, strings.ReplaceAll(page, "/", "-"), width))
				if width == 1280 {
					tablesFit(t, b, shelf.name+"/"+page)
				}
				b.holds(t, `[...document.querySelectorAll("td button, td.message")].every((e) =>
					e.getBoundingClientRect().right <= innerWidth &&
					(!e.closest("#event-log") || e.clientWidth > 250))`)
			}
		}
	}
}

// tablesFit checks each table of the page, in each of its views. It ends in the first view.
func tablesFit(t *testing.T, b *browser, page string) {
	t.Helper()
	var excess int
	err := b.eval(`Math.max(0, ...[null, ...[...document.querySelectorAll("[data-view]")].reverse()].flatMap((view) => {
		view?.click();
		return [...document.querySelectorAll(".scroll")].map((e) => e.scrollWidth - e.clientWidth);
	}))`, &excess)
	if err != nil || excess > 0 {
		t.Errorf("%s: a table is %d px too wide: %v", page, excess, err)
	}
}

// picture saves the whole page if -page.pictures is set.
func picture(t *testing.T, b *browser, name string) {
	t.Helper()
	if *pictures == "" {
		return
	}
	var height int
	_ = b.eval("document.documentElement.scrollHeight", &height) // only to cut very long pages
	var shot struct{ Data []byte }
	err := b.call("Page.captureScreenshot", map[string]any{"captureBeyondViewport": height < 3000}, &shot)
	if err == nil {
		err = os.WriteFile(filepath.Join(*pictures, name+".png"), shot.Data, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}
