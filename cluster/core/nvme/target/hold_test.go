package target_test

import (
	"testing"

	"clade/cluster/core/nvme"
)

func TestTheFirstWriteWaitsForTheGrant(t *testing.T) {
	w := newWorld(t)
	p := w.connect(web1, 0, 0)
	p.io.expect(p.sendRead(), nil)
	id := p.sendWrite(1)
	w.expectVersion(0)
	same(t, p.renew(), nvme.NoticeANA)
	p.io.expect(id, nil)
	w.expectVersion(1)
}

func TestAPauseFailsNoWrite(t *testing.T) {
	w, p := granted(t)
	w.Nodes[0].Limited = true
	limited := p.sendWrite(2)
	w.NowNs += 150 * ms
	w.tick()
	w.Nodes[0].Limited = false
	same(t, p.complete(limited), nvme.Success)
	w.expectVersion(2)
	w.NowNs += 150 * ms
	same(t, p.complete(p.io.send(nvme.NewDiscard(firstSector))), nvme.Success)
	w.expectVersion(0)
}

func TestTheProofOfADeadHostReleasesNothing(t *testing.T) {
	w := newWorld(t)
	p := w.connect(web1, 0, 0)
	p.sendWrite(1)
	w.tick()
	p.admin.delayed = true
	p.renew()
	w.run(5 * second)
	w.connect(web2, 0, 0).write(2)
	p.admin.deliver(1)
	w.expectVersion(2)
}

func TestASlowHostStillGetsTheGrant(t *testing.T) {
	for delayNs, want := range map[int64]nvme.Status{4990 * ms: nvme.Success, 5020 * ms: nvme.InternalPathError} {
		w := newWorld(t)
		p := w.connect(web1, 0, 0)
		id := p.sendWrite(1)
		w.run(delayNs)
		same(t, p.complete(id), want)
		p.io.expect(p.sendWrite(2), nil)
	}
}

// SPDK's perf looks at its admin queue once a second, and treats a path error as final.
func TestAHostThatPollsForNoticesGetsNoError(t *testing.T) {
	w := newWorld(t)
	p := w.connect(web1, 0, 0)
	p.admin.delayed = true
	for range 20 {
		id := p.sendWrite(1)
		for range 3 {
			w.run(second)
			p.admin.deliver(len(p.admin.network)) // what the previous poll has queued
			p.renew()
		}
		p.io.expect(id, nil)
	}
}

// twoByTwo connects two ports to two listeners of the owner.
func (w *world) twoByTwo() []*path {
	return []*path{w.connect(web1, 0, 1), w.connectFrom(secondPort, web1, 0, 1),
		w.connect(web1, 0, 0), w.connectFrom(secondPort, web1, 0, 0)}
}

// This host ignores which path is optimized, and keeps a write open on each.
func TestPathsTakeTurnsWithoutErrors(t *testing.T) {
	w := newWorld(t)
	paths := w.twoByTwo()
	var open [4]uint16
	var done [4]int
	for i, p := range paths {
		open[i] = p.sendWrite(1)
	}
	for range 300 {
		w.tick()
		for i, p := range paths {
			p.renew()
			if a, arrived := p.io.poll(open[i]); arrived {
				same(t, a.Status, nvme.Success)
				done[i]++
				open[i] = p.sendWrite(1)
			}
		}
	}
	for i, p := range paths {
		if done[i] < 15 || p.io.closed {
			t.Errorf("path %d has completed %d writes; closed: %v", i, done[i], p.io.closed)
		}
	}
}

func TestOnePathIsOptimized(t *testing.T) {
	w := newWorld(t)
	paths := w.twoByTwo()
	expect := func(optimized int) {
		t.Helper()
		for i, p := range paths {
			same(t, p.ana() == nvme.Optimized, i == optimized)
		}
	}
	expect(2)
	paths[2].io.close()
	expect(3)
	w.run(second)
	paths[0].write(1) // the host has lost the optimized path, which the node does not know yet
	expect(0)
}

func TestADeadHostsWriteExpiresWhateverItsKeepAlive(t *testing.T) {
	for silenceNs, want := range map[int64]byte{4900 * ms: 2, 5010 * ms: 1} {
		w, p := granted(t)
		w.run(silenceNs)
		id := p.sendWrite(2)
		w.expectVersion(want)
		same(t, p.complete(id), nvme.Success) // a host that is only quiet sees no error
	}
}

func TestAHostWithoutANANoticesIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		notices uint32
		want    nvme.Status
	}{
		"it chooses other notices": {nvme.EventNamespace, nvme.WriteProtected},
		"it has not chosen yet":    {0, nvme.InternalPathError},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			p := w.connect(web1, 0, 0)
			p.admin.must(nvme.NewSetFeatures(nvme.FeatureEvents, c.notices))
			same(t, p.complete(p.sendWrite(1)), c.want)
			p.io.expect(p.sendRead(), nil)
			w.expectVersion(0)
			same(t, w.Nodes[0].Sessions[0].ReadOnly, true)

			p.admin.must(nvme.NewSetFeatures(nvme.FeatureEvents, nvme.EventANA))
			p.write(2)
			w.expectVersion(2)
			same(t, w.Nodes[0].Sessions[0].ReadOnly, false)
		})
	}
}

func TestAReadOfAQuietHostNeedsNoProof(t *testing.T) {
	w, p := granted(t)
	w.run(6 * second)
	p.io.expect(p.sendRead(), nil)
}

func TestWhichOverdueCommandsMarkAHostAsReadOnly(t *testing.T) {
	for name, c := range map[string]struct{ requestsEvents, writes, want bool }{
		"it never requests events": {writes: true, want: true},
		"it dies after the notice": {requestsEvents: true, writes: true},
		"it only reads":            {},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			p := w.enable(w.dial(0), w.adminConnect(web1), web1.Key)
			p.io = w.dial(0)
			p.io.login(p.ioConnect, web1.Key, nil)
			if c.requestsEvents {
				p.requestEvent()
			}
			w.Nodes[0].Limited = true
			if c.writes {
				p.sendWrite(1)
			} else {
				p.sendRead()
			}
			w.run(11 * second)
			same(t, w.Nodes[0].Sessions[0].ReadOnly, c.want)
		})
	}
}
