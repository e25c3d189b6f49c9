package nvmetcp_test

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/host/nvmehost"
	"clade/integration/nvmetest"
)

// capture builds a pcap file from what a host reads and writes, which needs no privileges.
type capture struct {
	mu   sync.Mutex
	file []byte
}

func (c *capture) add(values ...any) {
	for _, v := range values {
		c.file, _ = binary.Append(c.file, binary.BigEndian, v)
	}
}

type capturedConn struct {
	net.Conn

	capture  *capture
	ports    [2]uint16 // of the host and the target
	sequence [2]uint32
}

func (c *capture) dial(ctx context.Context, network, address string) (net.Conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	port := func(a net.Addr) uint16 { return a.(*net.TCPAddr).AddrPort().Port() }
	ports := [2]uint16{port(socket.LocalAddr()), port(socket.RemoteAddr())}
	return &capturedConn{Conn: socket, capture: c, ports: ports}, nil
}

func (c *capturedConn) record(from int, b []byte) {
	c.capture.mu.Lock()
	defer c.capture.mu.Unlock()
	for segment := range slices.Chunk(b, 8192) {
		length := uint32(40 + len(segment))
		record := []uint32{0, 0, length, length}
		ip := []uint32{0x4500_0000 | length, 0, 0x4006_0000, 0x7F00_0001, 0x7F00_0001}
		tcp := []uint32{c.sequence[from], c.sequence[1-from], 0x5018_FFFF, 0}
		c.capture.add(record, ip, c.ports[from], c.ports[1-from], tcp, segment)
		c.sequence[from] += uint32(len(segment))
	}
}

func (c *capturedConn) Write(b []byte) (int, error) {
	c.record(0, b)
	return c.Conn.Write(b)
}

func (c *capturedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.record(1, b[:n])
	return n, err
}

func TestWiresharkFindsNothingMalformed(t *testing.T) {
	const magic, version, rawIP = 0xA1B2_C3D4, 0x0002_0004, 101
	var c capture
	c.add([]uint32{magic, version, 0, 0, 65535, rawIP})
	s := newSite(t)
	s.opt.Dial = c.dial
	h := s.connect()
	must(t, writeAndVerify(t.Context(), h, 0, nvme.DataBytesMax+512, 1))
	s.move(1)
	must(t, h.Discard(t.Context(), 0, 4096))
	h.Close()
	for _, s.opt.Digests = range []nvme.Digests{nvme.HeaderDigest, nvme.DataDigest, nvme.BothDigests} {
		h := s.connect()
		must(t, writeAndVerify(t.Context(), h, 0, 4096, 2))
		h.Close()
	}

	socket, err := c.dial(t.Context(), "tcp", s.Addresses[0].String())
	must(t, err)
	defer socket.Close()
	in := &nvme.Reader{In: bufio.NewReader(socket)}
	for range 2 { // the second one is fatal
		socket.Write(nvme.InitRequest())
		nvmehost.ReadPDU(in)
	}

	file := filepath.Join(t.TempDir(), "nvme.pcap")
	must(t, os.WriteFile(file, c.file, 0o600))
	nvmetest.Dissect(t, file, s.Addresses,
		"Connect", "Discovery", "Authentication", "Identify", "Write", "Read", "Dataset", "Termination",
		nvmetest.GoodDigests)
}
