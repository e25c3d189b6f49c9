package nvmetcp

import (
	"bytes"
	"net"
	"sync"
	"testing"
	"time"

	"clade/cluster/core/nvme"
	"clade/integration/wait"
)

// accepted returns both ends of a connection to a server whose target never runs.
func accepted(t *testing.T, stallTimeout time.Duration) (*conn, net.Conn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	woken := make(chan struct{})
	wake := sync.OnceFunc(func() { close(woken) })
	s := Serve(Options{Listeners: []*net.TCPListener{l}, NowNs: func() int64 { return 0 }, Wake: wake,
		StallTimeout: stallTimeout})
	t.Cleanup(s.Close)
	host, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { host.Close() })
	<-woken
	c := s.takeEvents()[0].conn
	t.Cleanup(c.abort)
	return c, host
}

// awaitEnd returns the number of PDUs that were read before the connection ended.
func awaitEnd(t *testing.T, c *conn) int {
	var events []event
	wait.Until(t, "the connection ends", func() bool {
		events = append(events, c.server.takeEvents()...)
		return len(events) > 0 && events[len(events)-1].kind == closed
	})
	return len(events) - 1
}

func TestInputIsBoundedWhileTheTargetIsBusy(t *testing.T) {
	c, host := accepted(t, time.Hour)
	host.Write(bytes.Repeat(nvme.InitRequest(), 200))
	if pdus := awaitEnd(t, c); pdus != untrustedCommandsMax {
		t.Errorf("%d PDUs wait", pdus)
	}
}

// stall sends more than the sockets hold.
func stall(c *conn) {
	c.socket.SetWriteBuffer(4096)
	c.trusted.Store(true)
	c.enqueue(make([]byte, nvme.QueueDepth*nvme.DataBytesMax), nil)
	c.server.workers.Go(c.write)
}

func TestAHostThatStopsReadingIsDisconnected(t *testing.T) {
	c, _ := accepted(t, 50*time.Millisecond)
	stall(c)
	awaitEnd(t, c)
}

func TestClosingDoesNotWaitForTheHost(t *testing.T) {
	c, host := accepted(t, time.Hour)
	stall(c)
	host.Read(make([]byte, 1)) // the writer has begun
	c.finish()
	awaitEnd(t, c)
}
