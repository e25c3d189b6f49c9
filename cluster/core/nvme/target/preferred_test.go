package target_test

import (
	"testing"

	"clade/cluster/core/nvme"
)

func TestAReconnectReplacesTheOptimizedPath(t *testing.T) {
	w, lost := granted(t)
	same(t, w.connect(web1, 0, 0).ana(), nvme.Optimized)
	same(t, lost.ana(), nvme.NonOptimized)
}

func TestTheLowestRemainingListenerBecomesOptimized(t *testing.T) {
	w, lost := granted(t)
	next := w.connect(web1, 0, 1)
	w.connect(web1, 0, 2)
	lost.io.close()
	same(t, next.ana(), nvme.Optimized)
}

func TestAHostHasTimeToFollowTheOptimizedPath(t *testing.T) {
	w := newWorld(t)
	old := w.connect(web1, 0, 1)
	preferred := w.connect(web1, 0, 0)
	old.write(1)
	same(t, preferred.ana(), nvme.Optimized)
}
