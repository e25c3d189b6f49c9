package membership

import (
	"crypto/ed25519"
	"crypto/sha256"
	"slices"
)

// KeyLedger lists every key that members have had, oldest first. Each member signs the list as it
// grows. So a node can recognize members that it has never heard of, even if all the members that
// it knows have been replaced. A command replaces the slice.
type KeyLedger []LedgerKey

// LedgerKey is a key, and its signature of the first Signed keys of the ledger.
type LedgerKey struct {
	Public    PublicKey `json:"public"`
	Signed    int       `json:"signed,omitempty"`
	Signature []byte    `json:"signature,omitempty"`
}

// MaxLedgerKeys lets a ledger fit into a handshake. Later keys are not listed.
const MaxLedgerKeys = 2048

// Index returns the position of a key, or -1.
func (l KeyLedger) Index(key PublicKey) int {
	return slices.IndexFunc(l, func(k LedgerKey) bool { return k.Public == key })
}

func (l KeyLedger) with(nodes []Node) KeyLedger {
	for i := range nodes {
		if key := nodes[i].Public; key != (PublicKey{}) && l.Index(key) < 0 && len(l) < MaxLedgerKeys {
			l = append(slices.Clip(l), LedgerKey{Public: key})
		}
	}
	return l
}

// Statement returns what a member signs to vouch for all keys of l.
func (l KeyLedger) Statement() []byte {
	sum := sha256.New()
	for i := range l {
		sum.Write(l[i].Public[:])
	}
	return sum.Sum([]byte("clade key ledger "))
}

// Retired reports whether a key was a member's until a removal, replacement, block or rekey.
func (s *State) Retired(key PublicKey) bool {
	return s.KeyOwner(key) == 0 && s.Credentials.Ledger.Index(key) >= 0
}

// Vouched reports whether a key is a member's, or another node's ledger has a chain of signatures
// that leads from a member to the key. No key in the chain may be retired.
func (s *State) Vouched(key PublicKey, l KeyLedger) bool {
	if s.KeyOwner(key) != 0 {
		return true
	}
	signed := 0
	for i, k := range l {
		trusted := s.KeyOwner(k.Public) != 0 || (i < signed && !s.Retired(k.Public))
		if !trusted || k.Signed <= signed || k.Signed > len(l) {
			continue
		}
		if !ed25519.Verify(k.Public[:], l[:k.Signed].Statement(), k.Signature) {
			return false
		}
		signed = k.Signed
	}
	return l[:signed].Index(key) >= 0 && !s.Retired(key)
}

// SignLedger records a member's signature of the key ledger.
type SignLedger struct {
	LedgerKey
}

// CommandType returns the tag on the wire.
func (*SignLedger) CommandType() string { return "sign_ledger" }

func (*SignLedger) needs() Capability { return CapHistories }

func (c *SignLedger) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	l := slices.Clone(s.Credentials.Ledger)
	i := l.Index(c.Public)
	if i < 0 || c.Signed <= l[i].Signed || c.Signed > len(l) ||
		!ed25519.Verify(c.Public[:], l[:c.Signed].Statement(), c.Signature) {
		return void("signature of %d keys: %w", c.Signed, ErrInvalid)
	}
	l[i] = c.LedgerKey
	s.Credentials.Ledger = l
	return Result{}
}
