package nvmehost

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"clade/cluster/core/nvme"
)

var (
	errProtocol   = errors.New("the answer is not that of a Clade node's NVMe/TCP listener")
	errUnanswered = errors.New("nvmehost: the controller was abandoned")
	errDigests    = errors.New("the node does not support digests; upgrade it, or connect without them")
	errTimeout    = errors.New("the node does not answer in time")
)

// receiveBytes holds several small answers, while most of a large one bypasses the buffer.
const receiveBytes = 32 << 10

// call is a command with its buffers, which belong to the queue while the command runs.
type call struct {
	cmd        nvme.Command
	data, into []byte           // to and from the target
	sending    func(nvme.Range) // may be nil

	completion nvme.Completion
	err        error
	filled     bool
	done       chan struct{} // shared by the calls of a request
}

type capsule struct{ header, data []byte }

// queue is one connection of a controller.
type queue struct {
	controller *controller
	socket     net.Conn
	ids        chan uint16 // that no command uses
	waiting    []atomic.Pointer[call]
	outgoing   chan capsule
	workers    sync.WaitGroup
}

// ReadPDU reads the next PDU. If the target terminates the connection, the error is its reason.
func ReadPDU(in *nvme.Reader) (nvme.PDU, error) {
	header, dataBytes, err := in.Header()
	if _, malformed := errors.AsType[*nvme.Fault](err); malformed {
		err = errProtocol
	}
	if err != nil {
		return nvme.PDU{}, err
	}
	return finishPDU(in, header, dataBytes)
}

// finishPDU is ReadPDU after the header.
func finishPDU(in *nvme.Reader, header []byte, dataBytes int) (nvme.PDU, error) {
	b := make([]byte, len(header)+dataBytes)
	copy(b, header)
	if err := in.Data(b[len(header):]); err != nil {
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
	q.waiting = make([]atomic.Pointer[call], x.Depth)
	q.outgoing = make(chan capsule, x.Depth)
	q.ids = make(chan uint16, x.Depth)
	for id := range x.Depth - 1 { // a full queue has one free entry
		q.ids <- uint16(id)
	}
	in := &nvme.Reader{In: bufio.NewReaderSize(q.socket, receiveBytes), Digests: c.opt.Digests}
	if err := q.initialize(ctx, in); err != nil {
		return 0, err
	}
	q.workers.Go(func() { c.abandon(q.receive(in)) })
	q.workers.Go(func() { c.abandon(q.send()) })
	return nvme.Login(func(cmd nvme.Command, data []byte) (uint64, []byte, error) {
		ctx, cancel := context.WithTimeoutCause(ctx, c.opt.Timeout, errTimeout)
		defer cancel()
		a, err := q.exchange(ctx, cmd, data)
		return a.completion.Result, a.into, err
	}, x, c.opt.Key)
}

func (q *queue) initialize(ctx context.Context, in *nvme.Reader) error {
	ctx, cancel := context.WithTimeoutCause(ctx, q.controller.opt.Timeout, errTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { q.controller.abandon(context.Cause(ctx)) })
	defer stop()
	if _, err := q.socket.Write(q.controller.opt.Digests.InitRequest()); err != nil {
		return err
	}
	p, err := ReadPDU(in)
	if err == nil && p.Type != nvme.PDUInitResponse {
		return errProtocol
	}
	if err == nil && p.Digests != q.controller.opt.Digests {
		return errDigests
	}
	return cmp.Or(context.Cause(ctx), err)
}

// send writes all capsules that are ready with one system call.
func (q *queue) send() (err error) {
	var batch net.Buffers
	sealer := nvme.Sealer{Digests: q.controller.opt.Digests}
	for err == nil {
		select {
		case first := <-q.outgoing:
			batch = append(batch[:0], first.header, first.data)
		case <-q.controller.abandoned:
			return q.controller.cause
		}
		runtime.Gosched() // lets requests that were completed together submit their successors
		for len(q.outgoing) > 0 {
			next := <-q.outgoing
			batch = append(batch, next.header, next.data)
		}
		consumed := net.Buffers(sealer.Seal(batch))
		_, err = consumed.WriteTo(q.socket)
	}
	return err
}

func (q *queue) receive(in *nvme.Reader) error {
	for {
		header, dataBytes, err := in.Header()
		switch {
		case err != nil:
		case nvme.PDUType(header[0]) == nvme.PDUData:
			err = q.receiveData(in, header)
		default:
			err = q.receiveCompletion(in, header, dataBytes)
		}
		if err != nil {
			return err
		}
	}
}

func (q *queue) running(id uint16) *call {
	if int(id) >= len(q.waiting) {
		return nil
	}
	return q.waiting[id].Load()
}

func (q *queue) receiveData(in *nvme.Reader, header []byte) error {
	id := binary.LittleEndian.Uint16(header[nvme.HeaderBytes:])
	x := q.running(id)
	if x == nil || !bytes.Equal(header, nvme.DataHeader(id, len(x.into))) {
		return errProtocol
	}
	x.filled = true
	return in.Data(x.into) // damaged data ends the controller, so the command is retried
}

func (q *queue) receiveCompletion(in *nvme.Reader, header []byte, dataBytes int) error {
	p, err := finishPDU(in, header, dataBytes)
	if err != nil {
		return err
	}
	x := q.running(p.Completion.ID)
	switch {
	case p.Type != nvme.PDUResponse || x == nil:
		return errProtocol
	case p.Completion.Status != nvme.Success:
		x.err = p.Completion.Status
	case len(x.into) > 0 && !x.filled:
		return errProtocol
	default:
		x.err = nil
	}
	x.completion = p.Completion
	q.waiting[p.Completion.ID].Store(nil)
	q.ids <- p.Completion.ID
	x.done <- struct{}{}
	return nil
}

// run runs calls concurrently, and sets their errors. Like Linux, it gives up on one only by
// abandoning the whole controller. timeout may be nil.
func (q *queue) run(ctx context.Context, timeout <-chan time.Time, calls ...*call) {
	c := q.controller
	done := make(chan struct{}, len(calls))
	for _, x := range calls {
		*x = call{cmd: x.cmd, data: x.data, into: x.into, sending: x.sending, done: done, err: errUnanswered}
	}
	ids := q.ids
	for sent, completed := 0, 0; completed < len(calls); {
		select {
		case id := <-ids:
			x := calls[sent]
			q.waiting[id].Store(x)
			q.outgoing <- capsule{x.cmd.Header(id, len(x.data)), x.data}
			if sent++; sent == len(calls) {
				ids = nil
			}
		case <-done:
			completed++
		case <-timeout:
			c.abandon(errTimeout)
		case <-ctx.Done():
			c.abandon(context.Cause(ctx))
		case <-c.abandoned:
			q.workers.Wait() // they use the buffers
			return
		}
	}
}

// exchange runs one command.
func (q *queue) exchange(ctx context.Context, cmd nvme.Command, data []byte) (*call, error) {
	x := &call{cmd: cmd, data: data}
	if data == nil {
		x.into = make([]byte, cmd.DataBytes())
	}
	q.run(ctx, nil, x)
	if errors.Is(x.err, errUnanswered) {
		return x, q.controller.cause
	}
	return x, x.err
}

// within runs a command with a timeout, and returns the target's data.
func (q *queue) within(ctx context.Context, timeout time.Duration, cmd nvme.Command, data []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	a, err := q.exchange(ctx, cmd, data)
	return a.into, err
}
