package nvmehost

import (
	"context"
	"crypto/sha256"
	"net"
	"net/netip"
	"sync"
	"time"

	"clade/cluster/core/nvme"
)

// configEntrySizes declares commands of 64 bytes and completions of 16.
const configEntrySizes = 6<<16 | 4<<20

// controller is one attempt to use a path. It never reconnects.
type controller struct {
	opt       *Options
	admin, io *queue // a discovery controller has no I/O queue
	workers   sync.WaitGroup

	once      sync.Once
	abandoned chan struct{}
	cause     error
}

func connectController(ctx context.Context, opt *Options, at netip.AddrPort, subsystem string) (*controller, error) {
	c := &controller{opt: opt, abandoned: make(chan struct{})}
	var err error
	c.admin, err = c.dial(ctx, at)
	if err == nil && subsystem != nvme.DiscoveryNQN {
		c.io, err = c.dial(ctx, at)
	}
	if err == nil {
		err = c.setUp(ctx, subsystem)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *controller) dial(ctx context.Context, at netip.AddrPort) (*queue, error) {
	ctx, cancel := context.WithTimeout(ctx, c.opt.Timeout)
	defer cancel()
	socket, err := c.opt.Dial(ctx, "tcp", at.String())
	if err != nil {
		return nil, err
	}
	return &queue{controller: c, socket: socket}, nil
}

// Probe logs in to a subsystem and disconnects. It opens no I/O queue, so it does not displace the
// controllers that the host already has.
func Probe(ctx context.Context, opt Options, subsystem string, at netip.AddrPort) (err error) {
	opt.setDefaults()
	c := &controller{opt: &opt, abandoned: make(chan struct{})}
	defer c.close()
	if c.admin, err = c.dial(ctx, at); err != nil {
		return err
	}
	_, err = c.admin.login(ctx, c.adminConnect(subsystem))
	return err
}

func (c *controller) adminConnect(subsystem string) nvme.Connect {
	hostID := sha256.Sum256([]byte(c.opt.NQN))
	return nvme.Connect{Depth: nvme.AdminQueueDepth, KeepAliveMs: uint32(c.opt.KeepAlive.Milliseconds()),
		Controller: nvme.AnyController, HostID: [16]byte(hostID[:]), Subsystem: subsystem, Host: c.opt.NQN}
}

func (c *controller) setUp(ctx context.Context, subsystem string) (err error) {
	x := c.adminConnect(subsystem)
	if x.Controller, err = c.admin.login(ctx, x); err != nil {
		return err
	}
	_, err = c.ask(ctx, nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable|configEntrySizes))
	if err != nil || c.io == nil {
		return err
	}
	x.Queue = 1
	x.Depth = nvme.QueueDepth
	if _, err = c.io.login(ctx, x); err != nil {
		return err
	}
	_, err = c.ask(ctx, nvme.NewSetFeatures(nvme.FeatureEvents, nvme.EventANA|nvme.EventNamespace))
	return err
}

func (c *controller) ask(ctx context.Context, cmd nvme.Command) ([]byte, error) {
	return c.admin.within(ctx, c.opt.Timeout, cmd, nil)
}

// abandon closes the sockets before it fails any command. So no event request leaves after a retry
// has begun, which the target's grants rely on.
func (c *controller) abandon(cause error) {
	c.once.Do(func() {
		for _, q := range []*queue{c.io, c.admin} {
			if q != nil {
				_ = q.socket.Close() // its commands are retried
			}
		}
		c.cause = cause
		close(c.abandoned)
	})
}

// shutDown tells the node that the host will not reconnect, so that no stopping node waits for it.
func (c *controller) shutDown() {
	const normalShutdown, timeout = 1 << 14, 250 * time.Millisecond
	cmd := nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable|configEntrySizes|normalShutdown)
	_, _ = c.admin.within(context.Background(), timeout, cmd, nil) // the path may be down
}

func (c *controller) close() {
	c.abandon(net.ErrClosed)
	c.workers.Wait()
}
