// Package tlsauth authenticates TLS connections without a certificate authority. Certificates are
// self-signed. The ends of a connection identify each other by a public key, or by proving that
// they know a shared secret.
package tlsauth

import (
	"crypto"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// SelfSigned returns a certificate for a key that never expires. A template without a serial
// number gets a random one.
func SelfSigned(key crypto.Signer, template x509.Certificate) (tls.Certificate, error) {
	template.NotBefore = time.Unix(0, 0)
	template.NotAfter = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) // RFC 5280, 4.1.2.5
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("create a certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// Throwaway returns a certificate for a server that authenticates itself with Proof. TLS requires
// one, but no client examines it.
func Throwaway() (tls.Certificate, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("create a key: %w", err)
	}
	return SelfSigned(key, x509.Certificate{})
}

// Proof shows that the sender knows a secret. It is the HMAC of keying material that is unique to
// the connection, so a man in the middle cannot relay it. label names the protocol. If both ends
// send a proof, they must differ in prefix or suffix, or else one could echo the other's.
func Proof(state *tls.ConnectionState, label string, secret []byte, prefix, suffix string) ([]byte, error) {
	session, err := state.ExportKeyingMaterial(label, nil, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("proof: %w", err)
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(prefix + string(session) + suffix))
	return mac.Sum(nil), nil
}
