package front

import (
	"testing"

	"clade/aoe"
	"clade/cluster/core/lease"
	"clade/membership"
	"clade/raid"
	"clade/raid/owner"
	"clade/raid/raidtest"
)

// leased returns a valid lease in a single-node cluster.
func leased(t *testing.T, nowNs int64) *lease.Lease {
	t.Helper()
	s := &membership.State{Nodes: []membership.Node{{ID: 1, Term: 1, Held: true}}, Voters: membership.Voters{Cur: []raid.NodeID{1}, LV: 1}}
	l := lease.New(0, lease.VoterOptions{Node: 1}, nil, 0)
	l.Booted(&membership.Result{Term: 1})
	l.StoreTerm(1)
	l.TermStored(1, s.Voters)
	if ack, ok := l.Heartbeat(nowNs, s, l.Beat(nowNs)); !ok || l.Ack(nowNs, ack) || !l.Valid(nowNs) {
		t.Fatal("the node has no lease")
	}
	return &l
}

// served returns a Front whose node has taken over its only volume.
func served(t *testing.T, slot membership.Slot, record *lease.Record) (*Front, *Volume) {
	t.Helper()
	fr, v, _ := servedWithDisk(t, slot, record)
	return fr, v
}

// servedWithDisk also returns a function that lets the owner and its disk finish their work.
func servedWithDisk(t *testing.T, slot membership.Slot, record *lease.Record) (*Front, *Volume, func()) {
	t.Helper()
	s := &membership.State{}
	must := func(c membership.Body) {
		t.Helper()
		data, err := membership.Encode(membership.Header{By: 1}, c)
		if r := s.Apply(s.Applied+1, data); err != nil || !r.OK() {
			t.Fatal(err, r.Err, r.Stop)
		}
	}
	info := membership.NodeInfo{Addr: "n1:7", MaxFeature: membership.MaxFeatureLevel, SANPaths: 1}
	must(&membership.ClusterInit{Cluster: membership.UUID{1}, Name: "lab", Shelf: 7, SectorCount: 16, Feature: membership.MaxFeatureLevel,
		NodeName: "n1", Node: info})
	must(&membership.DiskAdd{Node: 1, UUID: membership.UUID{2}, CapacityMiB: 1 << 10, Label: "d"})
	must(&membership.Create{Slot: slot, Name: "v", SizeBytes: 64 << 20, Layout: raid.Layout{K: 1, UnitBytes: 4 << 10}})
	must(&membership.NodeBoot{Node: 1, Info: info, Physical: true})
	must(&membership.Takeover{Vol: 1, Next: 1, Node: 1, Term: s.Node(1).Term})

	fr := New(Config{Node: 1, Paths: 1, CacheBytes: 1 << 20}, record)
	fr.Tick(10 * second)
	fr.Known.FrameBytes, fr.Known.State = []int{0}, s
	fr.Known.Addresses, fr.Known.SectorCount = s.Addresses(), s.SectorCount
	v := fr.Add(s.Volumes[0])
	fr.Change(v, s.Volumes[0], true)
	fr.Take(v, owner.Config{})
	v.Owner.Connected(fr.now, 1, true)
	disk := raidtest.New(1)
	work := func() {
		for range 20 {
			fx := v.Owner.Turn()
			for _, c := range fx.Done {
				v.Completed(c)
			}
			for _, r := range fx.Requests {
				if reply := disk.Handle(r); reply != nil {
					v.Owner.Reply(fr.now, reply)
				}
			}
			for _, c := range fx.Proposals {
				must(&membership.VolumeCommand{VolumeCommand: c})
				fr.Change(v, s.Volumes[0], false)
				v.Owner.SetVolume(fr.now, v.Conf.Data)
			}
		}
	}
	work()
	v.Active(fr.now)
	if !v.Serving() {
		t.Fatalf("the volume is not served: %+v", v.Owner.Status())
	}
	return fr, v, work
}

// request returns a request for one sector.
func (v *Volume) request(lba uint64, command uint8) []byte {
	f := aoe.AppendATARequest(nil, aoe.Header{Dst: v.macs[0][0], Src: aoe.MAC{2, 1}, Shelf: 7,
		Slot: v.Conf.Slot.Minor(), Tag: [4]byte{1}},
		aoe.ATA{AFlags: aoe.AFlagExtended, LBA: lba, Sectors: 1, Command: command})
	if command == aoe.ATAWriteExt {
		f = append(f, make([]byte, raid.SectorBytes)...)
	}
	return f
}

// The order of the two is unknown: the direct write may be newer, or duplicate a write that the
// previous owner has acknowledged.
func TestAPassedWriteGivesWayToOneThatCameHere(t *testing.T) {
	fr, v := served(t, 1, &lease.Record{})
	frame := func(lba uint64) earlyFrame { return earlyFrame{rxNs: fr.now, data: v.request(lba, aoe.ATAWriteExt)} }
	v.early = []earlyFrame{frame(0)}
	v.handoff.epoch, v.handoff.frames = v.Epoch-1, []earlyFrame{frame(0), frame(64)}
	if got := fr.takeForwarded(v); len(got) != 1 || got[0].data[aoe.HeaderBytes+4] != 64 {
		t.Errorf("%d forwarded writes are executed, want only the one without overlap", len(got))
	}
}

// An apparent retransmission may be a new read, whose sender expects a write that committed after
// the first read.
func TestARetransmittedReadSeesNewCommits(t *testing.T) {
	fr, v := served(t, 1, &lease.Record{})
	first, again := v.request(0, aoe.ATAReadExt), v.request(0, aoe.ATAReadExt)
	again[23]++ // its tag
	var waiting, repeat Request
	waiting.setFrame(v, &SANFrame{Data: first, RxNs: fr.now - repeatNs}, &aoe.Action{Kind: aoe.ActionRead, Sectors: 1})
	repeat.setFrame(v, &SANFrame{Data: again, RxNs: fr.now}, &aoe.Action{Kind: aoe.ActionRead, Sectors: 1})
	fr.accept(v, &waiting)
	i, _ := fr.tokens.like(v, &waiting)
	fr.tokens.rows[i].seen--
	if fr.repeats(v, &repeat) {
		t.Error("a read issued after a commit is merged with a read from before it")
	}
	fr.tokens.rows[i].seen++
	if !fr.repeats(v, &repeat) || fr.tokens.rows[i].frame.header != aoe.ATAHeader(again) {
		t.Error("a retransmitted read is executed twice")
	}
}

// A node may run one Front per CPU. Their state is separate, but all stop responding when the lease
// ends.
func TestFrontsShareOnlyTheLease(t *testing.T) {
	l := leased(t, 10*second)
	first, one := served(t, 1, &l.Record)
	second, two := served(t, 2, &l.Record)
	ask := func(fr *Front, v *Volume) int {
		fr.Frame(&SANFrame{RxNs: fr.now, Data: v.request(0, aoe.ATAIdentify)})
		return len(fr.Turn(fr.now, nil))
	}
	for _, fr := range []*Front{first, second} { // announcements
		fr.Turn(fr.now, nil)
	}
	if a, b := ask(first, one), ask(second, two); a != 1 || b != 1 {
		t.Errorf("the first gives %d answers, the second %d", a, b)
	}
	if n := ask(first, two); n != 0 {
		t.Errorf("the first gives %d answers for a volume of the second", n)
	}
	if a, b := first.Clients.Of(first.now, one), second.Clients.slots[1].rows; len(a) != 0 || len(b) != 0 {
		t.Errorf("a host that only sent IDENTIFY counts as a client: %+v, %+v", a, b)
	}
	l.End()
	if a, b := ask(first, one), ask(second, two); a+b != 0 || first.Stats.DropClosed != 1 || second.Stats.DropClosed != 1 {
		t.Errorf("without a lease they give %d and %d answers", a, b)
	}
}
