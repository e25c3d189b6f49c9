package target

import "clade/cluster/core/nvme"

const (
	loginMaxNs = 15 * second

	// controllersMax bounds one attachment's controllers on this node. A host needs one for each
	// pair of its ports and the listeners; the others are left over from reconnects.
	controllersMax = 32
)

type loginStep uint8

const (
	awaitInit loginStep = iota
	awaitConnect
	awaitNegotiate
	sendChallenge
	awaitReply
	sendVerdict
	awaitNothing // Connect waits for a barrier, or the host has been refused
)

// login is a connection's way to becoming a queue. Until it ends, the connection holds neither a
// controller's id nor its I/O queue, so that a stranger cannot take them from the host (N11).
type login struct {
	step       loginStep
	controller *controller // to be created or joined
	previousIO *conn       // of that controller, at the time of Connect
	challenge  nvme.Challenge
	verdict    nvme.Verdict
	key        nvme.Key // that the host has proved
}

func (t *Target) loginCommand(q *conn, cmd *nvme.Command, data []byte) {
	switch step := q.login.step; {
	case step == awaitConnect && cmd.IsFabrics(nvme.FabricsConnect):
		t.connect(q, cmd, data)
	case step == awaitConnect || step == awaitNothing:
		t.respond(q, cmd.ID(), nvme.SequenceError, 0)
	default:
		t.authenticate(q, q.login, cmd, data)
	}
}

func (t *Target) connect(q *conn, cmd *nvme.Command, data []byte) {
	q.login.step = awaitNothing
	id := cmd.ID()
	x, err := nvme.ParseConnect(cmd, data)
	if err != nil || !validConnect(&x) {
		t.presence.refuse(q, "a controller needs a keep-alive timeout, and has one I/O queue of 2 to 128 commands")
		t.respond(q, id, nvme.ConnectInvalid, 0)
		return
	}
	q.queue = x.Queue
	q.depth = x.Depth
	if x.Queue == 0 {
		t.barriers.await(q, func() { t.connectAdmin(q, id, &x) })
	} else {
		t.connectIO(q, id, &x)
	}
}

func validConnect(x *nvme.Connect) bool {
	if x.Queue > 1 || x.Depth < 2 || x.Depth > nvme.QueueDepth {
		return false
	}
	expires := x.KeepAliveMs > 0 || x.Subsystem == nvme.DiscoveryNQN // N4 needs the timer
	return x.Queue == 1 || (x.Controller == nvme.AnyController && expires)
}

func (t *Target) connectAdmin(q *conn, id uint16, x *nvme.Connect) {
	c := &controller{admin: q, hostNQN: x.Host, hostID: x.HostID, keepAliveNs: int64(x.KeepAliveMs) * ms}
	switch s := t.subsystems[x.Subsystem]; {
	case x.Subsystem == nvme.DiscoveryNQN:
		t.connectDiscovery(c, id)
	case s == nil:
		t.presence.refuse(q, "the attachment does not exist, or has ended")
		t.respond(q, id, nvme.ConnectInvalidHost, 0)
	case !s.admits(x.Host, q.from):
		t.presence.refuse(q, "the NQN or the address is not that of host "+s.HostName)
		t.respond(q, id, nvme.ConnectInvalidHost, 0)
	default:
		c.subsystem = s
		c.id = t.freeControllerID(s)
		t.acceptConnect(q, id, c)
	}
}

// freeControllerID rotates, because Linux still counts the id of a path that it is reconnecting.
func (t *Target) freeControllerID(s *subsystem) uint16 {
	for {
		s.lastID = (s.lastID + 1) % ControllerIDs
		if id := t.cfg.FirstController + s.lastID; s.controller(id) == nil {
			return id
		}
	}
}

// connectIO permanently refuses only a second machine. An unknown controller may just have expired.
func (t *Target) connectIO(q *conn, id uint16, x *nvme.Connect) {
	var c *controller
	if s := t.subsystems[x.Subsystem]; s != nil && s.admits(x.Host, q.from) {
		c = s.controller(x.Controller)
	}
	if c == nil || c.hostID != x.HostID || !c.takesIOQueue(q) {
		t.respond(q, id, nvme.ConnectBusy, 0)
		return
	}
	if !t.admitMachine(c, q) {
		t.respond(q, id, nvme.ConnectInvalidHost, 0)
		return
	}
	t.acceptConnect(q, id, c)
}

func (t *Target) acceptConnect(q *conn, id uint16, c *controller) {
	q.login.controller = c
	q.login.previousIO = c.io
	exempt := c.subsystem.Key.IsZero()
	if !exempt {
		q.login.step = awaitNegotiate
		t.respond(q, id, nvme.Success, uint64(c.id)|nvme.ConnectAuthenticate)
	} else if t.establish(q) {
		t.respond(q, id, nvme.Success, uint64(c.id))
	}
}

// establish ends a login. It closes the connection instead if its place has gone meanwhile.
func (t *Target) establish(q *conn) bool {
	c := q.login.controller
	s := c.subsystem
	vacant := c.ready() && !c.admin.closed && c.io == q.login.previousIO
	if q == c.admin {
		vacant = s.controller(c.id) == nil
	}
	if !vacant || s.ended || !s.admits(c.hostNQN, q.from) || (q != c.admin && !t.admitMachine(c, q)) {
		t.close(q)
		return false
	}
	q.login = nil
	q.controller = c
	t.timers.stop(&q.expiry)
	t.untrusted.remove(q)
	t.out = append(t.out, Output{Conn: q.id, Action: Trust})
	if q != c.admin {
		t.startIO(c, q)
		return true
	}
	if len(s.controllers) == controllersMax {
		t.close(s.leastUseful().admin)
	}
	s.controllers = append(s.controllers, c)
	c.ana = t.anaState(c)
	t.keepAlive(c)
	return true
}
