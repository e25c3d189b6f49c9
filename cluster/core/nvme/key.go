package nvme

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"slices"
	"strings"
)

// Key is a host's secret for DH-HMAC-CHAP. Only Reveal shows it.
type Key struct {
	transform int     // index into transforms
	secret    *string // a pointer, which fmt does not follow even inside another value
}

// transforms are the hashes that bind a secret to its host's name. The first leaves it as it is.
var transforms = []func() hash.Hash{nil, sha256.New, sha512.New384, sha512.New}

// ErrKey reports an invalid key, without quoting it.
var ErrKey = errors.New("nvme: the key is damaged, or not of the form DHHC-1:00:BASE64:, as nvme-cli prints it")

// NewKey makes a key from random bytes.
func NewKey(random [32]byte) Key { return Key{secret: new(string(random[:]))} }

// ParseKey reads the form that nvme-cli uses.
func ParseKey(text string) (Key, error) {
	text = strings.TrimPrefix(text, "\ufeff") // some editors add a byte order mark
	fields := strings.Split(strings.TrimSpace(text), ":")
	if len(fields) != 4 || fields[0] != "DHHC-1" || fields[3] != "" {
		return Key{}, ErrKey
	}
	transform := slices.Index([]string{"00", "01", "02", "03"}, fields[1])
	raw, err := base64.StdEncoding.DecodeString(fields[2])
	length := len(raw) - crc32.Size
	if transform < 0 || err != nil || !slices.Contains([]int{32, 48, 64}, length) {
		return Key{}, ErrKey
	}
	if crc32.ChecksumIEEE(raw[:length]) != le.Uint32(raw[length:]) {
		return Key{}, ErrKey
	}
	return Key{transform, new(string(raw[:length]))}, nil
}

// IsZero reports whether there is no key.
func (k Key) IsZero() bool { return k.secret == nil }

// Equal compares two keys that the caller already knows, so its time need not be constant.
func (k Key) Equal(other Key) bool {
	if k.IsZero() || other.IsZero() {
		return k.secret == other.secret
	}
	return k.transform == other.transform && *k.secret == *other.secret
}

// Reveal is the reverse of ParseKey. The key must not be zero.
func (k Key) Reveal() string {
	raw := []byte(*k.secret)
	raw = le.AppendUint32(raw, crc32.ChecksumIEEE(raw))
	return fmt.Sprintf("DHHC-1:%02d:%s:", k.transform, base64.StdEncoding.EncodeToString(raw))
}

// forHost returns the HMAC key with which a host answers challenges.
func (k Key) forHost(host string) []byte {
	if k.transform == 0 {
		return []byte(*k.secret)
	}
	mac := hmac.New(transforms[k.transform], []byte(*k.secret))
	mac.Write([]byte(host + "NVMe-over-Fabrics"))
	return mac.Sum(nil)
}
