package sim

import (
	"slices"

	"clade/aoe/initiator"
	"clade/membership"
	"clade/raid"
)

// The blocks that the application uses in each member of its group: the chain, and one for copies.
const (
	chainBlocks = 3
	membersMax  = 3
	copyLBA     = chainBlocks * sectorsEach
)

// image is what the chain's blocks hold in all members. A value is the number of its step.
type image [membersMax * chainBlocks]uint64

// application is a load whose writes depend on each other across volumes. One host writes to the
// members in turn, each write after the previous acknowledgement. A second host reads one member,
// and copies what it has read to another. A third may fill the disks.
//
// Its history is a list of steps: writes, and rollbacks of the group. Any consistent state of the
// members is the image after one of them.
type application struct {
	w       *world
	rnd     random
	members int
	images  []image // after each step
	done    int     // the last step that has been acknowledged
	seen    int     // the reader has seen this step, so it must not see an earlier one
	copies  uint64

	hurried bool // a set is being taken, so the hosts do not wait between requests
	stopped bool // no host writes
	writing int  // writes in progress
	race    cutRace
}

func newApplication(w *world) *application {
	a := &application{w: w, rnd: newRandom(w.shape.seed, "application"), members: len(w.shape.volumes),
		images: []image{{}}}
	a.write()
	a.read()
	if w.shape.volumes[0].tight {
		a.fill()
	}
	return a
}

// sent returns the last step that has begun.
func (a *application) sent() int { return len(a.images) - 1 }

// later calls f after a think time, unless the load has ended.
func (a *application) later(f func()) {
	thinkNs := 25 * ms
	if a.hurried {
		thinkNs = 100 * us
	}
	a.w.sched.after(a.rnd.delay(thinkNs), func() {
		switch {
		case a.w.clients[0].sessions[0].stopped:
		case a.w.inject.hostsIdle:
			a.later(f)
		default:
			f()
		}
	})
}

// request has a host send an operation to a member.
func (a *application) request(host, member int, op *initiator.Op, then func()) {
	s := a.w.clients[host].sessions[member]
	if op.Kind == initiator.OpWrite {
		a.writing++
	}
	s.then = func() {
		if a.rewound() {
			return
		}
		if op.Err != nil && a.w.shape.loses { // the history has judged the error, and this host gives up
			return
		}
		if op.Err != nil {
			a.w.fail("slot %d: %s of lba %d: %v", member, op.Kind, op.LBA, op.Err)
		}
		if op.Kind == initiator.OpWrite {
			a.writing--
		}
		then()
	}
	s.begin(op)
}

// rewound reports whether a member has returned to an older state than the others. That ends the
// application.
func (a *application) rewound() bool {
	return a.w.shape.loses && a.w.history.any(func(v *volumeHistory) bool { return v.losses.rewound })
}

// valueWrite writes a value to some sectors. The value 0 is a trim.
func valueWrite(value, lba, sectors uint64) *initiator.Op {
	op := &initiator.Op{Kind: initiator.OpWrite, LBA: lba, Data: make([]byte, sectors*sectorBytes)}
	for i := uint64(0); i < sectors && value != 0; i++ {
		fillSector(op.Data[i*sectorBytes:][:sectorBytes], value|inheritable, 0, lba+i)
	}
	return op
}

// valueAt returns the value in the first sector of some data.
func valueAt(data []byte, lba uint64) uint64 { return readSector(data, 0, lba) &^ inheritable }

// write makes the next step of the chain. Some writes are shorter than a block.
func (a *application) write() {
	if a.stopped {
		a.later(a.write)
		return
	}
	step, block := len(a.images), a.rnd.IntN(chainBlocks)
	member, value, sectors := step%a.members, uint64(step), pick[uint64](a.rnd, 1, sectorsEach)
	if a.rnd.chance(0.1) && !a.w.operator.paused {
		value = 0
	}
	next := a.images[step-1]
	next[member*chainBlocks+block] = value
	a.images = append(a.images, next)
	a.request(0, member, valueWrite(value, uint64(block)*sectorsEach, sectors), func() {
		a.done = step
		a.later(a.write)
	})
}

// read checks a block of the chain, and copies its value. While the application is stopped, the
// reader opens the volume for each read, like a virtual machine that starts during a rollback.
func (a *application) read() {
	member := a.rnd.IntN(a.members)
	block := a.rnd.IntN(chainBlocks)
	from := max(a.done, a.seen)
	op := &initiator.Op{Kind: initiator.OpRead, LBA: uint64(block) * sectorsEach, Data: make([]byte, sectorBytes)}
	g := a.w.operator.grouper
	var closedFor *capture // the rollback that the member's owner knows to be in progress
	if p := g.owner(member); p != nil {
		closedFor = g.undoIn(p.node.State())
	}
	a.request(1, member, op, func() {
		// A salvage stops the grouper, and then ends the rollback by removing the damaged member.
		ended := a.w.operator.grouper == nil && g.undoIn(a.w.newestState()) != closedFor
		if closedFor != nil && closedFor == g.decided.undo && !ended {
			a.w.fail("G13: slot %d is read before all members have been rolled back", member)
		}
		value := valueAt(op.Data, op.LBA)
		i := slices.IndexFunc(a.images[from:], func(x image) bool { return x[member*chainBlocks+block] == value })
		if i < 0 {
			a.w.fail("slot %d block %d has the value %d, which it had in none of the steps %d to %d",
				member, block, value, from, a.sent())
		}
		a.seen = from + i
		if a.stopped {
			a.w.clients[1].sessions[member].close()
			a.later(a.read)
			return
		}
		a.copies++
		copied := valueWrite(a.copies<<copyShift|uint64(a.seen), copyLBA, 1)
		a.request(1, (member+1)%a.members, copied, func() { a.later(a.read) })
	})
}

// copyShift separates the number of a copy from the step that the reader had seen.
const copyShift = 24

// fill overwrites the second half of the first member again and again, so that its sets need space.
func (a *application) fill() {
	again := func() { a.w.sched.after(a.rnd.delay(15*ms), a.fill) }
	switch {
	case a.w.inject.stopped:
	case a.stopped:
		again()
	default:
		half := uint64(a.w.shape.volumes[0].sizeMiB) << 20 / sectorBytes / 2
		lba := half + a.rnd.Uint64N(half/streamSectors)*streamSectors
		a.copies++
		a.request(2, 0, valueWrite(a.copies<<copyShift, lba, streamSectors), again)
	}
}

// reopen has the hosts close the members, as they must after a rollback.
func (a *application) reopen() {
	for _, c := range a.w.clients {
		for _, s := range c.sessions {
			s.close()
		}
	}
}

// capture is one snapshot or clone of each member, and the steps that it may show.
type capture struct {
	name     string
	from, to int
	volumes  []raid.VolumeID
	snapshot string // empty: the volumes are clones
	set      membership.SetID

	read   [membersMax]bool
	image  image
	copied int // the latest step that a copy in it depends on
	sound  bool
	void   bool // it must not become ready

	released [membersMax]bool // the order has been sent
	expired  bool             // a hold had ended before that
	backedUp bool             // of an undo set: a metadata backup has the decision to roll back
}

// inspect reads the members of a capture that are still unknown, and judges it when it has all. A
// read may end without a result, so the caller repeats this until the capture is sound.
func (a *application) inspect(s *membership.State, c *capture) {
	for member, vol := range c.volumes {
		mv := s.Volume(vol)
		if c.read[member] || mv == nil || a.w.ownerOf(mv.Data) == nil {
			continue
		}
		p := a.w.ownerOf(mv.Data)
		p.input(func(nowNs int64) {
			for _, o := range p.node.Owners(nowNs) {
				if o.Vol != vol || o.Map == nil || !o.Serving {
					continue
				}
				if gen, ok := generationOf(&o, c.snapshot); ok {
					o.Map.Inspect(gen, 0, (chainBlocks+1)*raid.BlockBytes, func(r raid.Completion) {
						if r.Kind == raid.DoneRead && !c.read[member] {
							a.judge(c, member, slices.Concat(r.Data...))
						}
					})
				}
			}
		})
	}
}

// judge takes the blocks of one member of a capture.
func (a *application) judge(c *capture, member int, data []byte) {
	for block := range chainBlocks {
		c.image[member*chainBlocks+block] = valueAt(data[block*raid.BlockBytes:], uint64(block)*sectorsEach)
	}
	c.copied = max(c.copied, int(valueAt(data[copyLBA*sectorBytes:], copyLBA)%(1<<copyShift)))
	c.read[member] = true
	if slices.Contains(c.read[:a.members], false) || a.rewound() {
		return
	}
	from := max(c.from, c.copied)
	if from > c.to || !slices.Contains(a.images[from:c.to+1], c.image) {
		a.w.fail("%s is inconsistent: it has %v and a copy of step %d, but must show one of the steps %d to %d",
			c.name, c.image, c.copied, c.from, c.to)
	}
	c.sound = true
}
