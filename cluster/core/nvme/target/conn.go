package target

import (
	"net/netip"

	"clade/cluster/core/nvme"
	"clade/raid/rule"
)

// ConnID identifies a TCP connection, and is never reused.
type ConnID uint64

// Action is what the transport has to do with a connection.
type Action uint8

// The actions.
const (
	Send  Action = iota + 1 // send Bytes, however late, or else close the connection (N7)
	Trust                   // the host has logged in, and may use full-size buffers
	Close
)

// Inputs are the methods of a Target that the transport calls.
type Inputs interface {
	Open(nowNs int64, id ConnID, listener int, from netip.Addr)
	Receive(nowNs int64, id ConnID, readNs int64, pdu []byte)
	Reject(nowNs int64, id ConnID, b []byte, fault *nvme.Fault)
	Closed(nowNs int64, id ConnID)
}

// Output is an instruction to the transport.
type Output struct {
	Conn   ConnID
	Action Action
	Bytes  []byte // they belong to the transport
	Done   func() // if not nil, the transport may call it after its last use of Bytes

	// Borrowed replaces Bytes for the data of a long read. The transport must send or copy it
	// before the node's next input.
	Borrowed [][]byte
}

// Len returns the number of bytes to send.
func (o *Output) Len() int {
	n := len(o.Bytes)
	for _, part := range o.Borrowed {
		n += len(part)
	}
	return n
}

type conn struct {
	id       ConnID
	listener int
	from     netip.Addr
	expiry   timer // of the login, and then the keep-alive timer of an admin queue
	closed   bool

	login      *login      // until it has succeeded
	controller *controller // from then on
	key        nvme.Key    // of the last successful authentication
	relogin    *login      // the last reauthentication

	queue      uint16
	depth      int
	received   uint64 // commands
	unanswered int

	awaitsSpace bool // see dropForSpace
}

// Open takes a new connection. Hosts prefer a node's listener 0 to its others.
func (t *Target) Open(nowNs int64, id ConnID, listener int, from netip.Addr) {
	if !rule.Assert(t.conns[id] == nil, "connection ids are unique") {
		t.close(t.conns[id])
		return
	}
	t.advance(nowNs)
	q := &conn{id: id, listener: listener, from: from.Unmap().WithZone(""), login: &login{}, depth: 1}
	q.expiry.fire = func() { t.close(q) }
	t.timers.set(&q.expiry, t.now+loginMaxNs)
	t.conns[id] = q
	if evicted := t.untrusted.add(q); evicted != nil {
		t.close(evicted)
	}
	if !t.cfg.usable() {
		t.close(q)
	}
}

// Closed says that the transport has lost a connection.
func (t *Target) Closed(nowNs int64, id ConnID) {
	t.advance(nowNs)
	if q := t.conns[id]; q != nil {
		t.close(q)
	}
}

// Receive takes one PDU, which left its socket at readNs. The clock must be read for nowNs after
// that, or a pause could go unnoticed. The target does not keep the bytes.
func (t *Target) Receive(nowNs int64, id ConnID, readNs int64, b []byte) {
	t.advance(nowNs)
	q := t.conns[id]
	if q == nil {
		return
	}
	fresh := q.login != nil && q.login.step == awaitInit
	switch p, fault := nvme.ParsePDU(b); {
	case !rule.Assert(readNs <= nowNs, "the clock is read after the socket"):
		t.close(q)
	case fault != nil:
		t.terminate(q, fault, b)
	case p.Type == nvme.PDUHostTerminate:
		t.close(q)
	case p.Type == nvme.PDUInitRequest && fresh:
		q.login.step = awaitConnect
		t.send(q, p.Digests.InitResponse()) // the transport computes them
	case p.Type == nvme.PDUCommand && !fresh && q.unanswered < q.depth:
		t.dispatch(q, p.Command, p.Data, readNs)
	default:
		t.terminate(q, &nvme.Fault{Code: nvme.FaultSequence}, b)
	}
}

// Reject takes what the transport has refused. With a fault, that is a header, and the connection
// ends. Otherwise it is a PDU whose data does not match its digest, and only its command fails.
func (t *Target) Reject(nowNs int64, id ConnID, b []byte, fault *nvme.Fault) {
	t.advance(nowNs)
	q := t.conns[id]
	if q == nil {
		return
	}
	switch p, _ := nvme.ParsePDU(b); {
	case fault != nil:
		t.terminate(q, fault, b)
	case p.Type == nvme.PDUCommand && q.unanswered < q.depth:
		q.received++
		q.unanswered++
		t.respond(q, p.Command.ID(), nvme.DamagedInTransit, 0)
	default:
		t.terminate(q, &nvme.Fault{Code: nvme.FaultSequence}, b)
	}
}

func (t *Target) dispatch(q *conn, cmd *nvme.Command, data []byte, readNs int64) {
	q.received++
	q.unanswered++
	switch status := cmd.Check(data); {
	case status != nvme.Success:
		t.respond(q, cmd.ID(), status, 0)
	case cmd.DataBytes() > t.dataBytesMax(q.controller):
		t.respond(q, cmd.ID(), nvme.InvalidField, 0)
	case q.listener == DiscoveryListener && connectsToVolume(cmd, data):
		t.respond(q, cmd.ID(), nvme.ConnectInvalid, 0)
	case q.login != nil:
		t.loginCommand(q, cmd, data)
	case q.controller.reauthenticates(cmd):
		t.reauthenticate(q, cmd, data)
	case q.queue == 0:
		t.adminCommand(q.controller, cmd)
	default:
		t.ioCommand(q.controller, cmd, data, readNs)
	}
}

func (t *Target) send(q *conn, b []byte) {
	if !rule.Assert(!q.closed, "a closed connection has no commands") {
		return
	}
	t.out = append(t.out, Output{Conn: q.id, Action: Send, Bytes: b})
}

func (t *Target) respond(q *conn, id uint16, status nvme.Status, result uint64) {
	if !rule.Assert(q.unanswered > 0, "a command completes once") {
		t.close(q)
		return
	}
	q.unanswered--
	head := uint16(q.received % uint64(q.depth))
	t.send(q, nvme.Completion{Result: result, Head: head, Queue: q.queue, ID: id, Status: status}.PDU())
}

func (t *Target) respondData(q *conn, id uint16, data []byte) {
	t.respondWith(q, id, Output{Bytes: data})
}

func (t *Target) respondWith(q *conn, id uint16, data Output) {
	t.send(q, nvme.DataHeader(id, data.Len()))
	data.Conn, data.Action = q.id, Send
	t.out = append(t.out, data)
	t.respond(q, id, nvme.Success, 0)
}

// respondPadded sends exactly as many bytes as the command asks for.
func (t *Target) respondPadded(q *conn, cmd *nvme.Command, data []byte) {
	padded := make([]byte, cmd.DataBytes())
	copy(padded, data)
	t.respondData(q, cmd.ID(), padded)
}

func (t *Target) terminate(q *conn, fault *nvme.Fault, offending []byte) {
	t.send(q, fault.PDU(offending))
	t.close(q)
}

func (t *Target) close(q *conn) {
	if q.closed {
		return
	}
	q.closed = true
	delete(t.conns, q.id)
	t.timers.stop(&q.expiry)
	t.untrusted.remove(q)
	t.directory.watchers.remove(q)
	t.barriers.forget(q)
	t.out = append(t.out, Output{Conn: q.id, Action: Close})
	c := q.controller
	if c == nil || c.subsystem == nil {
		return
	}
	t.stopIO(c)
	// A disconnecting host closes its I/O queue first, and still needs the admin queue (N12).
	if q == c.admin {
		c.subsystem.controllers = without(c.subsystem.controllers, c)
	}
}
