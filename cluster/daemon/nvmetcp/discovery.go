package nvmetcp

import (
	"net"
	"time"

	"clade/cluster/core/nvme/target"
)

const listenRetry = 2 * time.Second

// ServeDiscovery adds a listener that offers only discovery. If the address is taken, the server
// keeps trying, so that nodes which share an IP address take over from each other.
func (s *Server) ServeDiscovery(address string, listen func(string) (*net.TCPListener, error)) {
	l, err := listen(address)
	if err != nil {
		s.opt.Log.Warn("the NVMe discovery port is unavailable; discovery still answers on nvme.listen",
			"address", address, "err", err,
			"do", "unless another node of this cluster has the port, free it or set nvme.discovery_port")
	}
	s.acceptors.Go(func() {
		for err != nil {
			select {
			case <-s.life.Done():
				return
			case <-time.After(listenRetry):
			}
			if l, err = listen(address); err == nil {
				s.opt.Log.Info("the NVMe discovery port has become available", "address", address)
			}
		}
		s.accept(l, target.DiscoveryListener)
	})
}
