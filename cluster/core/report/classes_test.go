package report

import (
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
)

// mixedCluster is movingCluster with SSDs of 42 GiB below its volume, and a hard disk of 1 TiB in
// each of their nodes instead of the fourth disk.
func mixedCluster() *View {
	w := movingCluster()
	s := w.State
	s.Disks, s.NextDisk, w.Open = s.Disks[:3], 7, raid.NewDiskSet(1, 2, 3, 4, 5, 6)
	for i := range 3 {
		s.Disks[i].Class, s.Disks[i].CapacityMiB = membership.ClassSSD, 42<<10
		hdd := s.Disks[i]
		hdd.ID, hdd.Class, hdd.CapacityMiB = hdd.ID+3, membership.ClassHDD, 1<<20
		s.Disks = append(s.Disks, hdd)
	}
	s.Volumes[0].Data.Size, s.Volumes[0].Choice.Class = 80*gib, membership.NamedClass("ssd")
	return hearAll(w)
}

func TestCapacityIsPerClass(t *testing.T) {
	s := fullStatus(mixedCluster())
	ssd, hdd := s.Classes.Of("ssd", s.Capacity), s.Classes.Of("hdd", s.Capacity)
	if ssd.Text() != "84 GiB usable of 126 GiB raw: 80 GiB allocated (0 B written), 4.0 GiB free; 80 GiB provisioned" {
		t.Errorf("ssd: %s", ssd.Text())
	}
	if hdd.FreeBytes != 2<<40 || hdd.AllocatedBytes != 0 || hdd.ParityBytes != 1<<40 {
		t.Errorf("hdd: %s", hdd.Text())
	}
	if text := noticeText(s, "capacity-ssd"); !strings.HasPrefix(text, "class ssd is nearly full: 95 %") {
		t.Errorf("%q among %s", text, keys(s.Notices))
	}
	if !s.Capacity.Rebuild.Possible || !hdd.Rebuild.Possible || !strings.Contains(ssd.Rebuild.Text(), "another class") {
		t.Errorf("cluster: %+v; ssd: %+v; hdd: %+v", s.Capacity.Rebuild, ssd.Rebuild, hdd.Rebuild)
	}
}

func TestStatusNamesWhatIsOutsideItsClass(t *testing.T) {
	w := mixedCluster()
	want := func(key, text string) {
		t.Helper()
		if got := noticeText(fullStatus(w), key); !strings.Contains(got, text) {
			t.Errorf("%q lacks %q", got, text)
		}
	}
	key := volumeKey(1) + "-class"
	w.State.Disks[2].Class, w.State.Disks[5].Class = membership.ClassHDD, membership.ClassSSD
	want(key, "outside its class ssd, on disk 3 -> to move them: clade volume migrate e7.1 --class ssd")
	w.State.Disks[5].Class = membership.ClassHDD
	want(key, "but class ssd provides 2: correct the classes")
	w.State.Volumes[0].Choice.Borrowed = raid.DiskSet{3}
	want(key, "they return automatically")
	w.State.Disks[0].Class, w.State.Disks[1].Class = "fast", "fast"
	want(key, "clade volume migrate e7.1 --class fast")
	w.State.Disks[0].Class = ""
	want(key, "clade volume migrate e7.1 --class CLASS")
	w.State.Disks[0].Unlike = membership.ClassHDD
	want(DiskKey(1)+"-class", "clade disk set 1 --class hdd")
}

func TestADryRunWarnsIfShardsLeaveTheirClass(t *testing.T) {
	for class, warns := range map[membership.DiskClass]bool{"ssd": false, "hdd": true} {
		c := newRackCluster(t, "----")
		c.Must(1, &membership.DiskSetClass{Disks: raid.DiskSet{1, 2, 3}, Class: "ssd"})
		c.Must(1, &membership.DiskSetClass{Disks: raid.DiskSet{4}, Class: class})
		c.serve(2, 1, 1, 2, 3)
		c.Must(1, &membership.DiskEvacuate{Disk: 3, Gen: 1})
		if moves := Foreseen(c.view()); len(moves) != 1 || len(moves[0].Warnings()) > 0 != warns {
			t.Errorf("to class %s: %+v", class, moves)
		}
	}
}

func TestUnexaminedDisksAreNotCalledRebuildable(t *testing.T) {
	w, watch := movingCluster(), &MoveWatch{}
	d := w.State.Volumes[0].Data
	for d.Extents[0].Regions = 1; len(d.Extents) < planBudget; {
		d.Extents = append(d.Extents, d.Extents[0])
	}
	for examined := 1; examined <= len(w.State.Disks); examined++ {
		var c Capacity
		watch.rebuilds.add(w.State, w.NowNs, &c, nil)
		if all := examined == len(w.State.Disks); c.Rebuild.Possible != all || c.Rebuild.Pending == all {
			t.Errorf("after %d disks: %+v", examined, c.Rebuild)
		}
	}
}

func TestAClassThatLacksAMachineIsNotCalledFull(t *testing.T) {
	c := newRackCluster(t, "---")
	c.Must(1, &membership.DiskSetClass{Disks: raid.DiskSet{1, 2, 3}, Class: "ssd"})
	c.serve(2, 1)
	c.Must(1, &membership.DiskSetClass{Disks: raid.DiskSet{3}, Class: "hdd"})
	if s := c.status(); alertText(s, "capacity-ssd") != "" || alertText(s, "volume-1-class") == "" {
		t.Errorf("%+v", s.Alerts())
	}
}

func TestClassesAreShownOnlyIfTheyMatter(t *testing.T) {
	for classes, want := range map[string]bool{
		"": false, ",ssd": false, "ssd,ssd": false, "hdd": false, "fast": true, "ssd,hdd": true,
	} {
		var disks Classes
		for class := range strings.SplitSeq(classes, ",") {
			disks = append(disks, DiskStatus{Class: membership.DiskClass(class)})
		}
		if disks.Matter() != want || len(disks.Disks("")) > 0 {
			t.Errorf("%q: %t; disks without a class: %v", classes, disks.Matter(), disks.Disks(""))
		}
	}
}

func TestClassesInTheStatus(t *testing.T) {
	unlike := func(w *scene, detected membership.Detection) {
		w.disk(1).Unlike, w.disk(1).Hardware.Detected = membership.ClassHDD, detected
	}
	read := func(w *scene) string {
		s := Judge(w.View)
		return listing(s) + w.plainJSON(s.Classes)
	}
	check(t, read, []situation{
		{"one class has the cluster's capacity", func(w *scene) { w.disk(4).Class = membership.ClassSSD }, "null$"},
		{"a volume of any class counts where it is", func(w *scene) {
			w.vol(1).Choice.Class.Name = membership.ClassAny
		},
			"provisioned_bytes:2147483648"},
		{"a migration into the class is running", func(w *scene) {
			w.disk(3).Class, w.vol(1).Choice.Moves = membership.ClassHDD, true
		}, "!volume-1-class"},
		{"a replacement's class is guessed", func(w *scene) {
			unlike(w, membership.Detection{Class: "hdd", Guessed: true})
		},
			"[disk-1-class choice]|(a guess)"},
		{"it is known", func(w *scene) { unlike(w, membership.Detection{Class: "hdd"}) }, "disk-1-class|!guess"},
		{"an operator has corrected the guess", func(w *scene) {
			unlike(w, membership.Detection{Class: "ssd", Guessed: true})
		},
			"disk-1-class|!guess"},
	}, func(w *scene) { w.twoClasses(true) })
}
