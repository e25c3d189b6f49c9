package secure

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"hash/crc32"
	"net"
	"strings"

	"clade/membership"
)

// Token lets one machine join. It identifies the node at Addr by the hash of its key, and contains the secret that the cluster asks for.
type Token struct {
	Addr   string // cluster address of a member; its other addresses may follow, after commas
	Node   [16]byte
	Secret Secret
}

// Secret is what the cluster knows the hash of.
type Secret [16]byte

// The errors of ParseToken, fit for an operator.
var (
	errNoToken  = errors.New("this is not a token: copy the whole line that 'clade node invite' has printed")
	errBadToken = errors.New("the token is damaged: copy the whole line that 'clade node invite' has printed")
)

const (
	tokenBytes = 16 + 16 + 4 // the last are a checksum: a typing error is told from a token that was used
	tokenText  = tokenBytes * 4 / 3
)

// NewToken returns a token for the node at addr whose key is public.
func NewToken(addr string, public membership.PublicKey) (Token, error) {
	t := Token{Addr: addr, Node: keyHash(public)}
	_, err := rand.Read(t.Secret[:])
	return t, err
}

func keyHash(public membership.PublicKey) [16]byte {
	sum := sha256.Sum256(public[:])
	return [16]byte(sum[:])
}

// Names reports whether the token was made by the node that has this key.
func (t *Token) Names(public membership.PublicKey) bool { return t.Node == keyHash(public) }

// Hash is what the cluster keeps of a secret.
func (s Secret) Hash() membership.Hash { return sha256.Sum256(s[:]) }

// String returns the token as it is typed: address and secrets, with a slash between.
func (t Token) String() string {
	raw := append(append(make([]byte, 0, tokenBytes), t.Node[:]...), t.Secret[:]...)
	sum := crc32.ChecksumIEEE(raw)
	raw = append(raw, byte(sum>>24), byte(sum>>16), byte(sum>>8), byte(sum))
	return t.Addr + "/" + base64.RawURLEncoding.EncodeToString(raw)
}

// IsToken tells a token from a cluster address.
func IsToken(s string) bool { return strings.Contains(s, "/") }

// ParseToken reads what String returns.
func ParseToken(s string) (Token, error) {
	var t Token
	addr, text, ok := strings.Cut(strings.TrimSpace(s), "/")
	if !ok {
		return t, errNoToken
	}
	for one := range strings.SplitSeq(addr, ",") {
		if _, _, err := net.SplitHostPort(one); err != nil || len(addr) > membership.MaxAddrBytes {
			return t, errNoToken
		}
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(raw) != tokenBytes {
		return t, errBadToken
	}
	sum := crc32.ChecksumIEEE(raw[:32])
	if [4]byte(raw[32:]) != [4]byte{byte(sum >> 24), byte(sum >> 16), byte(sum >> 8), byte(sum)} {
		return t, errBadToken
	}
	t.Addr, t.Node, t.Secret = addr, [16]byte(raw), Secret(raw[16:])
	return t, nil
}
