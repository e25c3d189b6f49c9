package daemon

import (
	"sync/atomic"
	"testing"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/front"
	"clade/cluster/core/report"
)

// hungPort is a card in reset: its driver accepts no address until release is closed.
type hungPort struct {
	link.Port
	hangs   atomic.Bool
	release chan struct{}
}

func (p *hungPort) Join(mac aoe.MAC) error {
	if p.hangs.Load() {
		<-p.release
	}
	return p.Port.Join(mac)
}

func TestAHungDriverDoesNotStopTheCoreLoop(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 0)
	n := l.nodes[0]
	n.kill()
	port := &hungPort{release: make(chan struct{})}
	l.wrapPort = func(p link.Port) link.Port {
		port.Port = p
		return port
	}
	n.start()
	port.hangs.Store(true)
	joined := n.port.Stats().JoinedMACs
	first, second := aoe.MAC{2, 9, 9, 9, 9, 1}, aoe.MAC{2, 9, 9, 9, 9, 2}
	for _, c := range []front.LinkChange{{MAC: first, Join: true}, {MAC: second, Join: true}, {MAC: first}} {
		n.inspect(func(r *Runtime) { r.san.Change([]front.LinkChange{c}) })
	}
	n.until("the node still has its lease", func(s *report.LocalStatus) bool { return s.LeaseValid })
	close(port.release)
	n.until("the changes are made in order", func(*report.LocalStatus) bool {
		return n.port.Stats().JoinedMACs == joined+1
	})
}
