package link_test

import (
	"testing"

	"clade/aoe/link"
)

func TestTheSendBufferFitsTheLinkSpeed(t *testing.T) {
	w := newWire(t, 9000)
	port := w.open(t, 0, link.Open, link.Config{})
	inside(w.spaces[0], func() {
		if veth, missing := link.SpeedMbit("san0"), link.SpeedMbit("missing"); veth != 10000 || missing != 0 {
			t.Errorf("a veth runs at %d Mbit/s, and a missing interface at %d", veth, missing)
		}
		for mbit, want := range map[int]int{0: 4 << 20, 10: 32 << 10, 1000: 375_000, 100_000: 4 << 20} {
			link.FitSendBuffer(port, mbit)
			fitted := port.Stats().SndBufBytes
			if err := port.Reopen(); err != nil || fitted != want || port.Stats().SndBufBytes != want {
				t.Errorf("%d Mbit/s: %d bytes, and %d after Reopen (%v)", mbit, fitted, port.Stats().SndBufBytes, err)
			}
		}
	})
}

func TestWhatTheCoreLoopCallsDoesNotWaitForTheDriver(t *testing.T) {
	port := newWire(t, 9000).open(t, 0, link.Open, link.Config{})
	defer link.HangDriver(port)()
	poller, err := link.NewPoller(port)
	must(t, err)
	defer poller.Close()
	_, err = port.Receive(make([]link.RxFrame, 1))
	must(t, err)
	_, err = port.Send([]link.TxFrame{{Header: make([]byte, link.FrameBytesMin)}})
	must(t, err)
	if s := port.Stats(); s.TxFrames != 1 || s.InterfaceIndex == 0 {
		t.Errorf("%+v", s)
	}
}
