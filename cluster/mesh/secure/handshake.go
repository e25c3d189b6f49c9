package secure

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"clade/membership"
)

// protocol is what the two sides must agree on in TLS, so that no other TLS client or server is taken for a node.
const protocol = "clade-peer"

// FirstByte begins each TLS connection. The former release's plain ones begin with 0.
const FirstByte = 0x16

// Session is a connection after its TLS handshake, for the hellos.
type Session struct {
	*tls.Conn
	Peer membership.PublicKey // the key that the other side has proven to have

	dialled bool
}

// Client makes the handshake of the side that has dialled.
func Client(ctx context.Context, c net.Conn, key *Key) (*Session, error) {
	return handshake(ctx, tls.Client(&bounded{Conn: c}, config(key)), true)
}

// Server makes the handshake of the side that was dialled.
func Server(ctx context.Context, c net.Conn, key *Key) (*Session, error) {
	return handshake(ctx, tls.Server(&bounded{Conn: c}, config(key)), false)
}

func config(key *Key) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{key.cert}, NextProtos: []string{protocol},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // no authority signs keys: the caller compares them with those of the members
		SessionTicketsDisabled: true, // each would follow the handshake, where records do
	}
}

func handshake(ctx context.Context, c *tls.Conn, dialled bool) (*Session, error) {
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("handshake: %w", err)
	}
	state := c.ConnectionState()
	if len(state.PeerCertificates) == 0 || state.NegotiatedProtocol != protocol {
		return nil, errors.New("handshake: the other side is not a Clade node")
	}
	public, ok := state.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	if !ok || len(public) != len(membership.PublicKey{}) {
		return nil, errors.New("handshake: the other side's key is not an Ed25519 key")
	}
	return &Session{Conn: c, Peer: membership.PublicKey(public), dialled: dialled}, nil
}

// Records ends TLS: what follows on the connection below are records, sealed by one result and opened by the other. Both hellos must have been
// said.
func (s *Session) Records() (*Sealer, *Opener, error) {
	state := s.ConnectionState()
	secret, err := state.ExportKeyingMaterial("EXPORTER-clade-records", nil, 2*secretBytes)
	if err != nil {
		return nil, nil, fmt.Errorf("keys: %w", err)
	}
	suite := aesGCM
	if state.CipherSuite == tls.TLS_CHACHA20_POLY1305_SHA256 { // as one side has no AES in hardware
		suite = chaCha
	}
	there, back := secret[:secretBytes], secret[secretBytes:]
	if !s.dialled {
		there, back = back, there
	}
	return newSealer(suite, there), newOpener(suite, back), nil
}

// Peek waits for the first byte that the other side sends, and returns the connection as it was before.
func Peek(c net.Conn) (byte, net.Conn, error) {
	p := &peeked{Conn: c}
	if _, err := io.ReadFull(c, p.first[:]); err != nil {
		return 0, nil, err
	}
	return p.first[0], p, nil
}

type peeked struct {
	net.Conn
	first [1]byte
	taken bool
}

func (p *peeked) Read(b []byte) (int, error) {
	if p.taken || len(b) == 0 {
		return p.Conn.Read(b)
	}
	p.taken = true
	return copy(b, p.first[:]), nil
}

// bounded gives TLS no byte beyond the record that it reads. What follows the last one is not for it.
type bounded struct {
	net.Conn
	head [5]byte // of a record
	have int     // of head
	left int     // of the record
}

func (b *bounded) Read(p []byte) (int, error) {
	if b.left > 0 {
		n, err := b.Conn.Read(p[:min(len(p), b.left)])
		b.left -= n
		return n, err
	}
	n, err := b.Conn.Read(p[:min(len(p), len(b.head)-b.have)])
	copy(b.head[b.have:], p[:n])
	if b.have += n; b.have == len(b.head) {
		b.have, b.left = 0, int(binary.BigEndian.Uint16(b.head[3:]))
	}
	return n, err
}
