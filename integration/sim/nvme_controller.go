package sim

import (
	"errors"
	"slices"

	"clade/cluster/core/nvme"
)

// nvmeController is the host's side of one controller. Like Linux, it learns of a new ANA state or
// size only through a notice or an error. It has no I/O timeout, so a lost command hangs the run.
type nvmeController struct {
	device    *nvmeDevice
	mount     *nvmeMount
	path      nvmePath
	admin, io *nvmeConn
	inFlight  []*nvmeRequest
	live      bool // both queues are connected
	abandoned bool

	aliveNs int64 // of the last answer to Keep Alive
	probing bool  // a Keep Alive is open

	ana           nvme.ANAState
	blocks        uint64 // 0: the path is disabled until its next scan
	anaWork, scan workItem
}

// workItem runs once at a time, and again if it was queued meanwhile, as in Linux's work queues.
type workItem struct{ running, queued bool }

func (w *workItem) queue(work func(done func())) {
	w.queued = w.running
	if w.running {
		return
	}
	w.running = true
	work(func() {
		w.running = false
		if w.queued {
			w.queue(work)
		}
	})
}

func (c *nvmeController) connect() {
	d, host := c.device, c.device.session.c
	c.admin = d.w.fabric.dial(c)
	c.io = d.w.fabric.dial(c)
	x := nvme.Connect{Depth: nvme.AdminQueueDepth, KeepAliveMs: uint32(d.keepAliveNs / ms),
		Controller: nvme.AnyController, Subsystem: c.mount.nqn, Host: host.nqn()}
	c.login(c.admin, x, nil, func(id uint16) {
		x.Controller, x.Queue, x.Depth = id, 1, nvme.QueueDepth
		c.admin.ask(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable), nil, func(*nvmeCommand) {
			c.login(c.io, x, nil, func(uint16) { c.start() })
		})
	})
}

var errPending = errors.New("the answer has not arrived")

// login cannot block, so it repeats nvme.Login with the answers that have arrived so far.
func (c *nvmeController) login(q *nvmeConn, x nvme.Connect, answers []*nvmeCommand, then func(id uint16)) {
	unused := answers
	exchange := func(entry nvme.Command, data []byte) (uint64, []byte, error) {
		if len(unused) == 0 {
			q.ask(entry, data, func(cmd *nvmeCommand) { c.login(q, x, append(answers, cmd), then) })
			return 0, nil, errPending
		}
		cmd := unused[0]
		unused = unused[1:]
		if cmd.answer.Status != nvme.Success {
			return 0, nil, cmd.answer.Status
		}
		return cmd.answer.Result, cmd.data, nil
	}
	if id, err := nvme.Login(exchange, x, c.device.session.c.key()); err == nil {
		then(id)
	} else if !errors.Is(err, errPending) {
		c.abandon(err.Error())
	}
}

func (c *nvmeController) start() {
	c.live = true
	c.anaWork.queue(c.readANA)
	c.admin.ask(nvme.NewSetFeatures(nvme.FeatureEvents, nvme.EventANA|nvme.EventNamespace), nil, func(*nvmeCommand) {
		c.requestEvent()
		c.scan.queue(c.readSize)
	})
}

func (c *nvmeController) requestEvent() {
	c.admin.ask(nvme.NewCommand(nvme.OpAsyncEvent), nil, func(cmd *nvmeCommand) {
		c.requestEvent()
		switch cmd.answer.Result {
		case nvme.NoticeANA:
			c.anaWork.queue(c.readANA)
		case nvme.NoticeNamespace:
			c.scan.queue(c.readSize)
		}
	})
}

func (c *nvmeController) readANA(done func()) {
	c.admin.ask(nvme.NewGetLog(nvme.LogANA, 0, nvme.ANALogBytes), nil, func(cmd *nvmeCommand) {
		var err error
		if c.ana, err = nvme.ParseANALog(cmd.data); err != nil {
			c.admin.fail("ANA log: %v", err)
		}
		done()
		c.device.dispatch()
	})
}

// readSize gives the device the size of this path, and disables the paths that differ.
func (c *nvmeController) readSize(done func()) {
	c.admin.ask(nvme.NewIdentify(nvme.IdentifyNamespace), nil, func(cmd *nvmeCommand) {
		d := c.device
		namespace, _ := nvme.ParseNamespace(cmd.data) // the checker has parsed it
		c.blocks = namespace.Blocks
		for _, other := range d.controllers {
			if other.blocks != c.blocks {
				other.blocks = 0
			}
		}
		done()
		d.dispatch()
	})
}

func (c *nvmeController) keepAlive() {
	d := c.device
	switch silentNs := d.w.sched.nowNs - c.aliveNs; {
	case silentNs > d.keepAliveNs:
		c.abandon("timeout")
	case silentNs > d.keepAliveNs/2 && c.live && !c.probing:
		c.probing = true
		c.admin.ask(nvme.NewCommand(nvme.OpKeepAlive), nil, func(*nvmeCommand) {
			c.probing = false
			c.aliveNs = d.w.sched.nowNs
		})
	}
}

// abandon retries the open requests immediately. What was sent stays in the network, and either
// close may be lost.
func (c *nvmeController) abandon(why string) {
	if c.abandoned {
		return
	}
	d := c.device
	if c.live {
		d.note("abandons its controller on node %d with %d requests: %s", c.path.node+1, len(c.inFlight), why)
	}
	for _, q := range []*nvmeConn{c.io, c.admin} {
		if !d.rnd.chance(d.closeLoss) {
			q.close()
		}
	}
	c.remove()
	d.dispatch()
}

func (c *nvmeController) remove() {
	d := c.device
	c.abandoned = true
	d.controllers = slices.DeleteFunc(d.controllers, func(other *nvmeController) bool { return other == c })
	d.connectNs[c.path] = d.w.sched.nowNs + d.reconnectNs
	d.waiting = append(d.waiting, c.inFlight...)
	c.inFlight = nil
}
