package nvmetcp_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/host/nvmehost"
)

// rawConn is a connection on which a test can break the protocol.
type rawConn struct {
	*net.TCPConn
	in *nvme.Reader
}

func (s *site) dial() rawConn {
	socket, err := net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(s.Addresses[0]))
	must(s.t, err)
	s.t.Cleanup(func() { socket.Close() })
	must(s.t, socket.SetDeadline(time.Now().Add(5*time.Minute)))
	return rawConn{socket, &nvme.Reader{In: bufio.NewReader(socket)}}
}

func (c rawConn) exchange(cmd nvme.Command, data []byte) (result uint64, read []byte, err error) {
	_, err = c.Write(cmd.PDU(1, data))
	var p nvme.PDU
	for err == nil && p.Type != nvme.PDUResponse {
		read = p.Data
		p, err = nvmehost.ReadPDU(c.in)
	}
	if p.Completion.Status != nvme.Success {
		err = p.Completion.Status
	}
	return p.Completion.Result, read, err
}

// ioQueue logs in as web2.
func (s *site) ioQueue() rawConn {
	admin, queue := s.dial(), s.dial()
	must(s.t, queue.SetReadBuffer(64<<10))
	admin.Write(nvme.InitRequest())
	queue.Write(nvme.InitRequest())
	x := nvme.Connect{Depth: nvme.QueueDepth, KeepAliveMs: 3600_000, Controller: nvme.AnyController,
		Subsystem: s.nqn(web2), Host: web2.HostNQN}
	var err error
	x.Controller, err = nvme.Login(admin.exchange, x, web2.Key)
	must(s.t, err)
	_, _, err = admin.exchange(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable), nil)
	must(s.t, err)
	x.Queue = 1
	_, err = nvme.Login(queue.exchange, x, web2.Key)
	must(s.t, err)
	return queue
}

func (c rawConn) expectClose(t *testing.T) {
	t.Helper()
	if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection stays open")
	}
}

func writePDU(length int) []byte {
	return nvme.NewIO(nvme.OpWrite, nvme.Range{Count: uint32(length / 512)}).PDU(1, make([]byte, length))
}

func TestBadPDUsGetTheProtocolsError(t *testing.T) {
	s := newSite(t)
	h := s.connect()
	for name, c := range map[string]struct {
		dial func() rawConn
		sent []byte
		want uint16
	}{
		"another protocol":      {s.dial, []byte("GET / HTTP/1.1\r\n"), nvme.FaultField},
		"no initialization":     {s.dial, writePDU(512), nvme.FaultSequence},
		"too long for a login":  {s.dial, writePDU(nvme.AdminDataBytesMax + 512), nvme.FaultTooLong},
		"too long for a write":  {s.ioQueue, writePDU(nvme.DataBytesMax + 512), nvme.FaultTooLong},
		"second initialization": {s.ioQueue, nvme.InitRequest(), nvme.FaultSequence},
	} {
		conn := c.dial()
		conn.Write(c.sent)
		if p, err := nvmehost.ReadPDU(conn.in); p.Fault.Code != c.want {
			t.Fatalf("%s: %v", name, err)
		}
		conn.expectClose(t)
		must(t, writeAndVerify(t.Context(), h, 0, 512, 1))
	}
}

func TestHalfAPDUDelaysNobody(t *testing.T) {
	s := newSite(t)
	stranger, queue := s.dial(), s.ioQueue()
	stranger.Write(nvme.InitRequest()[:50])
	queue.Write(writePDU(4096)[:1000])
	h := s.connect()
	must(t, writeAndVerify(t.Context(), h, 0, 512, 1))
	must(t, queue.CloseWrite())
	_, err := queue.in.In.ReadByte()
	expect(t, err, io.EOF)
	s.Skip(15 * time.Second)
	stranger.expectClose(t)
	must(t, writeAndVerify(t.Context(), h, 0, 512, 2))
}

func TestUnreadAnswersAreBounded(t *testing.T) {
	s := newSite(t)
	h, deaf := s.connect(), s.ioQueue()
	for range 2000 {
		if _, err := deaf.Write(nvme.NewIO(nvme.OpRead, nvme.Range{Count: 128}).PDU(1, nil)); err != nil {
			return
		}
		must(t, writeAndVerify(t.Context(), h, 0, 512, 1))
	}
	t.Fatal("the target keeps 125 MiB for a host that does not read")
}
