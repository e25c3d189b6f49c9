package report

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

const gib = 1 << 30

// hearAll makes the view's node hear every node that holds a lease, each with all its disks.
func hearAll(w *View) *View {
	w.Heard, w.LeaseValid = nil, true
	for _, n := range w.State.Nodes {
		said := &wire.Heartbeat{Reach: w.Open, Settings: &wire.Settings{Spare: plan.DefaultSpareNs},
			Paths: []wire.PathReport{{Carrier: true, MTUOK: true}}}
		for _, peer := range w.State.Nodes {
			said.Peers = append(said.Peers, peer.ID)
		}
		if n.Held {
			w.Heard = append(w.Heard, Heard{Node: n.ID, Term: n.Term, AtNs: w.NowNs, Said: said})
		}
	}
	return w
}

func fullStatus(w *View) *Status {
	s := Judge(w)
	new(MoveWatch).Add(w, s)
	return s
}

func TestCapacityOfAKnownCluster(t *testing.T) {
	w := hearAll(movingCluster())
	w.State.Volumes[0].Data.Size = 80 * gib
	for i := range 3 { // a quarter of each shard is written
		w.Heard[i].Load = &wire.Load{Volumes: []wire.VolumeLoad{{Vol: 1, ShardsMiB: 40 << 10, WrittenMiB: 10 << 10}}}
	}
	c := fullStatus(w).Capacity
	// 60, 60, 60 and 100 GiB are free. An extent takes three disks, so each third is at most 90
	// GiB.
	want := "260 GiB usable of 400 GiB raw: 80 GiB allocated (20 GiB written), 180 GiB free; 80 GiB provisioned"
	if c.Text() != want || c.ParityBytes != 130*gib || c.UnusableBytes != 10*gib || c.Layout != "2+1" {
		t.Errorf("%s\n%+v", c.Text(), c)
	}
	w.State.Nodes[2].Held = false
	if down := fullStatus(hearAll(w)).Capacity; down.UsableBytes != c.UsableBytes {
		t.Errorf("with a node down: %s", down.Text())
	}
}

func TestCapacityShowsOvercommitment(t *testing.T) {
	w := hearAll(movingCluster())
	w.State.Volumes[0].Pool = &membership.Pool{SizeBytes: 1040 * gib, Parts: []uint64{80 * gib / raid.BlockBytes}}
	w.Volumes[0].Owned = &wire.VolumeReport{Pool: &wire.PoolReport{Bytes: 80 * gib, FreeBytes: 75 * gib}}
	c := fullStatus(w).Capacity
	if c.Overcommit != 4 || c.WrittenBytes != 5*gib || !strings.HasSuffix(c.Text(), "overcommitted 4.00x") {
		t.Errorf("%s\n%+v", c.Text(), c)
	}
}

func TestCapacityAddsUp(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := &membership.State{FeatureLevel: membership.MaxFeatureLevel, Shelf: 7}
		w := &View{State: s, Self: 1, Leader: 1}
		nodes := 3 + r.IntN(4)
		for n := range raid.NodeID(nodes) {
			s.Nodes = append(s.Nodes, membership.Node{ID: n + 1, Name: fmt.Sprint("n", n+1), Held: r.IntN(9) > 0})
			id := raid.DiskID(n + 1)
			s.Disks = append(s.Disks, membership.Disk{ID: id, Node: n + 1, CapacityMiB: 5000 + r.Uint64N(50_000),
				State: membership.DiskOK, Evacuating: r.IntN(9) == 0})
			w.Open, s.NextDisk = append(w.Open, id), id+1
		}
		for id := range raid.VolumeID(r.IntN(5)) {
			d := &raid.Volume{ID: id + 1, Layout: raid.Layout{K: 1 + r.IntN(2), M: r.IntN(2)}}
			extent := raid.Extent{Regions: 1 + r.Uint32N(1000)}
			for _, i := range slices.Sorted(slices.Values(r.Perm(nodes)[:d.Layout.Width()])) {
				extent.Shards = append(extent.Shards, raid.Placement{Disk: raid.DiskID(i + 1)})
				d.Members = append(d.Members, raid.Member{Disk: raid.DiskID(i + 1), InSync: true})
			}
			d.Extents, d.Size = []raid.Extent{extent}, extent.MiB(d.Layout)<<20
			s.Volumes = append(s.Volumes, &membership.Volume{Data: d, Slot: membership.Slot(id),
				Domain: membership.DomainNode})
			w.Volumes = append(w.Volumes, KnownVolume{})
		}
		status := fullStatus(hearAll(w))
		var raw, rawFree, allocated uint64
		for _, d := range status.Disks {
			raw, rawFree = raw+d.CapacityMiB<<20, rawFree+d.FreeMiB<<20
		}
		for _, v := range status.Volumes {
			allocated += v.SizeBytes
		}
		c := status.Capacity
		if c.RawBytes != raw || c.RawBytes != c.UsableBytes+c.ParityBytes+c.UnusableBytes ||
			c.AllocatedBytes != allocated || c.UsableBytes != c.AllocatedBytes+c.FreeBytes ||
			c.FreeBytes+c.UnusableBytes > rawFree {
			t.Fatalf("seed %d: %d raw bytes, %d of them free; %d allocated: %+v", seed, raw, rawFree, allocated, c)
		}
	}
}

func TestRebuildVerdict(t *testing.T) {
	for want, edit := range map[string]func(s *membership.State){
		"could be rebuilt":       func(*membership.State) {},
		"needs disks on 3 nodes": func(s *membership.State) { s.Disks = s.Disks[:3] },
		"too little space":       func(s *membership.State) { s.Disks[3].CapacityMiB = 39 << 10 },
		"has no redundancy":      func(s *membership.State) { s.Volumes[0].Data.Layout = raid.Layout{K: 3} },
		"too few disks left":     func(s *membership.State) { s.Disks[0].State = membership.DiskFailed },
	} {
		w := movingCluster()
		edit(w.State)
		r := fullStatus(hearAll(w)).Capacity.Rebuild
		if !strings.Contains(r.Text(), want) || r.Possible != (len(r.Volumes) == 0) ||
			strings.Contains(r.Text(), "add a ") ||
			strings.HasPrefix(r.Text(), "another") != (want == "too few disks left") {
			t.Errorf("want %q: %+v", want, r)
		}
	}
}

func TestVolumeIOFollowsAHandoff(t *testing.T) {
	w := hearAll(movingCluster())
	load := func(atSeconds int64, writes uint64) *wire.Load {
		io := wire.IOCounters{Write: wire.OpCounters{Ops: writes, Bytes: writes * 4096, LatencyNs: writes * 1e6}}
		return &wire.Load{AtNs: atSeconds * 1e9, Volumes: []wire.VolumeLoad{{Vol: 1, IO: io}}}
	}
	w.Heard[0].LoadBefore, w.Heard[0].Load = load(10, 1000), load(12, 1100)        // the previous owner
	w.Heard[1].LoadBefore, w.Heard[1].Load = &wire.Load{AtNs: 50e9}, load(52, 300) // the new one
	w.Heard[2].LoadBefore, w.Heard[2].Load, w.Heard[2].AtNs = load(1, 0), load(3, 50), -60e9
	want := VolumeIO{WriteIOPS: 200, WriteBytesPerSecond: 200 * 4096, WriteLatencyNs: 1e6, Writes: 1450,
		WriteBytes: 1450 * 4096}
	if got := Judge(w).Volumes[0].IO; *got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// Each disk has 10 GiB, and the first three hold 1 GiB each.
func TestWhichDisksCountAsCapacity(t *testing.T) {
	check(t, func(w *scene) string {
		c := Judge(w.View).Capacity
		return fmt.Sprintf("%d GiB at %s", c.UsableBytes/gib, c.Layout)
	}, []situation{
		{"all", unchanged, "^26 GiB at 2+1"},
		{"an empty disk that is away", func(w *scene) { w.kill(4) }, "^26 GiB"},
		{"a failed disk that will be replaced", func(w *scene) { w.fail(3) }, "^26 GiB"},
		{"not an empty disk that has failed", func(w *scene) { w.fail(4) }, "^20 GiB"},
		{"not a disk that is being evacuated", func(w *scene) { w.disk(4).Evacuating = true }, "^20 GiB"},
		{"no disk", func(w *scene) {
			for i := range w.State.Disks {
				w.State.Disks[i].Evacuating = true
			}
		}, "^2 GiB"},
		{"the most common layout", func(w *scene) {
			w.serve(1, 1)
			w.serve(1, 1)
		}, "at 1+1"},
		{"not the newest layout", func(w *scene) {
			w.another()
			w.serve(1, 1)
		}, "at 2+1"},
	})
}

func TestWhetherAFailedDiskCouldBeRebuilt(t *testing.T) {
	read := func(w *scene) string {
		s := fullStatus(w.View)
		r := s.Classes.Of(membership.ClassSSD, s.Capacity).Rebuild
		return fmt.Sprintf("%s; %s; %v", r.Summary(), r.Text(), r.Volumes)
	}
	check(t, read, []situation{
		{"yes", unchanged, "^a failed disk could be rebuilt; a failed disk could be rebuilt on the other disks"},
		{"a lost disk without data does not count", func(w *scene) {
			w.addDisk(4)
			w.fail(5)
		}, "^a failed disk could be rebuilt;"},
		{"no other disk", func(w *scene) { w.fail(4) }, "only once it is replaced;|no spare capacity (|[e7.1]"},
		{"a retiring node that is down is lost", func(w *scene) {
			w.kill(3)
			w.node(3).Draining, w.node(3).Retires = true, true
		}, "^another failed disk"},
		{"a detached disk is not lost", func(w *scene) {
			w.kill(3)
			w.disk(3).State = membership.DiskDetached
		}, "^a failed disk"},
		{"no parity", func(w *scene) {
			w.serve(1, 0, 1)
			w.serve(1, 0, 1)
		}, "^a failed disk could not be rebuilt: see|not be rebuilt: e7.2 (1+0) has no redundancy; [e7.2 e7.3]"},
		{"only in another class", func(w *scene) { w.twoClasses(false) },
			"^no spare capacity: see clade df; no spare capacity: if disk 1 failed"},
		{"a lack of parity outweighs that", func(w *scene) {
			w.serve(1, 0, 2)
			w.serve(1, 0, 3)
			w.twoClasses(false)
		}, "e7.2 (1+0) has no redundancy"},
		{"in its own class", func(w *scene) {
			w.addDisk(4)
			w.twoClasses(false)
		}, "^a failed disk could be rebuilt;"},
	})
	pending := Rebuild{Pending: true}
	expect(t, pending.Summary(), "^still checking")
}

func TestTheRebuildVerdictFollowsTheCluster(t *testing.T) {
	w, watch := newScene(t), &MoveWatch{}
	for _, possible := range []bool{true, false} {
		s := Judge(w.View)
		if watch.Add(w.View, s); s.Capacity.Rebuild.Possible != possible {
			t.Errorf("with %d disks: %+v", len(s.Disks), s.Capacity.Rebuild)
		}
		w.cluster.Apply(1, &membership.DiskRemove{Disk: 4})
	}
}
