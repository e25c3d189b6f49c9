//go:build linux

package fabrics

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"clade/cluster/core/nvme"
)

// answerMax is how long a node may take for one step of a session.
const answerMax = 3 * time.Second

var errProtocol = errors.New("the answer is not that of a Clade node's NVMe/TCP listener")

// session is an admin queue in user space. Unlike the kernel's, it can be interrupted, and it tells
// why a login has failed.
type session struct{ socket net.Conn }

// withSession logs in to a subsystem, and calls use unless that is nil.
func withSession(ctx context.Context, h Host, nqn string, at netip.AddrPort, use func(session) error) error {
	dialer := net.Dialer{Timeout: answerMax}
	socket, err := dialer.DialContext(ctx, "tcp", at.String())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	s := session{socket}
	if err := s.login(h, nqn); err != nil || use == nil {
		return err
	}
	return use(s)
}

func (s session) login(h Host, nqn string) error {
	if err := s.send(nvme.InitRequest()); err != nil {
		return err
	}
	p, err := s.receive()
	if err != nil {
		return err
	}
	if p.Type != nvme.PDUInitResponse {
		return errProtocol
	}
	x := nvme.Connect{Depth: nvme.AdminQueueDepth, KeepAliveMs: uint32(answerMax.Milliseconds()),
		Controller: nvme.AnyController, HostID: h.id(), Subsystem: nqn, Host: h.NQN}
	_, err = nvme.Login(s.exchange, x, h.Key)
	return err
}

func (s session) send(pdu []byte) error {
	if err := s.socket.SetDeadline(time.Now().Add(answerMax)); err != nil {
		return err
	}
	_, err := s.socket.Write(pdu)
	return err
}

func (s session) receive() (nvme.PDU, error) {
	var header [nvme.HeaderBytes]byte
	if _, err := io.ReadFull(s.socket, header[:]); err != nil {
		return nvme.PDU{}, err
	}
	length, fault := nvme.Length(header)
	if fault != nil {
		return nvme.PDU{}, errProtocol
	}
	rest := make([]byte, length-len(header))
	if _, err := io.ReadFull(s.socket, rest); err != nil {
		return nvme.PDU{}, err
	}
	p, fault := nvme.ParsePDU(append(header[:], rest...))
	if fault != nil {
		return p, errProtocol
	}
	return p, nil
}

func (s session) exchange(cmd nvme.Command, data []byte) (result uint64, answer []byte, err error) {
	if err := s.send(cmd.PDU(0, data)); err != nil {
		return 0, nil, err
	}
	p, err := s.receive()
	if err == nil && p.Type == nvme.PDUData {
		answer = p.Data
		p, err = s.receive()
	}
	switch {
	case err != nil:
		return 0, nil, err
	case p.Type != nvme.PDUResponse:
		return 0, nil, errProtocol
	case p.Completion.Status != nvme.Success:
		return 0, nil, p.Completion.Status
	case data == nil && len(answer) != cmd.DataBytes():
		return 0, nil, errProtocol
	}
	return p.Completion.Result, answer, nil
}

// answering returns the listeners that accept a login now.
func answering(ctx context.Context, h Host, listeners []netip.AddrPort) (up []netip.AddrPort) {
	errs := make([]error, len(listeners))
	var probes sync.WaitGroup
	for i, at := range listeners {
		probes.Go(func() { errs[i] = withSession(ctx, h, nvme.DiscoveryNQN, at, nil) })
	}
	probes.Wait()
	for i, at := range listeners {
		if errs[i] == nil {
			up = append(up, at)
		}
	}
	return up
}
