package transport

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
	"unicode"

	"clade/cluster/tlsauth"
	"clade/membership"
)

// The protocol versions that this release speaks.
const (
	oldestVersion = 1
	newestVersion = 1
)

const (
	helloBytesMax    = 1 << 10
	greetingBytesMax = 32 << 10
	messageBytesMax  = 1 << 20
	// messageValuesMax bounds what a message becomes in memory: "{}," can decode to a large struct.
	messageValuesMax = 32 << 10

	handshakeTimeout = 5 * time.Second
	messageTimeout   = 30 * time.Second
)

// Credential names a shared secret.
type Credential struct {
	ID         membership.UUID `json:"id"`
	Invitation bool            `json:"invitation,omitempty"` // the secret is an invitation's, not a peer's key
	// Inviter says which of the two clusters that share a key the client is. Without it, a cluster
	// whose connection leads to one of its own nodes would take itself for the peer.
	Inviter bool `json:"inviter,omitempty"`
}

type hello struct {
	Credential
	Oldest int    `json:"oldest"`
	Newest int    `json:"newest"`
	Proof  []byte `json:"proof"`
}

// Greeting is what a node says about its cluster when it accepts a connection.
type Greeting struct {
	Leader    bool     `json:"leader,omitempty"` // only the leader takes a request
	Addresses []string `json:"addresses,omitempty"`
}

type greeting struct {
	Greeting
	Version int    `json:"version,omitempty"` // 0: there is none in common
	Proof   []byte `json:"proof,omitempty"`   // nil: the node does not know the secret
	Busy    bool   `json:"busy,omitempty"`    // the client has too many connections, and this one ends
}

// The labels of the two proofs.
const (
	fromClient = "client"
	fromServer = "server"
)

// Conn is a connection whose other end has proved that it knows the secret.
type Conn struct {
	Credential
	Greeting // of the server

	tls     *tls.Conn
	raw     net.Conn
	release func() bool // detaches the connection from its context
}

// proof returns what one end sends to show that it knows a secret.
func (c *Conn) proof(secret membership.Secret, direction string) []byte {
	state := c.tls.ConnectionState()
	proof, err := tlsauth.Proof(&state, "EXPORTER-clade-peer-proof", secret[:], direction, "")
	if err != nil {
		panic(fmt.Sprintf("peering: TLS 1.3 exports no keying material: %v", err))
	}
	return proof
}

// Close ends the connection immediately.
func (c *Conn) Close() {
	c.release()
	_ = c.raw.Close() // messages and streams mark their own ends, so TLS need not
}

// Send sends a request or a reply.
func (c *Conn) Send(message any) error {
	_ = c.raw.SetDeadline(time.Now().Add(messageTimeout)) // if it is closed, the next call fails
	return c.write(message)
}

// Receive reads a request or a reply.
func (c *Conn) Receive(message any) error {
	_ = c.raw.SetDeadline(time.Now().Add(messageTimeout)) // as in Send
	return c.read(message, messageBytesMax)
}

func (c *Conn) write(message any) error {
	body, err := json.Marshal(message)
	if err == nil {
		_, err = c.tls.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
	}
	return err
}

func (c *Conn) read(message any, limit uint32) error {
	var length uint32
	if err := binary.Read(c.tls, binary.BigEndian, &length); err != nil {
		return err
	}
	if length > limit {
		return fmt.Errorf("a message of %d bytes exceeds the limit of %d", length, limit)
	}
	var body bytes.Buffer // grows with what arrives, not with what is announced
	if _, err := io.CopyN(&body, c.tls, int64(length)); err != nil {
		return err
	}
	if bytes.Count(body.Bytes(), []byte(",")) > messageValuesMax {
		return fmt.Errorf("a message exceeds the limit of %d values", messageValuesMax)
	}
	if err := json.Unmarshal(body.Bytes(), message); err != nil {
		return fmt.Errorf("a message is malformed: %.200s", err.Error())
	}
	return nil
}

// Printable makes a peer's text safe to show: one line of limited length, without control codes.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, fmt.Sprintf("%.400s", text))
}
