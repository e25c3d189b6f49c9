package report

import (
	"cmp"
	"reflect"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func TestADeadNodeIsNoBottleneck(t *testing.T) {
	w := &View{Heard: []Heard{{Node: 1, Said: &wire.Heartbeat{}}}}
	lastReport := func(*Heard) *wire.Saturation { return &wire.Saturation{CoreLoop: true} }
	for state, want := range map[string]int{"up": 1, "down": 0} {
		status := &Status{Nodes: []NodeStatus{{ID: 1, State: state}}}
		if got := w.saturatedResources(status, lastReport); len(got) != want {
			t.Errorf("the node is %s: %+v", state, got)
		}
	}
}

// load lets hosts write to a volume, with requests of some size and latency.
func (w *scene) load(id raid.VolumeID, iops, requestBytes, latencyMs uint64) {
	h := w.from(1)
	h.LoadBefore, h.Load = &wire.Load{}, cmp.Or(h.Load, &wire.Load{AtNs: 1e9})
	writes := wire.OpCounters{Ops: iops, Bytes: iops * requestBytes, LatencyNs: iops * latencyMs * 1e6}
	h.Load.Volumes = append(h.Load.Volumes, wire.VolumeLoad{Vol: id, IO: wire.IOCounters{Write: writes}})
}

func saturatedDisk(id raid.DiskID) wire.Saturation {
	return wire.Saturation{Disks: []wire.SaturatedDisk{{Disk: id, IOPS: 200, BytesPerSecond: 1e6}}}
}

func TestSaturatedResourcesThatHostsWaitFor(t *testing.T) {
	link := func(w *scene, from raid.NodeID, to ...raid.NodeID) {
		w.from(from).Saturated = wire.Saturation{Peers: to, SentBytesPerSecond: 100e6}
	}
	check(t, reported(), []situation{
		{"none", unchanged, "[]"},
		{"a disk", func(w *scene) { w.from(2).Saturated = saturatedDisk(2) },
			"[saturated-disks notice]|200 IOPS and 1.0 MB/s, and requests take 50 ms|limit v1 --iops|after 6h"},
		{"a disk that no volume uses", func(w *scene) { w.from(4).Saturated = saturatedDisk(4) }, "[]"},
		{"the owner's CPU", func(w *scene) { w.from(1).Saturated.CoreLoop = true }, "[saturated-cpu notice]"},
		{"another node's CPU", func(w *scene) { w.from(2).Saturated.CoreLoop = true }, "[]"},
		{"a CPU quota explains the rest", func(w *scene) {
			w.from(1).Saturated = saturatedDisk(1)
			w.from(1).Saturated.CPUQuota, w.from(1).Saturated.CoreLoop = true, true
		}, "[saturated-cpu-quota notice]"},
		{"the links to one node", func(w *scene) {
			link(w, 1, 3)
			link(w, 2, 3)
		}, "[saturated-link notice]|100.0 MB/s each from n1 and n2 to n3|--mbps"},
		{"the links of one node", func(w *scene) { link(w, 1, 2, 3) }, "from n1, and"},
		{"the link to a node that has left", func(w *scene) { link(w, 1, 9) }, "from n1, and"},
		{"the busiest volume has large requests", func(w *scene) {
			w.another()
			w.another()
			w.load(2, 100, 1<<20, 50)
			w.load(3, 10, 4096, 50)
			w.from(2).Saturated = saturatedDisk(2)
		}, "limit v2 --mbps"},
	}, func(w *scene) { w.load(1, 100, 4096, 50) })
}

func TestWhyRequestsWaitForSeconds(t *testing.T) {
	burst := func(w *scene, disk raid.DiskID, agoNs int64) {
		h := w.from(raid.NodeID(disk))
		h.LastSaturated, h.LastSaturatedNs = saturatedDisk(disk), w.NowNs-agoNs
	}
	check(t, reported("saturated", "node-1"), []situation{
		{"no known cause", func(w *scene) { w.note(2).NowUs = 100 }, "[node-1-waits]|lost packets|clade drain n1"},
		{"another node is strained too", func(w *scene) { w.from(2).Starved = strainTimes }, "node-1-waits|!drain"},
		{"a slow disk", func(w *scene) { w.note(2).OthersUs = 100 }, "[node-1-waits]|disk 2 is slow"},
		{"a hard disk among SSDs", func(w *scene) { w.disk(1).Class = membership.ClassHDD }, "may be overloaded"},
		{"a saturated disk", func(w *scene) {
			w.another()
			w.load(1, 100, 4096, 1)
			w.load(2, 10, 4096, 1)
			w.vol(2).Data.Owner, w.from(2).Saturated = 2, saturatedDisk(2)
			burst(w, 2, 0)
		}, "[saturated-disks]|after 0s|!requests take"},
		{"a saturated disk, but requests are fast again", func(w *scene) {
			w.load(1, 100, 4096, 1)
			w.from(1).Waited, w.from(2).Saturated = 0, saturatedDisk(2)
		}, "[]"},
		{"a burst that has ended", func(w *scene) {
			w.from(2).Saturated = saturatedDisk(2)
			burst(w, 2, 1e9)
		}, "[]"},
		{"a burst long before", func(w *scene) { burst(w, 2, 60e9) }, "[node-1-waits]"},
		{"a burst on another node's volume", func(w *scene) {
			w.serve(1, 0, 4)
			w.vol(2).Data.Owner = 2
			burst(w, 4, 0)
		}, "[node-1-waits]"},
		{"the node is not up any more", func(w *scene) { w.node(1).Held = false }, "[node-1]"},
	}, func(w *scene) { w.from(1).Waited, w.from(1).WaitedNs = strainTimes, w.NowNs })
}

func TestOnlyALastingSaturationCounts(t *testing.T) {
	for name, saturation := range map[string]wire.Saturation{
		"disk": saturatedDisk(1), "link": {Peers: []raid.NodeID{2}, SentBytesPerSecond: 1},
		"core loop": {CoreLoop: true}, "quota": {CPUQuota: true},
	} {
		// The oldest load comes first, and x marks those with the saturation.
		for loads, lasting := range map[string]bool{
			"...x": false, "x...": false, "xx...": false, "..xx": true, ".xx.": true, "xx..": true, "xxxx": true,
		} {
			var s Strain
			for i, mark := range loads {
				load := &wire.Load{}
				if mark == 'x' {
					load.Saturation = saturation
				}
				s.Note(int64(i+1)*2e9, &wire.Heartbeat{Load: load}, 50e6)
			}
			var want wire.Saturation
			if lasting {
				want = saturation
			}
			if !reflect.DeepEqual(s.Saturated, want) || (lasting && !reflect.DeepEqual(s.LastSaturated, want)) {
				t.Errorf("%s in %q: %+v", name, loads, s.Overload)
			}
		}
	}
}
