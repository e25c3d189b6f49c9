package secure

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"

	"clade/cluster/tlsauth"
	"clade/membership"
)

// Key is what a node proves its identity with.
type Key struct {
	Public  membership.PublicKey
	private ed25519.PrivateKey
	cert    tls.Certificate
}

// NewKey returns a key that nobody else has.
func NewKey() (*Key, error) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("new key: %w", err)
	}
	return newKey(private)
}

// Sign signs a message, which must begin with a text that names its purpose.
func (k *Key) Sign(message []byte) []byte { return ed25519.Sign(k.private, message) }

const keyBlock = "PRIVATE KEY"

// ParseKey reads what Marshal has written.
func ParseKey(text []byte) (*Key, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != keyBlock {
		return nil, errors.New("there is no private key in it")
	}
	k, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("private key: %w", err)
	}
	private, ok := k.(ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("the private key is a %T, not an Ed25519 key", k)
	}
	return newKey(private)
}

// Marshal returns the key as a file holds it. Only its node may read that.
func (k *Key) Marshal() []byte {
	der, err := x509.MarshalPKCS8PrivateKey(k.cert.PrivateKey)
	if err != nil {
		panic(fmt.Sprintf("own key: %v", err)) // every Ed25519 key can be encoded
	}
	return pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: der})
}

// newKey puts a key into the form that TLS asks for: a certificate, which says nothing but the public key.
func newKey(private ed25519.PrivateKey) (*Key, error) {
	cert, err := tlsauth.SelfSigned(private, x509.Certificate{SerialNumber: big.NewInt(1)})
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	return &Key{Public: membership.PublicKey(private.Public().(ed25519.PublicKey)), private: private, cert: cert}, nil
}
