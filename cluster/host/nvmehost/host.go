// Package nvmehost is Clade's one NVMe/TCP host in user space. It needs neither root nor a driver.
//
// Discover lists a host's volumes, and Probe tries a login; package fabrics uses both to guide the
// kernel. Connect returns a multipath initiator that fails over as Linux does, for tests and
// 'clade initiator'. It shares the target's codecs and their mistakes, so only the kernels of
// integration/guest can judge conformance.
package nvmehost

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"clade/cluster/core/nvme"
)

// Options describe the host.
type Options struct {
	NQN            string
	Key            nvme.Key
	Digests        nvme.Digests
	KeepAlive      time.Duration // default 5 s
	Timeout        time.Duration // of a command; default 30 s
	IOTimeout      time.Duration // of a read, write or discard; default Timeout
	ReconnectDelay time.Duration // default 1 s
	Dial           func(ctx context.Context, network, address string) (net.Conn, error)
}

func (o *Options) setDefaults() {
	o.KeepAlive = cmp.Or(o.KeepAlive, 5*time.Second)
	o.Timeout = cmp.Or(o.Timeout, 30*time.Second)
	o.IOTimeout = cmp.Or(o.IOTimeout, o.Timeout)
	o.ReconnectDelay = cmp.Or(o.ReconnectDelay, time.Second)
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
}

// ErrClosed reports that the host has no path left to try.
var ErrClosed = errors.New("nvmehost: no path")

// Host uses one subsystem. Any goroutine may call its methods.
type Host struct {
	opt     Options
	paths   []*path
	stop    context.CancelFunc
	workers sync.WaitGroup
	retries atomic.Uint64

	mu      sync.Mutex
	changed chan struct{} // closed and replaced by each update
	bytes   uint64
}

// Connect returns when one of the addresses is accessible. The host keeps trying the others.
func Connect(ctx context.Context, opt Options, subsystem string, addresses []netip.AddrPort) (*Host, error) {
	opt.setDefaults()
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	h := &Host{opt: opt, stop: stop, changed: make(chan struct{})}
	for _, address := range addresses {
		p := &path{address: address, state: nvme.Inaccessible,
			anaDue: make(chan struct{}, 1), sizeDue: make(chan struct{}, 1)}
		h.paths = append(h.paths, p)
		h.workers.Go(func() { h.maintain(life, p, subsystem) })
	}
	if _, _, err := h.awaitPath(ctx); err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

// Close disconnects, and fails the requests that wait.
func (h *Host) Close() {
	var shutdowns sync.WaitGroup
	h.mu.Lock()
	for _, p := range h.paths {
		if p.controller != nil {
			shutdowns.Go(p.controller.shutDown)
		}
	}
	h.mu.Unlock()
	shutdowns.Wait()
	h.stop()
	h.workers.Wait()
}

// Bytes returns the size of the volume.
func (h *Host) Bytes() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.bytes
}

// Retries returns how many commands were sent again.
func (h *Host) Retries() uint64 { return h.retries.Load() }

func (h *Host) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
	close(h.changed)
	h.changed = make(chan struct{})
}

// awaitPath returns the best path, or an error once all paths have been refused.
func (h *Host) awaitPath(ctx context.Context) (best *path, c *controller, err error) {
	for ctx.Err() == nil {
		h.mu.Lock()
		changed := h.changed
		state := nvme.Inaccessible
		var refusals []error
		for _, p := range h.paths {
			if p.refusal != nil {
				refusals = append(refusals, p.refusal)
			} else if p.state < state {
				best, c, state = p, p.controller, p.state
			}
		}
		h.mu.Unlock()
		if best != nil {
			return best, c, nil
		}
		if len(refusals) == len(h.paths) {
			return nil, nil, cmp.Or(errors.Join(refusals...), ErrClosed)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil, nil, ctx.Err()
}
