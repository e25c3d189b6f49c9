package sim

import (
	"fmt"
	"slices"
	"testing"

	"clade/aoe/initiator"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/store/device"
)

// An overload is a load on equal, healthy hosts, which is raised far beyond their capacity.
type overload struct {
	name    string
	limits  throttle
	volume  volumeShape
	volumes int
	aoe     bool
	sectors uint64
	reads   float64
}

func (o overload) shape(s *shape) {
	v := o.volume
	calm(v.k+v.m, v.k, v.m)(s)
	v.unitBytes, v.sizeMiB, v.extentMiB = 4096, 4*v.k, uint32(4*v.k)
	s.volumes = slices.Repeat([]volumeShape{v}, o.volumes)
	for i := range s.volumes[1:] {
		s.volumes[i+1].slot = s.volumes[i].slot + 1
	}
	s.volumes[0].clone = false
	s.disk.sizeMiB, s.disk.opNs = 512, 5*us
	s.spares, s.afterNs, s.lateBytes, s.cacheBytes = 0, 0, 32<<20, 64<<10
	s.initiators = []initiatorShape{{mode: initiator.ModeLinux, nvme: !o.aoe, mtu: 9000, hot: 1, thinkNs: 10 * us,
		scatters: true, sectorsMax: int(o.sectors), reads: o.reads}}
}

// begin fills the volumes, and then applies the limits.
func (o overload) begin(w *world) {
	w.inject.stopped = true // and with it the operators
	for _, d := range w.fabric.devices {
		d.keepAliveNs, d.policy = keepAliveMaxNs, firstPath
	}
	for slot, s := range w.clients[0].sessions {
		s.stopped = true
		if s.vol.clone {
			w.operator.cloner.create(w.newestState(), slot)
			w.await("the clone exists", 5*second, func() bool { return w.newestState().Slot(s.vol.slot) != nil })
			w.served(5 * second)
			continue
		}
		for lba := uint64(0); lba < uint64(s.vol.sizeMiB)<<20/sectorBytes && !s.c.shape.streams; lba += streamSectors {
			s.complete(s.writeOf(lba, streamSectors))
		}
	}
	w.sleep(3 * second)
	w.throttleAll(o.limits)
}

func (w *world) throttleAll(limits throttle) {
	for _, h := range w.hosts {
		h.throttle(limits)
	}
}

// offer raises the queue depth of all volumes, and returns the requests completed in each second.
func (w *world) offer(depth int, warmUpNs, seconds int64) (rate int) {
	for _, s := range w.clients[0].sessions {
		s.stopped = false
		for len(s.out) < depth {
			s.submit()
		}
	}
	w.sleep(warmUpNs)
	before := w.stats.ops
	w.sleep(seconds * second)
	return (w.stats.ops - before) / int(seconds)
}

// disruptions changes if a disk is dropped, a volume is suspended, or a lease ends.
func (w *world) disruptions() string {
	var terms []raid.Term
	for _, n := range w.newestState().Nodes {
		terms = append(terms, n.Term)
	}
	return fmt.Sprintf("%d dropped, %d suspended, terms %v", w.stats.drops, w.stats.suspensions, terms)
}

func (o overload) run(t *testing.T, script func(*world), changes ...func(*shape)) {
	tweak := func(s *shape) {
		o.shape(s)
		for _, change := range changes {
			change(s)
		}
	}
	opt := options{quiet: true, nodes: 3, tweak: tweak, script: func(w *world) {
		o.begin(w)
		script(w)
	}}
	printRun(t, runSeed(t, firstSeeds[genThrottle], opt))
}

var (
	burstless = throttle{disks: device.Caps{IOPS: 100}}
	plain21   = volumeShape{k: 2, m: 1}
)

func TestOverloadOnlySlowsHostsDown(t *testing.T) {
	overloads := []overload{
		{"writes", burstless, plain21, 1, false, 8, 0},
		{"reads", burstless, plain21, 3, false, 8, 1},
		{"thin", burstless, volumeShape{k: 2, m: 1, thin: true}, 2, false, 8, 0.7},
		{"strict over AoE", burstless, volumeShape{k: 2, m: 1, strict: true}, 2, true, 8, 0},
		{"4+2 over AoE", burstless, volumeShape{k: 4, m: 2}, 1, true, 8, 0.5},
		{"boot storm", burstless, volumeShape{k: 2, m: 1, thin: true, snapshots: true, clone: true}, 4, false, 8, 0.95},
		{"bytes", throttle{disks: device.Caps{BytesPerSecond: 1e6}}, plain21, 3, false, 64, 0},
		{"links", throttle{linkBytesPerSecond: 500e3}, plain21, 1, false, 64, 0.3},
	}
	if testing.Short() {
		overloads = overloads[:1]
	}
	for _, o := range overloads {
		t.Run(o.name, func(t *testing.T) {
			o.run(t, func(w *world) {
				before := w.disruptions()
				warmUpNs := 4 * second
				if o.limits.disks.BytesPerSecond != 0 { // the rate is too high until the journals' backlog is full
					warmUpNs = 20 * second
				}
				rates := []int{w.offer(8, warmUpNs, 8)}
				seconds := max(10, 600/max(rates[0], 10)) // deep queues complete in bursts
				rates = append(rates, w.offer(127, 20*second, int64(seconds)))
				t.Logf("requests a second at depths 8 and 127: %v", rates)
				if rates[0] == 0 || rates[1]*10 < rates[0]*8 {
					t.Error("more load completes less")
				}
				w.endBurst(127 * int64(o.volumes) * second / int64(max(rates[1], 1)))
				if after := w.disruptions(); after != before {
					t.Errorf("before: %s; after: %s", before, after)
				}
			})
		})
	}
}

// endBurst stops a load with queuedNs of work outstanding. Then requests must be quick again.
func (w *world) endBurst(queuedNs int64) {
	c := w.clients[0]
	c.stop()
	w.await("the queues are empty", 2*queuedNs+5*second, func() bool {
		return !slices.ContainsFunc(c.sessions, func(s *session) bool { return len(s.out) > 0 })
	})
	w.sleep(5 * second)
	for _, s := range c.sessions {
		s.begin(s.scattered(sectorsEach, 0))
		s.begin(s.scattered(sectorsEach, 1))
		w.await("a request after the burst", second, func() bool { return len(s.out) == 0 })
	}
}

func TestAHungDiskIsDroppedUnderOverload(t *testing.T) {
	o := overload{limits: throttle{disks: device.Caps{IOPS: 200}}, volume: plain21, volumes: 3, sectors: 8}
	o.run(t, func(w *world) {
		w.offer(127, 0, 8)
		d, before := w.others(w.owner())[0].proc.drivers[0], w.stats.drops
		w.await("the load saturates the disk", 20*second, d.disk.Paced)
		d.hd.gate.queue.enqueue(w.sched.nowNs, 4*second)
		w.await("the disk is dropped", 1500*ms, func() bool { return w.stats.drops >= before+o.volumes })
		w.await("it is resynced under the load", 60*second, func() bool {
			stale := func(v *membership.Volume) bool { return !v.Data.Member(d.id).InSync }
			return !slices.ContainsFunc(w.newestState().Volumes, stale)
		})
		if w.stats.drops != before+o.volumes {
			w.fail("the resync has restarted: %s", w.disruptions())
		}
	})
}

// The queues then hold more than the 10 s after which NVMe commands are retried.
func TestStreamsSurviveASuddenCap(t *testing.T) {
	if testing.Short() {
		t.Skip("writes 200 MB")
	}
	const slow, possible = 2e6, 2 * 2e6 / (64 << 10)
	o := overload{limits: throttle{disks: device.Caps{BytesPerSecond: 60e6}}, volume: plain21, volumes: 6, sectors: 128}
	o.run(t, func(w *world) {
		w.sleep(keepAliveMaxNs) // hosts reconnect with that interval
		before := w.disruptions()
		w.offer(127, 0, 1)
		w.throttleAll(throttle{disks: device.Caps{BytesPerSecond: slow}})
		rate := w.offer(127, 4*second, 36)
		t.Logf("%d of %.0f requests a second", rate, possible)
		if after := w.disruptions(); after != before || float64(rate) < 0.8*possible {
			t.Errorf("before: %s; after: %s", before, after)
		}
		w.throttleAll(throttle{})
		w.endBurst(second)
	}, func(s *shape) {
		s.initiators[0].streams = true
		s.disk.sizeMiB = 2048
		for i := range s.volumes {
			s.volumes[i].sizeMiB, s.volumes[i].extentMiB = 32, 32
		}
	})
}

// Requests of an open load arrive whether or not earlier ones have completed.
func TestAnOpenLoadRecoversFromAPause(t *testing.T) {
	o := overload{limits: burstless, volume: plain21, volumes: 1, sectors: 8, reads: 1}
	o.run(t, func(w *world) {
		const perSecond = 3 * 100 * 7 / 10
		s, before := w.clients[0].sessions[0], w.disruptions()
		arrive := func(seconds int) (outstanding int) {
			for range seconds * perSecond {
				s.begin(s.scattered(o.sectors, o.reads))
				w.sleep(second / perSecond)
			}
			return len(s.out)
		}
		arrive(2)
		for _, h := range w.hosts {
			h.disks[0].gate.queue.enqueue(w.sched.nowNs, second)
		}
		if paused, later := arrive(1), arrive(5); paused < perSecond/2 || later > 20 || w.disruptions() != before {
			t.Errorf("%d requests wait after the pause, and %d later; %s", paused, later, w.disruptions())
		}
	})
}

var mixedOverload = overload{limits: burstless, volume: plain21, volumes: 2, sectors: 8, reads: 0.5}

func TestTheLeaderDiesUnderOverload(t *testing.T) {
	mixedOverload.run(t, func(w *world) {
		w.lead(true)
		before, dead := w.offer(127, 0, 8), w.owner()
		dead.powerLoss(20 * second)
		w.await("another node serves the volume", 5*second, func() bool {
			return w.owner() != dead && w.newestState().Slot(0).Data.Active
		})
		after := w.offer(127, 10*second, 5) // hosts notice a silent node by their keep-alives
		if after < before/3 || w.stats.suspensions > 0 {
			t.Errorf("%d requests a second, then %d; %s", before, after, w.disruptions())
		}
	})
}

// The history fails the run if a write takes effect after the answer to the detach.
func TestTheBusiestHostIsFencedUnderOverload(t *testing.T) {
	mixedOverload.run(t, func(w *world) {
		c, vol := w.clients[0], w.newestState().Slot(0).ID()
		f := &fencer{w: w, vol: vol, known: &w.history.volume(0, uint64(vol)).access}
		w.offer(127, 0, 8)
		before, beganNs := w.disruptions(), w.sched.nowNs
		f.insist(&membership.VolumeDetach{Vol: vol, Hosts: []string{hostName(c)}})
		f.note(c, false)
		tookNs := w.sched.nowNs - beganNs
		c.sessions[0].stopped = true
		if w.sleep(5 * second); tookNs > 10*second || w.disruptions() != before {
			t.Errorf("the fence takes %d ms; %s", tookNs/ms, w.disruptions())
		}
		f.finish()
	})
}

// A detach waits for the host's admitted writes, which take over 10 s here.
func TestACommandOutlastsItsTimeoutUnderOverload(t *testing.T) {
	limits := throttle{disks: device.Caps{BytesPerSecond: 250e3}}
	o := overload{limits: limits, volume: plain21, volumes: 1, sectors: 128}
	o.run(t, func(w *world) {
		w.sleep(keepAliveMaxNs)
		w.offer(1, 0, 2) // so the disks know their speed
		w.offer(127, 0, 1)
		var reply *wire.AdminReply
		vol := w.newestState().Slot(0).ID()
		f := &fencer{w: w, vol: vol, known: &w.history.volume(0, uint64(vol)).access}
		detach := &membership.VolumeDetach{Vol: vol, Hosts: []string{hostName(w.clients[0])}}
		request := proposal(detach.CommandType(), detach)
		request.Patient = true
		w.clients[0].stop()
		beganNs := w.sched.nowNs
		w.others(w.owner())[0].proc.ask(request, func(r wire.AdminReply) { reply = &r })
		w.await("the request ends", 60*second, func() bool { return reply != nil })
		if tookNs := w.sched.nowNs - beganNs; reply.Err != "" || tookNs < 11*second {
			t.Errorf("after %d ms: %q", tookNs/ms, reply.Err)
		}
		f.note(w.clients[0], false)
		w.throttleAll(throttle{})
		f.finish()
	})
}

func TestThrottledSeeds(t *testing.T) {
	var total totals
	for i := range uint64(3) {
		total.run(t, firstSeeds[genThrottle]+i, options{features: featThrottle, only: true})
	}
	total.expect(t, "throttled", "disk paced")
}
