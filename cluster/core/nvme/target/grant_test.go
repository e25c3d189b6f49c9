package target_test

import (
	"testing"

	"clade/cluster/core/nvme"
)

func TestGhostWriteAfterOwnershipReturns(t *testing.T) {
	w, a := granted(t)
	b := w.connect(web1, 1, 0)
	a.io.delayed = true
	a.sendWrite(2)
	w.Nodes[0].Lagging = true // it never sees that another node was the owner
	w.Move(1)
	b.write(2)
	b.write(3)
	w.Nodes[0].Lagging = false
	w.Move(0)
	a.io.deliver(1)
	w.expectVersion(3)
}

func TestGhostWriteOnAnAbandonedConnection(t *testing.T) {
	for listener := range 2 {
		w, abandoned := granted(t)
		abandoned.io.delayed = true
		abandoned.sendWrite(2)
		p := w.connect(web1, 0, listener)
		p.write(2)
		p.write(3)
		abandoned.io.deliver(1)
		w.expectVersion(3)
		p.write(4)
	}
}

func TestNoGrantBeforeTheActivation(t *testing.T) {
	w, p := granted(t)
	w.Epoch = 0
	w.Publish()
	p.io.expect(p.sendWrite(2), nvme.InternalPathError)
	same(t, p.renew(), 0)
	same(t, p.ana(), nvme.Optimized)
}

// abandonWithProof leaves an event request and two writes in the network. The host then writes
// version 3 through another controller.
func abandonWithProof(t *testing.T) (*world, *path) {
	w := newWorld(t)
	x, y := w.connect(web1, 0, 0), w.connect(web1, 0, 1)
	x.write(1)
	y.sendWrite(2)
	w.tick()
	y.admin.delayed = true
	y.io.delayed = true
	same(t, y.renew(), nvme.NoticeANA)
	y.sendWrite(2)
	y.sendWrite(2)
	x.write(3)
	return w, y
}

func TestALateProofGivesNoGrant(t *testing.T) {
	w, y := abandonWithProof(t)
	y.admin.deliver(1)
	y.io.deliver(2)
	w.expectVersion(3)
}

func TestAProofMustFollowItsNotice(t *testing.T) {
	w, y := abandonWithProof(t)
	y.io.deliver(1)
	w.run(50 * ms)
	y.admin.deliver(1)
	y.io.deliver(1)
	w.expectVersion(3)
}

func TestASecondEventRequestEndsTheController(t *testing.T) {
	_, p := granted(t)
	p.requestEvent()
	p.admin.expect(p.eventID, nvme.EventLimitExceeded)
	same(t, p.io.closed, true)
}

func TestAReopenedQueueEndsThePreviousOne(t *testing.T) {
	for name, leave := range map[string]func(*path){
		"closed":     func(p *path) { p.io.close() },
		"close lost": func(*path) {},
		"reset": func(p *path) {
			p.admin.must(nvme.NewSetProperty(nvme.PropertyConfig, 0))
			p.admin.must(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable))
			p.requestEvent()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			previous := p.io
			previous.delayed = true
			p.sendWrite(2)
			leave(p)
			w.open(0, 0, secondPort).login(p.ioConnect, web1.Key, nvme.ConnectBusy)
			p.io = w.dial(0)
			p.io.login(p.ioConnect, web1.Key, nil)
			same(t, p.complete(p.sendWrite(3)), nvme.Success)
			previous.deliver(1)
			w.expectVersion(3)
		})
	}
}

// Each event withdraws a write that waits for the limit, and refuses one that is in the socket.
func TestWhatEndsAGrant(t *testing.T) {
	for name, event := range map[string]func(*world, *path){
		"pause":       func(w *world, _ *path) { w.NowNs += 101 * ms },
		"clock jump":  func(w *world, _ *path) { w.Nodes[0].ClockJumped() },
		"epoch":       func(w *world, _ *path) { w.Move(0) },
		"keep-alive":  func(w *world, _ *path) { w.run(60 * second) },
		"admin queue": func(_ *world, p *path) { p.admin.close() },
		"I/O queue":   func(_ *world, p *path) { p.io.close() },
		"reset":       func(_ *world, p *path) { p.admin.must(nvme.NewSetProperty(nvme.PropertyConfig, 0)) },
		"lease": func(w *world, _ *path) {
			w.Nodes[0].SetLease(w.NowNs, false)
			w.Nodes[0].SetLease(w.NowNs, true)
		},
		"mask": func(w *world, _ *path) {
			w.Volume.Fence++
			w.Publish()
		},
		"detach": func(w *world, _ *path) {
			w.Volume.Attachments = nil
			w.Publish()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			w.Nodes[0].Limited = true
			p.sendWrite(2)
			event(w, p)
			p.sendWrite(3)
			w.Nodes[0].Limited = false
			w.expectVersion(1)
		})
	}
}

// The timeout is shorter than the silence after which writes need a new proof in any case.
func TestAShortKeepAliveTimeoutEndsTheGrant(t *testing.T) {
	w := newWorld(t)
	w.keepAliveMs = 2000
	p := w.connect(web1, 0, 0)
	p.write(1)
	w.run(3 * second)
	p.sendWrite(2)
	w.expectVersion(1)
	same(t, p.admin.closed, true)
}

// The host is reset while its proof and its write are in the sockets of a paused node.
func TestAPauseEndsAChallenge(t *testing.T) {
	w := newWorld(t)
	p := w.connect(web1, 0, 0)
	p.sendWrite(1)
	w.tick()
	w.Nodes[0].ClockJumped() // the clock has stood still, so the proof will look recent
	w.connect(web2, 0, 0).write(2)
	same(t, p.renew(), nvme.NoticeANA)
	p.sendWrite(1)
	w.expectVersion(2)
}

func TestIdlenessIsNoPause(t *testing.T) {
	w, p := granted(t)
	for range 100 {
		w.NowNs = w.Nodes[0].NextNs()
		same(t, len(w.Nodes[0].Step()), 0)
	}
	p.io.expect(p.sendWrite(2), nil)
}

func TestRenewingTheLeaseKeepsTheGrant(t *testing.T) {
	w, p := granted(t)
	w.Nodes[0].SetLease(w.NowNs, true)
	p.io.expect(p.sendWrite(2), nil)
}

func TestABusyPathYieldsTheGrantSoon(t *testing.T) {
	w, busy := granted(t)
	p := w.connect(web1, 0, 1)
	busy.write(2)
	w.Nodes[0].Limited = true
	busy.sendRead()
	p.sendWrite(3)
	w.run(50 * ms)
	same(t, p.renew(), nvme.NoticeANA)
}

func TestAnAbandonedPathDelaysTheOthersOnlyOnce(t *testing.T) {
	w, p := granted(t)
	w.connect(web1, 0, 1).sendWrite(2)
	w.tick()
	p.write(3)
	w.run(second)
	p.io.expect(p.sendWrite(4), nil)
}
