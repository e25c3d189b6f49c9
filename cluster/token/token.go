// Package token creates the admin API's access tokens, and computes the proof with which a node
// authenticates itself to a token's holder.
//
// A client has a token and nothing else: no certificate to copy or to confirm. Before the client
// sends the token, the node proves that it knows the token's hash, which only cluster members do.
// The proof is bound to the TLS connection, so a man in the middle cannot relay it. The node never
// sends the hash itself, and the client identifies the token by a hash of the hash.
package token

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"

	"clade/cluster/tlsauth"
)

const (
	// ProofPath returns the proof for the token whose ID is the parameter "token".
	ProofPath = "/v1/proof"

	// prefix lets people and secret scanners recognize a token.
	prefix        = "clade_"
	exporterLabel = "EXPORTER-clade-admin-proof"
)

// New returns a new token and its hash. The token has 130 random bits, so the hash needs no salt.
func New() (token string, hash []byte) {
	token = prefix + rand.Text()
	return token, Hash(token)
}

// Check returns an error if a token that someone else has generated is too short.
func Check(token string) error {
	const shortest = 32 // 128 random bits in hexadecimal digits
	if len(token) < shortest {
		return fmt.Errorf("a token has at least %d random characters, not %d", shortest, len(token))
	}
	return nil
}

// Hash returns what the cluster stores in place of a token.
func Hash(token string) []byte {
	h := sha256.Sum256([]byte(token))
	return h[:]
}

// ID identifies a token to a node without revealing the token or its hash.
func ID(hash []byte) string {
	id := sha256.Sum256(hash)
	return hex.EncodeToString(id[:8])
}

// Proof computes the proof of knowing a token's hash, for one TLS connection.
func Proof(hash []byte, state *tls.ConnectionState) (string, error) {
	proof, err := tlsauth.Proof(state, exporterLabel, hash, "", "")
	return hex.EncodeToString(proof), err
}
