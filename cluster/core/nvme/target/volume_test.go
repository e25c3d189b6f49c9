package target_test

import (
	"testing"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/raid"
)

func TestAFencedHostFailsOnEveryPath(t *testing.T) {
	w, a := granted(t)
	b := w.connect(web1, 1, 0)
	survivor := w.connect(web2, 0, 0)
	survivor.write(2)
	w.Nodes[1].SetLease(w.NowNs, false)
	waiting := a.sendRead()
	w.Volume.Attachments = []target.Attachment{web2}
	w.Publish()
	a.io.expect(waiting, nvme.InternalPathError)
	same(t, b.renew(), nvme.NoticeANA)
	for _, p := range []*path{a, b} {
		same(t, p.ana(), nvme.Optimized)
		p.io.expect(p.sendRead(), nvme.AccessDenied)
		p.io.expect(p.sendWrite(3), nvme.AccessDenied)
	}
	survivor.io.expect(survivor.sendWrite(4), nil)
}

func TestAnEndedNameNeverReturns(t *testing.T) {
	for _, change := range []func(*target.Volume){
		func(v *target.Volume) { v.Attachments[0].Index++ },
		func(v *target.Volume) { v.Rollbacks++ },
	} {
		w, p := granted(t)
		old := w.adminConnect(web1)
		change(&w.Volume)
		w.Publish()
		p.io.expect(p.sendWrite(2), nvme.AccessDenied)
		w.dial(0).login(old, web1.Key, nvme.ConnectInvalidHost)
		w.connect(w.Volume.Attachments[0], 0, 0).write(3)
	}
}

func TestALaggingNodeRefusesNobody(t *testing.T) {
	w := newWorld(t)
	w.Nodes[1].Lagging = true
	w.Volume.Attachments[0].Key = nvme.NewKey([32]byte{2})
	w.Volume.Attachments[1].Index++
	w.Publish()
	for _, a := range w.Volume.Attachments {
		w.dial(1).login(w.adminConnect(a), a.Key, errClosed)
	}
	w.Nodes[1].Lagging = false
	for _, a := range w.Volume.Attachments {
		w.dial(1).login(w.adminConnect(a), a.Key, nil)
	}
}

func TestALaggingNodeReportsNoOldSize(t *testing.T) {
	w := newWorld(t)
	p := w.connect(web1, 1, 0)
	n := w.Nodes[1]
	n.Lagging = true
	identify := nvme.NewIdentify(nvme.IdentifyNamespace)
	before := p.admin.send(identify, nil)
	w.tick()
	w.Grow(volumeBytes)
	after := p.admin.send(identify, nil)
	first := n.BarrierID
	n.BarrierPassed(w.NowNs, first)
	p.admin.expect(before, nil)
	n.BarrierPassed(w.NowNs, first) // a duplicate
	n.Lagging = false
	namespace, _ := nvme.ParseNamespace(p.admin.expect(after, nil))
	same(t, namespace.Blocks*nvme.BlockBytes, 2*volumeBytes)
}

func TestTheOwnerRepeatsTheSize(t *testing.T) {
	w, owner := granted(t)
	other := w.connect(web1, 1, 0)
	w.Grow(volumeBytes)
	w.tick()
	same(t, owner.renew(), nvme.NoticeNamespace)
	same(t, other.renew(), nvme.NoticeNamespace)
	w.run(15 * second)
	same(t, owner.renew(), nvme.NoticeNamespace)
	w.Move(0)
	w.tick()
	same(t, owner.renew(), nvme.NoticeNamespace)
	same(t, other.renew(), 0)
}

// BenchmarkKeepAlive is all the work that 4,096 idle attachments cause, 1,600 times a second.
func BenchmarkKeepAlive(b *testing.B) {
	w := newWorld(b)
	w.keepAliveMs = 3600_000
	var paths []*path
	for id := range raid.VolumeID(4096) {
		w.Volume.ID = id
		paths = append(paths, w.connect(web2, 0, 0))
	}
	pdu := nvme.NewCommand(nvme.OpKeepAlive).PDU(1, nil)
	var out []target.Output
	for i := 0; b.Loop(); i++ {
		w.NowNs += ms / 2
		w.Nodes[0].Receive(w.NowNs, paths[i%len(paths)].admin.id, w.NowNs, pdu)
		if out = w.Nodes[0].Turn(w.NowNs, out[:0]); len(out) != 1 {
			b.Fatal(out)
		}
	}
}

func TestADeletedVolumeFailsItsHosts(t *testing.T) {
	w, p := granted(t)
	for range 2 {
		w.Nodes[0].RemoveVolume(w.NowNs, w.Volume.ID)
		p.io.expect(p.sendWrite(2), nvme.AccessDenied)
	}
}

func TestTheEndOfAHandoffEndsTheDelayOfPathErrors(t *testing.T) {
	for name, c := range map[string]struct {
		event  func(*world)
		prompt bool
	}{
		"this node is active again": {func(w *world) { w.Move(0) }, true},
		"another node is the owner": {func(w *world) { w.Move(1) }, true},
		"an unrelated change":       {func(*world) {}, false},
		"the handoff has begun":     {func(w *world) { w.Epoch = 0 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			id := p.sendWrite(2)
			w.answerLast(hostio.Result{Status: hostio.Dropped})
			c.event(w)
			w.Publish()
			w.tick()
			_, answered := p.io.poll(id)
			same(t, answered, c.prompt)
		})
	}
}
