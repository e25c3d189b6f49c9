package daemon

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"syscall"

	"clade/cluster/core"
	"clade/cluster/local/config"
	"clade/cluster/mesh"
)

// keepNVMe opens the configured NVMe/TCP addresses, each as soon as it can.
func (r *Runtime) keepNVMe(ctx context.Context) {
	listeners := make([]core.NVMeListener, len(r.cfg.NVMe.Listen)) // these two belong to the core
	discovery := map[string]bool{}
	for i, address := range r.cfg.NVMe.Listen {
		o := Optional{Key: fmt.Sprint("nvme-listen-", i), What: "NVMe/TCP is not served at " + address}
		r.Keep(ctx, &r.wg, o, Once(func() error {
			one, err := r.cfg.NVMe.Only(i).Resolved(ctx)
			if err != nil {
				return err
			}
			l, err := listenTCP(one.Listen[0])
			if err == nil {
				context.AfterFunc(ctx, func() { _ = l.Close() }) // the server may never get it
			}
			r.inbox.Put(func() {
				listeners[i] = core.NVMeListener{Address: one.Listeners().List()[0], Open: err == nil}
				r.node.SetNVMeListeners(listeners)
				if err != nil {
					return
				}
				r.nvme.Accept(l, i)
				resolved := r.cfg
				resolved.NVMe = one
				for _, at := range resolved.DiscoveryAddresses() {
					if !discovery[at] {
						discovery[at] = true
						r.nvme.ServeDiscovery(at, listenTCP)
					}
				}
			})
			if err != nil {
				return config.ListenError("nvme.listen", address, err)
			}
			return nil
		}))
	}
}

func listenTCP(address string) (*net.TCPListener, error) {
	lc := net.ListenConfig{KeepAlive: -1} // NVMe has its own
	lc.SetMultipathTCP(false)
	lc.Control = func(_, _ string, c syscall.RawConn) error { // connections inherit the choice
		return c.Control(func(fd uintptr) { mesh.DontPace(int(fd)) })
	}
	l, err := lc.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, err
	}
	return l.(*net.TCPListener), nil
}

func nvmeOptions(cfg config.NVMe) core.NVMeOptions {
	opt := core.NVMeOptions{Later: len(cfg.Listen) > 0, DiscoveryPort: uint16(cfg.ExtraPort())}
	_, _ = rand.Read(opt.Seed[:]) // it never fails
	return opt
}

func (r *Runtime) closeNVMe() {
	if r.nvme != nil {
		r.nvme.Close()
		r.nvme = nil
	}
}
