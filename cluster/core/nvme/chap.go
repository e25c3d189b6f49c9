package nvme

import (
	"crypto/hmac"
	"crypto/sha256"
	"slices"
)

// Clade uses one-way DH-HMAC-CHAP with SHA-256, and without the Diffie-Hellman exchange. The host
// sends Negotiate, fetches a Challenge, sends its Reply, and fetches the verdict.

// The first two bytes of each message.
const (
	authNegotiate = 0x0000
	authChallenge = 0x0101
	authReply     = 0x0201
	authSuccess   = 0x0301
	authFailure   = 0xF100
)

const (
	authProtocol    = 0xE9_01_01_00 // SECP, SPSP1 and SPSP0 of the commands
	authCHAP        = 1
	authSHA256      = 1
	authNullGroup   = 0
	authHeaderBytes = 16
	offerBytes      = 64 // one protocol in Negotiate
	offerListBytes  = 30 // its hashes, and then its groups

	// AuthBytesMax is the length of the target's longest message.
	AuthBytesMax = authHeaderBytes + sha256.Size
)

// Verdict says whether a step of the authentication has succeeded, or why not.
type Verdict uint8

// The verdicts.
const (
	AuthAccepted Verdict = iota
	AuthFailed
	AuthProtocolUnusable
	AuthChannelMismatch
	AuthHashUnusable
	AuthGroupUnusable
	AuthBadPayload
)

// NewAuth returns an Authentication Send or Receive command for a message of the given length.
func NewAuth(fabricsType uint8, length int) Command {
	c := newFabrics(fabricsType)
	c.setDword(10, authProtocol)
	c.setDword(11, uint32(length))
	c.setDataBytes(length)
	return c
}

// ValidAuth reports whether Authentication Send or Receive has the right protocol and length.
func (c *Command) ValidAuth() bool {
	return c.dword(10)&^0xFF == authProtocol && c.dword(11) == uint32(c.DataBytes())
}

func newAuthMessage(kind, transaction uint16, length int) []byte {
	b := make([]byte, length)
	le.PutUint16(b, kind)
	le.PutUint16(b[4:], transaction)
	return b
}

func isAuthMessage(b []byte, kind uint16, lengthMin int) bool {
	return len(b) >= lengthMin && le.Uint16(b) == kind
}

// Negotiate returns the host's first message.
func Negotiate(transaction uint16) []byte {
	b := newAuthMessage(authNegotiate, transaction, 8+offerBytes)
	b[7] = 1 // one offer, with one hash and one group
	copy(b[8:], []byte{authCHAP, 0, 1, 1, authSHA256})
	return b
}

// ParseNegotiate checks that the host offers what Clade supports.
func ParseNegotiate(b []byte) (transaction uint16, v Verdict) {
	if !isAuthMessage(b, authNegotiate, 8) {
		return 0, AuthBadPayload
	}
	transaction = le.Uint16(b[4:])
	end := 8 + int(b[7])*offerBytes
	if len(b) < end {
		return transaction, AuthBadPayload
	}
	if wantsTLS := b[6] != 0; wantsTLS {
		return transaction, AuthChannelMismatch
	}
	for offer := range slices.Chunk(b[8:end], offerBytes) {
		if offer[0] == authCHAP {
			return transaction, checkOffer(offer)
		}
	}
	return transaction, AuthProtocolUnusable
}

func checkOffer(offer []byte) Verdict {
	hashes, groups := offer[2], offer[3]
	switch {
	case max(hashes, groups) > offerListBytes:
		return AuthBadPayload
	case !slices.Contains(offer[4:][:hashes], authSHA256):
		return AuthHashUnusable
	case !slices.Contains(offer[4+offerListBytes:][:groups], authNullGroup):
		return AuthGroupUnusable
	}
	return AuthAccepted
}

// Challenge is the target's first message.
type Challenge struct {
	Transaction uint16
	Sequence    uint32
	Nonce       [sha256.Size]byte
}

// Data returns the message.
func (c Challenge) Data() []byte {
	b := newAuthMessage(authChallenge, c.Transaction, authHeaderBytes)
	b[6] = sha256.Size
	b[8] = authSHA256
	le.PutUint32(b[12:], c.Sequence)
	return append(b, c.Nonce[:]...)
}

// ParseChallenge is the reverse of Data.
func ParseChallenge(b []byte) (Challenge, error) {
	if !isAuthMessage(b, authChallenge, AuthBytesMax) || b[8] != authSHA256 || b[9] != authNullGroup {
		return Challenge{}, ErrMalformed
	}
	return Challenge{le.Uint16(b[4:]), le.Uint32(b[12:]), [sha256.Size]byte(b[authHeaderBytes:])}, nil
}

func (c Challenge) response(key Key, host, subsystem string) []byte {
	text := le.AppendUint32(c.Nonce[:], c.Sequence)
	text = le.AppendUint16(text, c.Transaction)
	text = append(text, "\x00HostHost"+host+"\x00"+subsystem...)
	mac := hmac.New(sha256.New, key.forHost(host))
	mac.Write(text)
	return mac.Sum(nil)
}

// Reply returns the host's proof that it has the key.
func (c Challenge) Reply(key Key, host, subsystem string) []byte {
	b := newAuthMessage(authReply, c.Transaction, authHeaderBytes+2*sha256.Size)
	b[6] = sha256.Size
	copy(b[authHeaderBytes:], c.response(key, host, subsystem))
	return b
}

// Verify checks a reply. A host that challenges the target in turn fails: the target has no key.
func (c Challenge) Verify(reply []byte, key Key, host, subsystem string) Verdict {
	const end = authHeaderBytes + sha256.Size
	if !isAuthMessage(reply, authReply, end) || le.Uint16(reply[4:]) != c.Transaction || reply[6] != sha256.Size {
		return AuthBadPayload
	}
	mutual := reply[8] != 0
	if mutual || key.IsZero() || !hmac.Equal(reply[authHeaderBytes:end], c.response(key, host, subsystem)) {
		return AuthFailed
	}
	return AuthAccepted
}

// Data returns the target's last message.
func (v Verdict) Data(transaction uint16) []byte {
	if v == AuthAccepted {
		b := newAuthMessage(authSuccess, transaction, authHeaderBytes)
		b[6] = sha256.Size
		return b
	}
	b := newAuthMessage(authFailure, transaction, 8)
	b[6] = 1 // the only reason code
	b[7] = byte(v)
	return b
}

// authenticated reports whether the target's last message accepts the host.
func authenticated(b []byte) bool { return isAuthMessage(b, authSuccess, authHeaderBytes) }
