package nvmehost

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"clade/cluster/core/nvme"
)

// path is one address of the subsystem. The host's mutex guards what changes.
type path struct {
	address    netip.AddrPort
	anaDue     chan struct{}
	sizeDue    chan struct{}
	controller *controller
	state      nvme.ANAState
	refusal    error // the target has refused the host permanently
}

func signal(due chan struct{}) {
	select {
	case due <- struct{}{}:
	default:
	}
}

// final reports whether a retry would be pointless.
func final(err error) bool {
	status, isStatus := errors.AsType[nvme.Status](err)
	return (isStatus && status&nvme.DoNotRetry != 0) || errors.Is(err, nvme.ErrAuthentication)
}

// maintain keeps a path connected.
func (h *Host) maintain(ctx context.Context, p *path, subsystem string) {
	for ctx.Err() == nil {
		c, err := connectController(ctx, &h.opt, p.address, subsystem)
		if final(err) {
			h.update(func() { p.refusal = err })
			return
		}
		if err == nil {
			c.workers.Go(func() { c.abandon(p.watchEvents(ctx, c)) })
			c.workers.Go(func() { c.abandon(c.keepAlive(ctx)) })
			c.abandon(h.follow(ctx, p, c))
			h.update(func() { p.state = nvme.Inaccessible })
			c.close()
		}
		select {
		case <-ctx.Done():
		case <-time.After(h.opt.ReconnectDelay):
		}
	}
	h.update(func() { p.refusal = ErrClosed })
}

func (p *path) watchEvents(ctx context.Context, c *controller) error {
	for {
		switch a, err := c.admin.exchange(ctx, nvme.NewCommand(nvme.OpAsyncEvent), nil); {
		case err != nil:
			return err
		case a.completion.Result == nvme.NoticeANA:
			signal(p.anaDue)
		case a.completion.Result == nvme.NoticeNamespace:
			signal(p.sizeDue)
		}
	}
}

func (c *controller) keepAlive(ctx context.Context) (err error) {
	for err == nil {
		select {
		case <-time.After(c.opt.KeepAlive / 2):
			_, err = c.admin.within(ctx, c.opt.KeepAlive, nvme.NewCommand(nvme.OpKeepAlive), nil)
		case <-c.abandoned:
			err = c.cause
		}
	}
	return err
}

// follow keeps the size and the path's state current, until the controller fails.
func (h *Host) follow(ctx context.Context, p *path, c *controller) error {
	err := h.readSize(ctx, c)
	signal(p.anaDue)
	for err == nil {
		select {
		case <-p.anaDue:
			err = h.readANA(ctx, p, c)
		case <-p.sizeDue:
			err = h.readSize(ctx, c)
		case <-c.abandoned:
			err = c.cause
		}
	}
	return err
}

func (h *Host) readANA(ctx context.Context, p *path, c *controller) error {
	page, err := c.ask(ctx, nvme.NewGetLog(nvme.LogANA, 0, nvme.ANALogBytes))
	if err != nil {
		return err
	}
	state, err := nvme.ParseANALog(page)
	if err == nil {
		h.update(func() { p.controller, p.state = c, state })
	}
	return err
}

func (h *Host) readSize(ctx context.Context, c *controller) error {
	data, err := c.ask(ctx, nvme.NewIdentify(nvme.IdentifyNamespace))
	if err != nil {
		return err
	}
	namespace, err := nvme.ParseNamespace(data)
	if err == nil { // volumes only grow, and answers from different nodes can overtake each other
		h.update(func() { h.bytes = max(h.bytes, namespace.Blocks*nvme.BlockBytes) })
	}
	return err
}
