package recovery

import (
	"context"
	"crypto/hmac"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"clade/cluster/mesh"
	"clade/cluster/tlsauth"
)

// Machines that found a cluster anew together can no longer rely on the cluster's keys. An operator types one token on each of them. Both sides prove
// that they know it, bound to their TLS connection, so no machine in between can listen or take part.

const (
	recoverFrameMax = 1 << 30 // a log and copies of the control state; see membership.MaxSnapshotBytes
	recoverHello    = 10 * time.Second
)

// errToken refuses a machine with another token.
var errToken = errors.New("the other machine has another token: give the same --token on all machines")

// errRival says that the other side is no machine that offers what it has, but a clade recover that founds the cluster, too.
var errRival = errors.New("another clade recover is recovering the cluster")

// recoverConn is a connection between two machines that know the same token.
type recoverConn struct{ *tls.Conn }

func dialRecover(ctx context.Context, t mesh.Transport, addr, token string) (*recoverConn, error) {
	raw, err := t.Connect(ctx, addr, false)
	if err != nil {
		return nil, err
	}
	return proveToken(ctx, tls.Client(raw, &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true}), token, false) //nolint:gosec // the token says who it is
}

func acceptRecover(ctx context.Context, raw net.Conn, cert tls.Certificate, token string) (*recoverConn, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert},
		NextProtos: []string{rivalProtocol}}
	return proveToken(ctx, tls.Server(raw, config), token, true)
}

// proveToken does the handshake. The side that was dialled sends its proof last, so a stranger learns nothing.
func proveToken(ctx context.Context, c *tls.Conn, token string, dialled bool) (_ *recoverConn, err error) {
	defer func() {
		if err != nil && !errors.Is(err, errRival) {
			_ = c.Close() // the first error says more
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, recoverHello)
	defer cancel()
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	state := c.ConnectionState()
	if state.NegotiatedProtocol == rivalProtocol {
		return &recoverConn{c}, errRival
	}
	mine, errMine := tlsauth.Proof(&state, "clade recover", []byte(token), "", "\x00")
	theirs, errTheirs := tlsauth.Proof(&state, "clade recover", []byte(token), "", "\x01")
	if err := errors.Join(errMine, errTheirs); err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}
	got := make([]byte, len(theirs))
	if dialled {
		mine, theirs = theirs, mine
	} else if _, err := c.Write(mine); err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}
	if _, err := io.ReadFull(c, got); err != nil {
		if !dialled {
			return nil, errToken
		}
		return nil, fmt.Errorf("recover: %w", err)
	}
	if !hmac.Equal(got, theirs) {
		return nil, errToken
	}
	if dialled {
		_, err = c.Write(mine)
	}
	return &recoverConn{c}, err
}

// waits reports whether the other side, which has nothing to say, still waits for an answer.
func (c *recoverConn) waits() bool {
	if c.SetReadDeadline(time.Now().Add(time.Millisecond)) != nil {
		return false
	}
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded) && c.SetReadDeadline(time.Time{}) == nil
}

func (c *recoverConn) send(v any) error {
	raw, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if _, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(raw))), raw...)); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}

func (c *recoverConn) receive(v any) error { return c.receiveUpTo(recoverFrameMax, v) }

func (c *recoverConn) receiveUpTo(most uint32, v any) error {
	var head [4]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > most {
		return fmt.Errorf("recover: a message of %d bytes", n)
	}
	if err := json.NewDecoder(io.LimitReader(c, int64(n))).Decode(v); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}
