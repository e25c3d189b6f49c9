package link_test

import (
	"encoding/binary"
	"sync"
	"testing"
	"time"

	"clade/aoe/link"
	"clade/aoe/link/linktest"
	"clade/integration/wait"
)

// A portable port must discard the frames that waited through a stall, and then receive again even
// if the traffic never pauses.
func TestRawPortResumesAfterAStall(t *testing.T) {
	const before, during, after = 1, 2, 3
	w := newWire(t, 1500)
	sender := w.open(t, 0, link.Open, link.Config{})
	port := w.open(t, 1, link.OpenRaw, link.Config{})
	send := func(tag uint32) {
		_, err := sender.Send([]link.TxFrame{{Header: linktest.Frame(port.MAC(), sender.MAC(), 0, 7, tag, 60)}})
		must(t, err)
	}

	var reader sync.Mutex
	reader.Lock()
	resume := sync.OnceFunc(reader.Unlock)
	defer resume()
	link.OnFrame(port, sync.OnceFunc(reader.Lock))
	frames := make([]link.RxFrame, 1)
	receive := func() (tag uint32) {
		n, err := port.Receive(frames)
		must(t, err)
		if n == 0 {
			return 0
		}
		return binary.BigEndian.Uint32(frames[0].Data[20:])
	}
	wait.Until(t, "the reader has stalled", func() bool {
		send(before)
		return receive() == before
	})
	for range 10 {
		send(during)
	}
	time.Sleep(100 * time.Millisecond) // the stall
	resume()

	var first uint32
	for sent := 0; first == 0 && sent < 5000; sent++ {
		send(after)
		time.Sleep(time.Millisecond) // shorter than any read timeout
		first = receive()
	}
	if first != after {
		t.Errorf("the first frame after the stall has tag %d, want %d", first, after)
	}
	if dropped := port.Stats().RxDropped; dropped < 10 {
		t.Errorf("%d frames are counted as dropped, want at least 10", dropped)
	}
}
