package core

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"clade/aoe"
	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// BenchmarkReadFromCache is one node's whole walk of a burst of reads whose blocks are cached: intake, target, owner, answer.
func BenchmarkReadFromCache(b *testing.B) {
	l := runningLab(b, 3)
	l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 7)
	s.read(1, 0)
	owner := l.server(1)
	const burst = 32
	frames := make([]front.SANFrame, burst)
	for i := range frames {
		frames[i].Data = s.readRequest(1, 0)
	}
	answers := 0
	b.SetBytes(burst * 8 * aoe.SectorBytes)
	b.ReportAllocs()
	for b.Loop() {
		for i := range frames {
			frames[i].RxNs = l.now
		}
		owner.node.Frames(l.now, frames)
		answers += len(owner.node.Turn(l.now).Frames)
	}
	if answers < burst {
		b.Fatalf("%d answers", answers)
	}
	b.ReportMetric(float64(answers)/float64(b.N)/burst, "answers/frame")
}

// BenchmarkReadyOfIdleOwners is what a turn costs a node that owns many volumes of which nobody wants anything.
func BenchmarkReadyOfIdleOwners(b *testing.B) {
	l := runningLab(b, 3)
	for slot := range membership.Slot(60) {
		l.create(slot, 1, 1)
	}
	l.pass(second)
	n := l.box(1).node
	b.ReportAllocs()
	for b.Loop() {
		n.Turn(l.now)
	}
	b.ReportMetric(float64(len(n.Owners(l.now))), "owners")
}

// BenchmarkStatusOfLargeVolumes is what it costs to look at 8 volumes of 100 TiB, most of whose disks are missing.
func BenchmarkStatusOfLargeVolumes(b *testing.B) {
	n := largeVolumes(b)
	for b.Loop() {
		if st := report.Judge(n.View(second)); st.Disks[0].UsedMiB == 0 || len(st.Disks[0].NeededBy) != 8 {
			b.Fatalf("%+v", st.Disks[0])
		}
	}
}

// BenchmarkViewOfLargeVolumes is the part of that for which the node's volumes have to wait.
func BenchmarkViewOfLargeVolumes(b *testing.B) {
	n := largeVolumes(b)
	for b.Loop() {
		if w := n.View(second); len(w.Volumes) != 8 {
			b.Fatalf("%d volumes", len(w.Volumes))
		}
	}
}

// largeVolumes returns a node of a cluster with 8 volumes of 100 TiB. It can use its own disks alone.
func largeVolumes(b *testing.B) *Node {
	s := &membership.State{}
	must := func(c membership.Body) {
		data, err := membership.Encode(membership.Header{By: 1}, c)
		if r := s.Apply(s.Applied+1, data); err != nil || !r.OK() {
			b.Fatal(err, r.Err, r.Stop)
		}
	}
	info := func(i int) membership.NodeInfo {
		return membership.NodeInfo{Addr: fmt.Sprintf("n%d:7", i), MaxFeature: membership.MaxFeatureLevel, SANPaths: 1}
	}
	must(&membership.ClusterInit{Cluster: labCluster, Name: "lab", Shelf: labShelf, SectorCount: 8, Feature: membership.MaxFeatureLevel,
		NodeName: "n1", Node: info(1)})
	for i := 2; i <= 6; i++ {
		must(&membership.NodeJoin{Name: fmt.Sprint("n", i), Key: membership.UUID{byte(i)}, Node: info(i)})
	}
	for i := range 24 {
		must(&membership.DiskAdd{Node: raid.NodeID(i%6 + 1), UUID: membership.UUID{0xD, byte(i)}, CapacityMiB: 64 << 20, Label: "d"})
	}
	for slot := range membership.Slot(8) {
		must(&membership.Create{Slot: slot, Name: fmt.Sprint("v", slot), SizeBytes: 100 << 40, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 64 << 10}})
	}
	log := raft.NewMemoryStorage()
	if err := log.ApplySnapshot(&raftpb.Snapshot{Data: s.Snapshot(), Metadata: &raftpb.SnapshotMetadata{Index: new(s.Applied), Term: new(uint64(1)),
		ConfState: &raftpb.ConfState{Voters: []uint64{1}}}}); err != nil {
		b.Fatal(err)
	}
	n, err := New(1, Options{ID: 1, Cluster: labCluster, Shelf: labShelf, Storage: log, Info: info(1), Paths: 1})
	if err != nil {
		b.Fatal(err)
	}
	for _, d := range s.DisksOf(1) {
		n.DiskState(1, d, true, nil, "there")
	}
	return n
}
