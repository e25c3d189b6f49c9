package nvmehost

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"clade/cluster/core/nvme"
)

var (
	errProtocol = errors.New("nvmehost: unexpected PDU")
	errTimeout  = errors.New("nvmehost: a command has timed out")
)

type answer struct {
	nvme.Completion

	data []byte
}

// queue is one connection of a controller.
type queue struct {
	controller *controller
	socket     net.Conn
	ids        chan uint16 // that no command uses

	mu      sync.Mutex
	waiting map[uint16]chan answer
}

// ReadPDU reads one PDU. If the target terminates the connection, its reason is the error.
func ReadPDU(r io.Reader) (nvme.PDU, error) {
	var header [nvme.HeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nvme.PDU{}, err
	}
	length, fault := nvme.Length(header)
	if fault != nil {
		return nvme.PDU{}, errProtocol
	}
	b := make([]byte, length)
	copy(b, header[:])
	if _, err := io.ReadFull(r, b[len(header):]); err != nil {
		return nvme.PDU{}, err
	}
	p, fault := nvme.ParsePDU(b)
	if fault != nil {
		return p, errProtocol
	}
	if p.Type == nvme.PDUTargetTerminate {
		return p, &p.Fault
	}
	return p, nil
}

// login initializes the connection, and returns the controller's id.
func (q *queue) login(ctx context.Context, x nvme.Connect) (uint16, error) {
	c := q.controller
	q.waiting = map[uint16]chan answer{}
	q.ids = make(chan uint16, x.Depth)
	for id := range x.Depth - 1 { // a full queue has one free entry
		q.ids <- uint16(id)
	}
	if _, err := q.socket.Write(nvme.InitRequest()); err != nil {
		return 0, err
	}
	if p, err := ReadPDU(q.socket); err != nil || p.Type != nvme.PDUInitResponse {
		return 0, errors.Join(errProtocol, err)
	}
	c.workers.Go(func() { c.abandon(q.receive()) })
	return nvme.Login(func(cmd nvme.Command, data []byte) (uint64, []byte, error) {
		a, err := q.exchange(ctx, cmd, data)
		return a.Result, a.data, err
	}, x, c.opt.Key)
}

func (q *queue) receive() error {
	in := bufio.NewReader(q.socket)
	data := map[uint16][]byte{}
	for {
		p, err := ReadPDU(in)
		if err != nil {
			return err
		}
		id := p.Completion.ID
		if p.Type == nvme.PDUData {
			data[id] = p.Data
			continue
		}
		q.mu.Lock()
		waiter := q.waiting[id]
		delete(q.waiting, id)
		q.mu.Unlock()
		if p.Type != nvme.PDUResponse || waiter == nil {
			return errProtocol
		}
		waiter <- answer{p.Completion, data[id]}
		delete(data, id)
		q.ids <- id
	}
}

// exchange runs a command. Like Linux, it gives up on one only by abandoning the whole controller.
func (q *queue) exchange(ctx context.Context, cmd nvme.Command, data []byte) (answer, error) {
	c := q.controller
	defer c.abandonWith(ctx)()
	var id uint16
	select {
	case id = <-q.ids:
	case <-c.abandoned:
		return answer{}, c.cause
	}
	waiter := make(chan answer, 1)
	q.mu.Lock()
	q.waiting[id] = waiter
	q.mu.Unlock()
	if _, err := q.socket.Write(cmd.PDU(id, data)); err != nil {
		c.abandon(err)
	}
	select {
	case a := <-waiter:
		if a.Status != nvme.Success {
			return a, a.Status
		}
		if data == nil && len(a.data) != cmd.DataBytes() {
			c.abandon(errProtocol)
			return a, errProtocol
		}
		return a, nil
	case <-c.abandoned:
		return answer{}, c.cause
	}
}

// within runs a command with a timeout, and returns the target's data.
func (q *queue) within(ctx context.Context, timeout time.Duration, cmd nvme.Command, data []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	a, err := q.exchange(ctx, cmd, data)
	return a.data, err
}
