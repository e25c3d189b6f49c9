package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"

	"clade/aoe/initiator/bench"
)

// readThroughBridge measures 4 KiB reads through the `clade initiator nbd` of a site's build. The
// bridge's CPU time does not count as the nodes'.
func (b *bencher) readThroughBridge(ctx context.Context, s *site, l *load,
	each, warmUp time.Duration) (result *bench.Result, err error) {
	// The bridge remembers its volume beside the socket, and refuses another one at that address.
	socket := filepath.Join(b.dir, s.lab.Spec.Name+".sock")
	bridge := exec.Command("ip", "netns", "exec", s.netns, s.lab.Spec.Binary,
		"initiator", "nbd", "-i", s.nic, s.addresses[0], "--socket", socket)
	bridge.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := bridge.StdoutPipe()
	if err == nil {
		err = bridge.Start()
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bridge.Process.Signal(syscall.SIGTERM), bridge.Wait()) }()
	if _, err := out.Read(make([]byte, 1)); err != nil { // it prints its address when it listens
		return nil, fmt.Errorf("%s: the NBD bridge has ended: %w", s.row, err)
	}
	ctx, cancel := context.WithTimeout(ctx, each+time.Minute)
	defer cancel()
	reader, err := dialNBD(ctx, socket, s.addresses[0])
	if err != nil {
		return nil, err
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // as `clade bench --nvme` does
	var unlocked sync.WaitGroup                     // this goroutine is locked to its thread
	unlocked.Go(func() {
		result, err = bench.RunOn(bench.Config{Op: bench.Read, Depth: l.depth, SpanBytes: l.span(s),
			Seed: rand.Uint64(), WarmUpNs: int64(warmUp), MeasureNs: int64(each), Pids: s.pids}, reader)
	})
	unlocked.Wait()
	return result, err
}

// nbdReader is an NBD client that batches its requests as nvmehost does, so that a comparison does
// not measure the clients.
type nbdReader struct {
	bytes    uint64
	requests chan *nbdRead
	waiting  sync.Map        // *nbdRead by handle
	life     context.Context // its cause is the connection's error
}

type nbdRead struct {
	offset uint64
	into   []byte
	done   chan struct{}
}

var be = binary.BigEndian

// dialNBD opens a connection that lasts until ctx ends.
func dialNBD(ctx context.Context, socket, export string) (*nbdReader, error) {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })         // it has only read
	const hello = "\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x01" // no padding; NBD_OPT_EXPORT_NAME
	const greetingBytes = 18
	var answer [greetingBytes + 10]byte
	if _, err = c.Write(append(be.AppendUint32([]byte(hello), uint32(len(export))), export...)); err == nil {
		_, err = io.ReadFull(c, answer[:])
	}
	if err != nil {
		return nil, fmt.Errorf("NBD handshake: %w", err)
	}
	life, fail := context.WithCancelCause(ctx)
	r := &nbdReader{bytes: be.Uint64(answer[greetingBytes:]), requests: make(chan *nbdRead, 128), life: life}
	go func() { fail(r.send(c)) }()
	go func() { fail(r.receive(bufio.NewReaderSize(c, 32<<10))) }()
	return r, nil
}

func (r *nbdReader) send(w io.Writer) (err error) {
	const readRequest = 0x25609513 << 32
	var batch []byte
	for handle := uint64(0); err == nil; handle++ {
		select {
		case read := <-r.requests:
			if len(batch) == 0 {
				runtime.Gosched()
			}
			r.waiting.Store(handle, read)
			for _, field := range []uint64{readRequest, handle, read.offset} {
				batch = be.AppendUint64(batch, field)
			}
			batch = be.AppendUint32(batch, uint32(len(read.into)))
		case <-r.life.Done():
			return nil
		}
		if len(r.requests) == 0 {
			_, err = w.Write(batch)
			batch = batch[:0]
		}
	}
	return err
}

func (r *nbdReader) receive(in io.Reader) error {
	const success = 0x67446698 << 32
	var reply [16]byte
	for {
		if _, err := io.ReadFull(in, reply[:]); err != nil {
			return err
		}
		entry, _ := r.waiting.LoadAndDelete(be.Uint64(reply[8:]))
		read, known := entry.(*nbdRead)
		if !known || be.Uint64(reply[:]) != success {
			return fmt.Errorf("NBD reply %x", reply)
		}
		if _, err := io.ReadFull(in, read.into); err != nil {
			return err
		}
		close(read.done)
	}
}

func (r *nbdReader) Bytes() uint64 { return r.bytes }

func (r *nbdReader) Read(_ context.Context, offset uint64, b []byte) error {
	read := &nbdRead{offset, b, make(chan struct{})}
	r.requests <- read
	select {
	case <-read.done:
		return nil
	case <-r.life.Done():
		return context.Cause(r.life)
	}
}

func (*nbdReader) Write(context.Context, uint64, []byte) error { return errors.ErrUnsupported }
