package sim

import (
	"fmt"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/front"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// An operator attaches and detaches each initiator at any moment, and changes the limits of volumes. The history knows only what the operator was
// told: a host is certainly shut out from the answer to a detach until the next attach is sent, and certainly admitted from the answer to an attach
// until the next detach is sent.

// certainly is a time in which a host is known to be admitted, or to be shut out.
type certainly struct {
	mac      aoe.MAC
	admitted bool
	from, to int64
}

// accessHistory is what is known of who may use a volume. It is empty as long as no attach was sent.
type accessHistory []*certainly

// lingerNs is how long after its delivery a frame may be admitted, with a margin for clocks.
const lingerNs = 2 * front.IntakeAgeNs

// mayRefuse reports whether a request that was delivered at one time and answered at another may have met a volume that does not admit its host.
func (l accessHistory) mayRefuse(mac aoe.MAC, from, to int64) bool {
	for _, c := range l {
		if c.mac == mac && c.admitted && c.from <= from && to <= c.to {
			return false
		}
	}
	return len(l) > 0
}

// fence returns the time after which a request can no longer take effect because its host was detached, or forever. The request was delivered at
// from, and is not answered if to is forever. An answer that comes after the next attach may be one to a later copy with the same tag.
func (l accessHistory) fence(mac aoe.MAC, from, to int64) int64 {
	for _, c := range l {
		if c.mac == mac && !c.admitted && ((to == forever && from < c.to-lingerNs) || to < c.to) {
			return c.from
		}
	}
	return forever
}

// fenced is the profile for this operator: volumes stay, a third of them are thin, and a quarter of the clusters have machines whose clocks stand
// still.
func fenced(s *shape) {
	if stressed(s); s.seed%4 == 3 {
		clocksStand(s)
	}
	s.rates[faultRecreate], s.volumes[0].thin = 0, s.seed%3 == 1
	s.initiators[1].mode = pick(newRandom(s.seed, "fenced"), initiator.ModeLibrary, initiator.ModeLinux, initiator.ModeIPXE)
	s.initiators[2].control = 0.05
}

// fencer is that operator.
type fencer struct {
	w       *world
	rnd     random
	vol     raid.VolumeID
	known   *accessHistory
	stopped bool
	open    int // requests that are under way
}

// fencing is the safety phase of the profile fenced.
func (w *world) fencing() {
	f := w.startFencer()
	w.inject.start()
	w.sleep(w.shape.safetyNs)
	f.finish()
}

// startFencer attaches all hosts to the first volume, and starts to detach and limit them.
func (w *world) startFencer() *fencer {
	vol := w.newestState().Slot(0).ID()
	f := &fencer{w: w, rnd: newRandom(w.shape.seed, "fencer"), vol: vol, known: &w.history.volume(0, uint64(vol)).access}
	var names []string
	for _, c := range w.clients {
		names = append(names, hostName(c))
		f.insist(c.registration())
	}
	for _, c := range w.clients {
		f.turn(c, f.note(c, true))
	}
	f.insist(&membership.VolumeAttach{Vol: vol, Hosts: names, Force: true})
	if w.shape.seed%2 == 0 {
		f.limit()
	}
	return f
}

// finish ends the faults, admits all hosts and removes the limit.
func (f *fencer) finish() {
	w := f.w
	f.stopped = true
	w.inject.stop()
	w.heal()
	w.await("the operator's requests end", 30*second, func() bool { return f.open == 0 })
	for _, c := range *f.known {
		if !c.admitted {
			c.to = min(c.to, w.sched.nowNs)
		}
	}
	f.insist(&membership.VolumeAttach{Vol: f.vol, Hosts: w.requiredHosts(), Everybody: !w.shape.usesNVMe()})
	f.insist(&membership.SetLimit{Vol: f.vol, IOPS: new(uint32), MBps: new(float64)})
}

func hostName(c *client) string { return fmt.Sprint("i", c.index) }

// note records that a host is admitted or shut out from now on.
func (f *fencer) note(c *client, admitted bool) *certainly {
	x := &certainly{c.mac, admitted, f.w.sched.nowNs, forever}
	*f.known = append(*f.known, x)
	return x
}

// ask sends a command to any node, and calls then with whether it has succeeded: when the node has answered, or has died.
func (f *fencer) ask(c membership.Body, then func(ok bool)) {
	var reply *wire.AdminReply
	var p *process
	if s := f.w.newestState(); s != nil {
		p = f.w.operator.anyone(s)
	}
	f.open++
	end := func(ok bool) {
		f.open--
		then(ok)
	}
	if p != nil {
		p.ask(proposal(c.CommandType(), c), func(r wire.AdminReply) {
			reply = &r
			f.w.note("operator: %s %+v: %q", c.CommandType(), c, r.Err)
			end(r.Err == "")
		})
	}
	var look func()
	look = func() {
		switch {
		case reply != nil:
		case p == nil || p.dead:
			end(false)
		default:
			f.w.sched.after(20*ms, look)
		}
	}
	f.w.sched.after(20*ms, look)
}

// insist repeats a command until it has succeeded.
func (f *fencer) insist(c membership.Body) {
	done := false
	var again func(bool)
	again = func(ok bool) {
		done = ok
		if !ok {
			f.w.sched.after(50*ms, func() { f.ask(c, again) })
		}
	}
	f.ask(c, again)
	f.w.await(c.CommandType()+" succeeds", 60*second, func() bool { return done })
}

// turn attaches or detaches a host after a while, and goes on so. was is the last thing that was certain of it.
func (f *fencer) turn(c *client, was *certainly) {
	f.w.sched.after(f.rnd.between(50, 700)*ms, func() {
		if f.stopped {
			return
		}
		admit := (was.to == forever && !was.admitted) || (was.to != forever && f.rnd.chance(0.5))
		cmd := membership.Body(&membership.VolumeDetach{Vol: f.vol, Hosts: []string{hostName(c)}})
		if admit {
			cmd = &membership.VolumeAttach{Vol: f.vol, Hosts: []string{hostName(c)}}
		}
		was.to = min(was.to, f.w.sched.nowNs)
		f.ask(cmd, func(ok bool) {
			if ok {
				f.w.count.hit(cmd.CommandType())
				was = f.note(c, admit)
			}
			f.turn(c, was)
		})
	})
}

// limit changes the volume's limit every now and then, mostly to less than the initiators want.
func (f *fencer) limit() {
	if f.stopped {
		return
	}
	iops := pick[uint32](f.rnd, 0, 30, 100, 400)
	mbps := pick(f.rnd, 0, 0, 0.5)
	f.ask(&membership.SetLimit{Vol: f.vol, IOPS: &iops, MBps: &mbps}, func(bool) {
		f.w.count.hit("limit")
		f.w.sched.after(f.rnd.between(200, 2000)*ms, f.limit)
	})
}
