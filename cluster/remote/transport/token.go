package transport

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"strconv"
	"strings"

	"clade/membership"
)

const (
	// tokenPrefix lets people and secret scanners recognize a token.
	tokenPrefix = "cladepeer_"
	// tokenFixedBytes is the length of the id, the secret, the expiry and the flags.
	tokenFixedBytes = 16 + 32 + 8 + 1
)

var errToken = errors.New("this is not a complete invitation token")

// Token is an invitation in the form that an operator carries to the other cluster.
type Token struct {
	ID        membership.UUID
	Secret    membership.Secret
	ExpiresMs int64
	Cluster   string // the name of the inviting cluster
	Addresses []string
	Fixed     bool // an operator has chosen the addresses
}

// Encode returns the token as one word that needs no quoting in a shell.
func (t *Token) Encode() string {
	raw := append(t.ID[:], t.Secret[:]...)
	raw = append(binary.BigEndian.AppendUint64(raw, uint64(t.ExpiresMs)), 0)
	if t.Fixed {
		raw[len(raw)-1] = 1
	}
	raw = append(raw, t.Cluster+" "+strings.Join(t.Addresses, " ")...)
	raw = binary.BigEndian.AppendUint32(raw, crc32.ChecksumIEEE(raw))
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(raw)
}

// ParseToken reverses Encode. A checksum tells a typing error from a token that was already used.
func ParseToken(text string) (*Token, error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	raw, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if !ok || err != nil || len(raw) < tokenFixedBytes+4 {
		return nil, errToken
	}
	raw, sum := raw[:len(raw)-4], raw[len(raw)-4:]
	words := strings.Fields(string(raw[tokenFixedBytes:]))
	if binary.BigEndian.Uint32(sum) != crc32.ChecksumIEEE(raw) || len(words) < 2 || CheckAddresses(words[1:]) != nil {
		return nil, errToken
	}
	t := &Token{ID: membership.UUID(raw), Secret: membership.Secret(raw[16:]), Cluster: words[0], Addresses: words[1:],
		ExpiresMs: int64(binary.BigEndian.Uint64(raw[48:])), Fixed: raw[56] == 1}
	if t.ID == (membership.UUID{}) || t.Secret == (membership.Secret{}) {
		return nil, errToken
	}
	return t, nil
}

// CheckAddresses returns an error unless each address is a host and a port, in plain ASCII.
func CheckAddresses(addresses []string) error {
	if len(addresses) > membership.MaxPeerAddresses {
		return fmt.Errorf("a peer has at most %d addresses", membership.MaxPeerAddresses)
	}
	unusual := func(r rune) bool {
		letter := r < 0x80 && r|0x20 >= 'a' && r|0x20 <= 'z'
		return !letter && !strings.ContainsRune("0123456789.-_:%[]", r)
	}
	for _, addr := range addresses {
		host, port, _ := net.SplitHostPort(addr)
		number, err := strconv.ParseUint(port, 10, 16)
		if host == "" || err != nil || number == 0 || len(addr) > membership.MaxAddrBytes ||
			strings.ContainsFunc(addr, unusual) {
			return fmt.Errorf("address %.80q is not a host and a port, such as 10.0.0.1:7870", addr)
		}
	}
	return nil
}
