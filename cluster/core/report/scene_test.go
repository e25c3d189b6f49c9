package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// scene is the view from n1 of a cluster that a test changes. It begins with four nodes, of which
// the first three vote. Node i has disk i, of 10 GiB. n1 serves e7.1 (v1), a 2+1 volume of 2 GiB on
// the first three disks. Status has nothing to report about that cluster.
type scene struct {
	*View
	cluster rackCluster
}

func newScene(t *testing.T) *scene {
	t.Helper()
	w := &scene{}
	w.build(t, "----", 1, 2, 3)
	w.serve(2, 1, 1, 2, 3)
	return w
}

// build replaces the cluster with one that has no volumes: see newRackCluster.
func (w *scene) build(t *testing.T, racks string, voters ...raid.NodeID) {
	t.Helper()
	w.cluster = newRackCluster(t, racks, voters...)
	s := w.cluster.State
	s.Moving = membership.Moving{Declined: true}
	for i := range s.Nodes {
		s.Nodes[i].MaxFeature = membership.MaxFeatureLevel
	}
	w.View = hearAll(&View{State: s, Self: 1, Leader: 1, Addr: s.Nodes[0].Addr, Open: s.Working(), NowNs: hourNs,
		Reach: s.Working(), SAN: SANView{Paths: 1}, ClusterTime: ClusterTime{WallMs: 20_000*testDayMs + testDayMs/2}})
	for _, h := range w.Heard { // a node is not its own peer
		h.Said.Peers = matching(h.Said.Peers, func(id raid.NodeID) bool { return id != h.Node })
	}
}

// racks starts again with other nodes, and a volume with k data and m parity shards on some disks.
func (w *scene) racks(racks string, k, m int, disks ...raid.DiskID) {
	w.build(w.cluster.T, racks)
	w.serve(k, m, disks...)
}

func (w *scene) serve(k, m int, disks ...raid.DiskID) {
	w.cluster.serve(k, m, disks...)
	w.Volumes = append(w.Volumes, KnownVolume{})
}

// another adds a volume like the first one.
func (w *scene) another() { w.serve(2, 1, 1, 2, 3) }

func (w *scene) node(id raid.NodeID) *membership.Node    { return w.State.Node(id) }
func (w *scene) disk(id raid.DiskID) *membership.Disk    { return w.State.Disk(id) }
func (w *scene) vol(id raid.VolumeID) *membership.Volume { return w.State.Volume(id) }
func (w *scene) from(id raid.NodeID) *Heard              { return &w.Heard[id-1] }
func (w *scene) said(id raid.NodeID) *wire.Heartbeat     { return w.from(id).Said }
func (w *scene) path(id raid.NodeID) *wire.PathReport    { return &w.said(id).Paths[0] }

// below lowers the feature level to the last one without a capability.
func (w *scene) below(c membership.Capability) { w.State.FeatureLevel = int(c) - 1 }

// report returns what n1 reports as the owner of a volume.
func (w *scene) report(id raid.VolumeID) *wire.VolumeReport {
	known := &w.Volumes[id-1]
	known.Owned = cmp.Or(known.Owned, &wire.VolumeReport{Vol: id})
	return known.Owned
}

// thin makes a volume thin, with a size of 100 GiB, and returns the report on its allocated space.
func (w *scene) thin(id raid.VolumeID) *wire.PoolReport {
	if w.report(id).Pool == nil {
		w.vol(id).Pool = &membership.Pool{SizeBytes: 100 * gib, Parts: []uint64{2 * gib / raid.BlockBytes}}
		w.report(id).Pool = &wire.PoolReport{Bytes: 2 * gib, FreeBytes: gib}
	}
	return w.report(id).Pool
}

// note returns what a disk's node says about the disk.
func (w *scene) note(id raid.DiskID) *wire.DiskNote {
	notes := &w.Notes
	if node := w.disk(id).Node; node != w.Self {
		notes = &w.said(node).Notes
	}
	if NoteOn(*notes, id) == nil {
		*notes = append(*notes, wire.DiskNote{Disk: id})
	}
	return NoteOn(*notes, id)
}

// kill takes nodes down, ten minutes ago. Their disks still count as in sync.
func (w *scene) kill(nodes ...raid.NodeID) {
	for _, id := range nodes {
		w.node(id).Held = false
		w.node(id).Term++
		w.from(id).AtNs = w.NowNs - 10*minuteNs
	}
}

// isolate leaves n1 without the other nodes, and so without a leader and a lease.
func (w *scene) isolate() {
	w.Leader, w.LeaseValid = 0, false
	w.kill(2, 3, 4)
}

// cut ends the connection between two nodes.
func (w *scene) cut(a, b raid.NodeID) {
	for _, end := range [][2]raid.NodeID{{a, b}, {b, a}} {
		said := w.said(end[0])
		said.Peers = matching(said.Peers, func(id raid.NodeID) bool { return id != end[1] })
		said.Reach = said.Reach.Minus(w.State.DisksOf(end[1]))
	}
}

// unplug makes disks disappear from their nodes.
func (w *scene) unplug(disks ...raid.DiskID) {
	w.Open, w.Reach = w.Open.Minus(disks), w.Reach.Minus(disks)
	for _, h := range w.Heard {
		h.Said.Reach = h.Said.Reach.Minus(disks)
	}
}

// addDisk gives a node an empty disk of 10 GiB. The first one gets the number 5.
func (w *scene) addDisk(node raid.NodeID) {
	id := w.State.NextDisk
	w.cluster.Must(1, &membership.DiskAdd{Node: node, UUID: membership.UUID{99, byte(id)}, CapacityMiB: 10 << 10,
		Label: "/dev/new"})
	w.Open = w.Open.With(id)
	for _, h := range w.Heard {
		h.Said.Reach = h.Said.Reach.With(id)
	}
}

// stale lets all volumes continue without some disks.
func (w *scene) stale(disks ...raid.DiskID) {
	for _, v := range w.State.Volumes {
		for i := range v.Data.Members {
			if m := &v.Data.Members[i]; slices.Contains(disks, m.Disk) {
				m.InSync, m.Stale = false, 1
			}
		}
	}
}

// fail marks disks as failed, and lets all volumes continue without them.
func (w *scene) fail(disks ...raid.DiskID) {
	for _, id := range disks {
		w.disk(id).State = membership.DiskFailed
	}
	w.stale(disks...)
}

// stall leaves a volume without a node that serves it.
func (w *scene) stall(id raid.VolumeID) { w.vol(id).Data.Active = false }

// group makes volumes the members of the group vm.
func (w *scene) group(volumes ...raid.VolumeID) *membership.Group {
	w.cluster.Must(1, &membership.GroupCreate{Name: "vm", Volumes: volumes})
	return w.State.Groups.Named("vm")
}

// wait lets time pass, in which the nodes that are up send heartbeats.
func (w *scene) wait(ns int64) {
	w.NowNs += ns
	for i := range w.Heard {
		if h := &w.Heard[i]; w.node(h.Node).Held {
			h.AtNs = w.NowNs
		}
	}
}

// situation is a named change to a scene, and the phrases that an operator then reads: see expect.
type situation struct {
	name    string
	arrange func(w *scene)
	want    string
}

// check runs each situation on a new scene, after the steps that all situations share.
func check(t *testing.T, read func(*scene) string, situations []situation, shared ...func(*scene)) {
	t.Helper()
	for _, c := range situations {
		t.Run(c.name, func(t *testing.T) {
			w := newScene(t)
			for _, step := range shared {
				step(w)
			}
			c.arrange(w)
			expect(t, read(w), c.want)
		})
	}
}

func unchanged(*scene) {}

// expect checks a text for phrases, which are separated by "|". A phrase that begins with "!" must
// be absent. "^" and "$" in a phrase stand for the beginning and the end of the text.
func expect(t *testing.T, text, phrases string) {
	t.Helper()
	for phrase := range strings.SplitSeq(phrases, "|") {
		words, absent := strings.CutPrefix(phrase, "!")
		if strings.Contains("^"+text+"$", words) == absent {
			t.Errorf("want %q in:\n%s", phrase, text)
			return
		}
	}
}

// wording is a named text, and the phrases that it must have.
type wording struct{ name, text, want string }

func checkWordings(t *testing.T, wordings []wording) {
	t.Helper()
	for _, c := range wordings {
		t.Run(c.name, func(t *testing.T) { expect(t, c.text, c.want) })
	}
}

// listing begins with the health and a sorted list of all problems and notices, as in
// "down [disk-3, two-nodes choice, volume-1 urgent from disk-3]". Their texts follow. Topics narrow
// the list to the keys that contain one of them.
func listing(s *Status, topics ...string) string {
	var heads []string
	texts := ""
	for i, p := range slices.Concat(s.Problems, s.Notices) {
		inKey := func(topic string) bool { return strings.Contains(p.Key, topic) }
		if len(topics) > 0 && !slices.ContainsFunc(topics, inKey) {
			continue
		}
		head := p.Key
		switch {
		case p.Urgent:
			head += " urgent"
		case p.Quiet != "":
			head += " " + string(p.Quiet)
		case i >= len(s.Problems):
			head += " notice"
		}
		if p.Cause != "" {
			head += " from " + p.Cause
		}
		heads = append(heads, head)
		texts += fmt.Sprintf("\n%s -> %s (alerts after %s)", p.What, p.Do, SecondsText(float64(p.PatienceNs)/1e9))
	}
	slices.Sort(heads)
	return fmt.Sprintf("%s [%s]%s", s.Health, strings.Join(heads, ", "), texts)
}

// reported reads the listing of a scene.
func reported(topics ...string) func(*scene) string {
	return func(w *scene) string { return listing(Judge(w.View), topics...) }
}

// reportedWithMoves is reported with what MoveWatch adds.
func reportedWithMoves(topics ...string) func(*scene) string {
	return func(w *scene) string { return listing(fullStatus(w.View), topics...) }
}

// shown reads a part of the status as scripts do, in JSON, but without the quotation marks.
func shown(part func(*Status) any) func(*scene) string {
	return func(w *scene) string { return w.plainJSON(part(Judge(w.View))) }
}

func (w *scene) plainJSON(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		w.cluster.T.Fatal(err)
	}
	return strings.NewReplacer(`\"`, "", `"`, "").Replace(string(text))
}

// lastVolume is the part of the status that most tests of volumes read.
func lastVolume(s *Status) any { return s.Volumes[len(s.Volumes)-1] }
