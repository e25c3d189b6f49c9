package sim

import (
	"bytes"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

// fabric is the routed network between NVMe hosts and nodes.
type fabric struct {
	w          *world
	rnd        random
	devices    []*nvmeDevice
	conns      []*nvmeConn // by id
	cutUntilNs map[route]int64
}

// nvmePath leads from a port of a host to a listener of a node.
type nvmePath struct{ node, listener, port int }

type route struct {
	client *client
	nvmePath
}

// nvmeConn is a TCP connection, and the queue that it carries.
type nvmeConn struct {
	f              *fabric
	id             target.ConnID
	route          route
	controller     *nvmeController
	proc           *process
	toNode, toHost stream

	lastID  uint16
	open    map[uint16]*nvmeCommand // not answered by the node
	partial []byte                  // of the PDU that the node is sending
}

// nvmeCommand is one command capsule, and its answer.
type nvmeCommand struct {
	nvme.Command

	then    func(*nvmeCommand)
	request *nvmeRequest // nil: it is not I/O
	answer  nvme.Completion
	data    []byte // of the answer
	endedNs int64  // when the node answered, or forever

	reservation *reservationCommand // nil: it is another command

	copy        *dataCopy // of I/O that the node has read
	knownBlocks uint64    // the largest size that any node had reported by then
}

// stream is one direction of a connection. It keeps the order, and outlives its sender's close.
type stream struct {
	conn      *nvmeConn
	queue     []func()
	stalledNs int64 // until when
}

func (s *stream) stall(ns int64) { s.stalledNs = s.conn.f.w.sched.nowNs + ns }

func (s *stream) blocked() bool {
	f := s.conn.f
	return f.w.sched.nowNs < max(s.stalledNs, f.cutUntilNs[s.conn.route])
}

func (s *stream) push(arrive func()) {
	s.queue = append(s.queue, arrive)
	if f := s.conn.f; len(s.queue) == 1 {
		f.w.sched.after(f.rnd.delay(60*us), s.deliver)
	}
}

// deliver polls, so a node that resumes reads its sockets in any order.
func (s *stream) deliver() {
	q := s.conn
	if s.blocked() || (s == &q.toNode && q.proc.paused && !q.proc.dead) {
		q.f.w.sched.after(q.f.rnd.between(1, 30)*ms, s.deliver)
		return
	}
	arrived := s.queue
	s.queue = nil
	for _, arrive := range arrived {
		arrive()
	}
}

// cutOff separates a node from all NVMe hosts, until the network heals.
func (f *fabric) cutOff(node int) {
	for _, c := range f.w.clients {
		for _, path := range f.w.nvmePaths() {
			if path.node == node {
				f.cutUntilNs[route{c, path}] = forever
			}
		}
	}
}

func (f *fabric) heal() {
	clear(f.cutUntilNs)
	for _, q := range f.conns {
		q.toNode.stall(0)
		q.toHost.stall(0)
	}
}

func (f *fabric) dial(c *nvmeController) *nvmeConn {
	host := c.device.session.c
	q := &nvmeConn{f: f, id: target.ConnID(len(f.conns)), route: route{host, c.path}, controller: c,
		proc: f.w.hosts[c.path.node].proc, open: map[uint16]*nvmeCommand{}}
	q.toNode.conn, q.toHost.conn = q, q
	f.conns = append(f.conns, q)
	q.transmit(func(nowNs, readNs int64) {
		q.proc.node.NVMe().Open(nowNs, q.id, c.path.listener, host.address(c.path.port))
		q.proc.node.NVMe().Receive(nowNs, q.id, readNs, nvme.InitRequest())
	})
	return q
}

// transmit makes something an input of the node, once it has been read from the socket.
func (q *nvmeConn) transmit(input func(nowNs, readNs int64)) {
	q.toNode.push(func() {
		if p := q.proc; !p.dead {
			readNs := p.now()
			p.input(func(nowNs int64) { input(nowNs, readNs) })
		} else if p.h.proc != nil { // the machine has rebooted
			q.reset()
		}
	})
}

// ask sends a command. then gets the answer, unless the host has abandoned the controller.
func (q *nvmeConn) ask(entry nvme.Command, data []byte, then func(*nvmeCommand)) *nvmeCommand {
	cmd := &nvmeCommand{Command: entry, then: then, endedNs: forever}
	for q.open[q.lastID] != nil {
		q.lastID++
	}
	q.open[q.lastID] = cmd
	pdu := entry.PDU(q.lastID, data)
	q.transmit(func(nowNs, readNs int64) {
		if r := cmd.request; r != nil && r.succeeded && cmd.Opcode() == nvme.OpWrite {
			q.f.w.count.hit("NVMe write arrives after its retry")
			scramble(pdu[nvme.CommandHeaderBytes:]) // Linux sends from pages that it has since reused
		}
		q.noteRead(cmd)
		q.proc.node.NVMe().Receive(nowNs, q.id, readNs, pdu)
		scramble(pdu) // the transport reuses its buffer
	})
	return cmd
}

func scramble(b []byte) {
	for i := 0; i < len(b); i += 64 {
		b[i]++
	}
}

func (q *nvmeConn) close() {
	q.transmit(func(nowNs, _ int64) { q.proc.node.NVMe().Closed(nowNs, q.id) })
}

func (q *nvmeConn) reset() {
	q.toHost.push(func() { q.controller.abandon("closed by the node") })
}

// processKilled has the node's kernel reset the connections of a process.
func (f *fabric) processKilled(p *process) {
	for _, q := range f.conns {
		if q.proc == p {
			q.reset()
		}
	}
}

// send judges the outputs of a turn, and transmits them unless the process dies first.
func (f *fabric) send(p *process, outputs []target.Output) {
	f.w.observeReservations(p)
	lost := p.crashInEffects && f.rnd.chance(0.5)
	for _, out := range outputs {
		q := f.conns[out.Conn]
		if out.Action == target.Close {
			q.reset()
		}
		if out.Borrowed != nil {
			out.Bytes = bytes.Join(out.Borrowed, nil)
		}
		f.w.tl.mix(f.w.sched.nowNs, column(p.index), 'n', out.Bytes)
		cmd := q.parse(out.Bytes)
		if cmd == nil {
			continue
		}
		if f.w.history.single() {
			q.judge(cmd)
		}
		q.toHost.push(func() {
			if !lost && !q.controller.abandoned {
				cmd.then(cmd)
			}
		})
	}
}

// parse takes a PDU or a part of one, and returns the command that it completes, or nil.
func (q *nvmeConn) parse(b []byte) *nvmeCommand {
	q.partial = append(q.partial, b...)
	if len(q.partial) < nvme.HeaderBytes {
		return nil
	}
	if length, _ := nvme.Length([nvme.HeaderBytes]byte(q.partial)); length > len(q.partial) {
		return nil
	}
	pdu, fault := nvme.ParsePDU(q.partial)
	q.partial = nil
	switch cmd := q.open[pdu.Completion.ID]; {
	case pdu.Type == nvme.PDUInitResponse:
	case pdu.Type == nvme.PDUData && cmd != nil:
		cmd.data = pdu.Data
	case pdu.Type == nvme.PDUResponse && cmd != nil:
		delete(q.open, pdu.Completion.ID)
		cmd.answer = pdu.Completion
		cmd.endedNs = q.f.w.sched.nowNs
		return cmd
	default:
		q.fail("unexpected PDU %+v (%v)", pdu, fault)
	}
	return nil
}
