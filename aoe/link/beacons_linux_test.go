package link_test

import (
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/link"
)

// The announcements of a large takeover fit into the queue. What does not fit into a small one is
// counted by the time that the frames are received.
func TestBeaconsAreQueuedOrCounted(t *testing.T) {
	const burst = 1024
	for bufBytes, drops := range map[int]bool{0: false, 64 << 10: true} {
		w := newWire(t, 1500)
		from := w.open(t, 0, link.Open, link.Config{})
		to := w.open(t, 1, link.Open, link.Config{Beacons: true, RcvBufBytes: bufBytes})
		if !drops && to.Stats().RcvBufBytes < 4<<20 {
			continue // net.core.rmem_max limits this process
		}
		for range burst {
			sendAll(t, from, aoe.AppendNodeBeacon(nil, from.MAC(), aoe.NodeBeacon{}))
		}
		batch, received := make([]link.RxFrame, 64), uint64(0)
		for end := time.Now().Add(10 * time.Second); received+link.BeaconDrops(to) < burst && time.Now().Before(end); {
			n, err := to.Receive(batch)
			must(t, err)
			received += uint64(n)
		}
		if dropped := link.BeaconDrops(to); received+dropped != burst || drops != (dropped > 0) {
			t.Errorf("buffer of %d bytes: %d received, %d dropped", bufBytes, received, dropped)
		}
	}
}
