package secure

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"

	"clade/membership"
)

// A join secret is chosen before the cluster exists, so unlike a token it cannot name the key of a
// member. Instead, both sides prove that they know its hash, before the machine reveals the secret.
// Each proof covers its sender's key, which the connection has verified, so it cannot be relayed.

// joinSecretMin is the length of 128 random bits in hexadecimal digits.
const joinSecretMin = 32

// ParseJoinSecret derives a Secret from the text that an operator has generated.
func ParseJoinSecret(text string) (Secret, error) {
	if len(text) < joinSecretMin {
		return Secret{}, fmt.Errorf("a join secret has at least %d random characters, not %d", joinSecretMin, len(text))
	}
	sum := sha256.Sum256([]byte("clade join secret " + text))
	return Secret(sum[:]), nil
}

// JoinerProof shows that the machine with a key knows the join secret.
func JoinerProof(secret membership.Hash, joiner membership.PublicKey) []byte {
	return proof(secret, "joiner", joiner)
}

// MemberProof shows a joining machine that the node with the key member knows the join secret.
func MemberProof(secret membership.Hash, member, joiner membership.PublicKey) []byte {
	return proof(secret, "member", member, joiner)
}

func proof(secret membership.Hash, role string, keys ...membership.PublicKey) []byte {
	mac := hmac.New(sha256.New, secret[:])
	mac.Write([]byte(role))
	for _, key := range keys {
		mac.Write(key[:])
	}
	return mac.Sum(nil)
}
