package front

import (
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid/blockmap"
)

// newExport returns a snapshot in slot 2, whose first sector holds 1. That of its volume holds 2.
func newExport(t *testing.T) (*node, *Volume) {
	n := newNode(t, thin)
	n.ask(n.write(0, 8, 1))
	export := n.export(2)
	n.ask(n.write(0, 8, 2))
	n.ask(n.identify())
	return n, export
}

func (n *node) makeReplica() {
	link := blockmap.Link{ID: [16]byte{1}, Role: blockmap.Replica}
	n.v.Map.Ask(func(k *blockmap.Keeper, token uint64) {
		k.Edit(token, func(*blockmap.Result) (*blockmap.Edit, error) { return &blockmap.Edit{Link: link}, nil })
	}, func(blockmap.Result) {})
	n.run(10 * ms)
}

func TestAnExportedSnapshotIsAReadOnlyVolume(t *testing.T) {
	n, export := newExport(t)
	n.run(3 * second)
	if n.fr.InUse(n.v.ID) {
		t.Error("the volume is in use although no host has it open")
	}
	if old, live := n.firstByte(n.read(0).at(export)), n.firstByte(n.read(0).byTool().padded()); old != 1 || live != 2 {
		t.Errorf("the snapshot holds %d, and the volume %d", old, live)
	}
	if got := n.ask(n.write(0, 1, 3).at(export)); got != failure || !n.fr.InUse(n.v.ID) {
		t.Errorf("a write ends with %s; the reader counts for the volume: %v", got, n.fr.InUse(n.v.ID))
	}
	n.v = export
	write := n.submit(Request{Op: OpWrite, Bytes: 512})
	n.run(10 * ms)
	if got := n.result(write).Status; got != hostio.Invalid {
		t.Errorf("an NVMe write has the status %d", got)
	}
}

func TestAnExportFollowsItsVolume(t *testing.T) {
	for name, c := range map[string]struct {
		event                func(n *node)
		inFlight, afterwards string
		joined               bool
	}{
		"another export":    {func(n *node) { n.export(3) }, success, success, true},
		"a new epoch":       {func(n *node) { n.moveTo(n.v, 1) }, silence, success, true},
		"a failover":        {func(n *node) { n.moveTo(n.v, 2) }, silence, silence, false},
		"the host's detach": {func(n *node) { n.attach(otherAoEHost) }, success, failure, true},
		"the export's removal": {func(n *node) {
			n.commit(&membership.UnexportSnapshot{Vol: n.v.ID, ID: n.v.Conf.Exports[0].ID})
		}, silence, silence, false},
	} {
		n, export := newExport(t)
		read := n.send(n.read(0).at(export))
		c.event(n)
		n.run(20 * ms)
		n.expect(name, read, c.inFlight)
		if got := n.ask(n.read(0).at(export)); got != c.afterwards || n.joined[read.dst()] != c.joined {
			t.Errorf("%s: a later read ends with %s, joined: %v", name, got, n.joined[read.dst()])
		}
	}
}

func TestReadsOfAllExportsWaitForATakeover(t *testing.T) {
	n, first := newExport(t)
	second := n.export(3)
	n.moveTo(n.v, 1)
	n.sent = nil
	n.turn()
	reads := []frame{n.send(n.read(0).at(first)), n.send(n.read(0).at(second))}
	n.run(20 * ms)
	for _, read := range reads {
		n.expect("an early read", read, success)
	}
	if got := n.announcements(second); len(got) != 1 {
		t.Errorf("an export is announced at %v", got)
	}
}

func TestAnExportAdmitsReadsOnlyWhileItsVolumeDoes(t *testing.T) {
	for name, stop := range map[string]func(n *node){
		"a handoff": func(n *node) { n.handOff(2) },
		"a full queue": func(n *node) {
			for i := range uint64(2) {
				n.submit(Request{Op: OpWrite, Offset: (i + 1) * SubmitBytesMax, Bytes: SubmitBytesMax})
			}
		},
	} {
		n, export := newExport(t)
		n.owners.QueueBytesMax = 2 * SubmitBytesMax
		n.moveTo(n.v, 1)
		n.run(10 * ms)
		n.ask(n.write(8, 8, 1)) // loads the block map
		n.diskStuck = true
		n.send(n.read(0)) // keeps the old owner busy
		n.turn()
		stop(n)
		n.turn()
		n.send(n.read(0).at(export))
		if n.fr.Stats.Reads != 1 {
			t.Errorf("%s: %d reads are admitted", name, n.fr.Stats.Reads)
		}
	}
}

func TestANewExportAsksForAnotherTurnOfItsOwner(t *testing.T) {
	n, _ := newExport(t)
	x := n.v.Conf.Exports[0]
	n.commit(&membership.UnexportSnapshot{Vol: n.v.ID, ID: x.ID})
	n.commit(&membership.ExportSnapshot{Vol: n.v.ID, Epoch: n.v.Epoch, ID: n.State.NextVolume, Slot: 3,
		Snapshot: x.Snapshot, Name: x.Name, SizeBytes: x.SizeBytes})
	if !n.fr.Open(n.v) {
		t.Error("the export's early reads would wait for the next tick")
	}
}

func TestAnExportNeedsAFreeSlot(t *testing.T) {
	n := newNode(t, thin)
	n.snapshot(wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: "a"})
	reply := n.snapshot(wire.SnapshotRequest{Op: wire.SnapshotShow, Name: "a", Slot: new(1)})
	if !strings.Contains(reply.Err, `"v1"`) {
		t.Errorf("the reply is %q", reply.Err)
	}
}

func TestAReplicaAdmitsNoHost(t *testing.T) {
	n := newNode(t, thin)
	n.limit()
	n.send(n.read(0))
	waiting := n.send(n.write(8, 1, 1))
	n.makeReplica()
	n.run(100 * ms)
	if n.outcome(waiting) != silence || n.ask(n.ata(aoe.ATAZeroExt, 0, 8)) != failure || n.fr.Stats.Writes > 0 {
		t.Errorf("%d writes are admitted", n.fr.Stats.Writes)
	}
}

func TestASnapshotCannotBeDeletedWhileItIsExported(t *testing.T) {
	n, _ := newExport(t)
	remove := wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: n.v.Conf.Exports[0].Name}
	exported := n.snapshot(remove)
	n.commit(&membership.UnexportSnapshot{Vol: n.v.ID, ID: n.v.Conf.Exports[0].ID})
	if unexported := n.snapshot(remove); exported.Err == "" || unexported.Err != "" {
		t.Errorf("while it is exported: %q, afterwards: %q", exported.Err, unexported.Err)
	}
}

func TestAReadOfAnExportWakesItsVolume(t *testing.T) {
	n, export := newExport(t)
	n.run(3 * second)
	n.send(n.read(0).at(export))
	if got := n.activity(); got != "works" || n.fr.Open(n.v) {
		t.Errorf("the volume %s, or claims to have admitted waiting frames", got)
	}
}
