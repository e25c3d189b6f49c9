package core

import (
	"bytes"
	"encoding/binary"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/replication"
	"clade/raid"
)

func (q *nvmeQueue) fetch(cmd nvme.Command) []byte {
	q.box.lab.t.Helper()
	_, data, err := q.exchange(cmd, nil)
	if err != nil {
		q.box.lab.t.Fatal(err)
	}
	return data
}

func (p *nvmePath) accessible() bool {
	state, _ := nvme.ParseANALog(p.admin.fetch(nvme.NewGetLog(nvme.LogANA, 0, nvme.ANALogBytes)))
	return state != nvme.Inaccessible
}

func TestEveryNodeReportsAVolumesUsageToHosts(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	p := l.server(1).path(vol)
	for i := range uint64(16) {
		p.write(128*i, 1, nvme.Success)
	}
	p.mustRead(0, 1)
	l.pass(3 * second)
	for _, b := range l.boxes {
		admin := b.path(vol).admin
		ns, _ := nvme.ParseNamespace(admin.fetch(nvme.NewIdentify(nvme.IdentifyNamespace)))
		used := ns.UsedBlocks * nvme.BlockBytes
		if used != b.status().Volumes[0].Space.UsedBytes || used < 1<<20 || used > 2<<20 || !ns.Physical4K {
			t.Errorf("node %d: %+v", b.id, ns)
		}
		health := admin.fetch(nvme.NewGetLog(nvme.LogHealth, 0, 512))
		for offset, want := range map[int]uint16{1: 293, 32: 1, 48: 3, 64: 1, 80: 16} {
			if got := binary.LittleEndian.Uint16(health[offset:]); got != want {
				t.Errorf("node %d: the health log has %d at byte %d, want %d", b.id, got, offset, want)
			}
		}
	}
}

// Identify Namespace declares this. The owner dies at each stage of a write.
func TestAnAlignedBlockIsWrittenWholeOrNotAtAll(t *testing.T) {
	block := nvme.Range{Count: raid.BlockBytes / nvme.BlockBytes}
	outcomes := map[byte]bool{}
	for _, afterNs := range []int64{0, ms / 10, ms / 2, ms, 2 * ms, 20 * ms} {
		l, vol, _ := nvmeLab(t)
		owner := l.server(1)
		p := owner.path(vol)
		p.write(0, 1, nvme.Success)
		p.io.send(nvme.NewIO(nvme.OpWrite, block), bytes.Repeat([]byte{2}, raid.BlockBytes))
		l.pass(afterNs)
		owner.kill()
		l.until("another node serves", func() bool { return l.server(1) != nil })
		p = l.server(1).path(vol)
		version := p.io.fetch(nvme.NewIO(nvme.OpRead, block))[0]
		p.mustRead(0, version)
		outcomes[version] = true
	}
	if !outcomes[1] || !outcomes[2] || len(outcomes) != 2 {
		t.Errorf("the block had the versions %v", outcomes)
	}
}

// Linux then creates the device at the promotion, and finds its partitions.
func TestAReplicaIsInaccessibleUntilItsPromotion(t *testing.T) {
	l, vol, s := nvmeLab(t)
	k := l.link(vol, 2)
	s.put(1, 0, 7)
	k.pull(1)
	l.must(1, attach(k.vols[1], "web"))
	l.pass(100 * ms)
	next := l.box(l.server(2).id%3 + 1)
	p := next.path(k.vols[1])
	l.handoff(k.vols[1], next.id)
	l.pass(second)
	page := p.admin.fetch(nvme.NewGetLog(nvme.LogANA, 0, nvme.ANALogBytes))
	if changes := page[0]; l.server(2) != next || p.accessible() || changes != 0 {
		t.Fatalf("the replica is or was accessible: %x", page)
	}
	p.write(0, 9, nvme.PathInaccessible)

	demoted := l.server(1).path(vol)
	k.order(0, replication.Request{Op: replication.OpDemote, Force: true})
	demoted.write(0, 9, nvme.AccessDenied)
	k.pull(1)
	if _, err := replication.Promote(k.owner(1), k.askOther(1)); err != nil {
		t.Fatal(err)
	}
	if !p.accessible() || p.admin.answers[p.event] == nil || l.server(1).path(vol).accessible() {
		t.Fatal("the host has not learned of the switchover")
	}
	p.mustRead(0, 7)
	p.write(0, 8, nvme.Success)
}
