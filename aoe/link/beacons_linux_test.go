package link_test

import (
	"bytes"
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

func TestBeaconsOutgrowASmallSocketBuffer(t *testing.T) {
	w := newWire(t, 9000)
	from := w.open(t, 0, link.Open, link.Config{})
	to := w.open(t, 1, link.Open, link.Config{Beacons: true, SocketBytesMax: 425984})
	var want [][]byte
	for i := range uint64(2000) {
		frame := aoe.AppendNodeBeacon(nil, from.MAC(), aoe.NodeBeacon{Seq: i})
		if i%200 == 7 {
			frame = append(frame, bytes.Repeat([]byte{byte(i)}, 8000)...)
		}
		sendAll(t, from, frame)
		want = append(want, frame)
	}
	batch := make([]link.RxFrame, 64)
	for end := time.Now().Add(10 * time.Second); len(want) > 0; {
		n, err := to.Receive(batch)
		must(t, err)
		if time.Now().After(end) {
			t.Fatalf("%d frames are missing, %d were dropped", len(want), link.BeaconDrops(to))
		}
		for _, f := range batch[:n] {
			if !bytes.Equal(f.Data, want[0]) {
				t.Fatalf("wrong frame of %d bytes, %d before the end", len(f.Data), len(want))
			}
			want = want[1:]
		}
	}
}
