package tlsauth

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"testing"
)

// Earlier releases compute the same proof, so its construction must not change.
func TestProofIsTheHMACOfTheExportedKey(t *testing.T) {
	cert, err := Throwaway()
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	defer near.Close()
	client := tls.Client(near, &tls.Config{InsecureSkipVerify: true})
	server := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true})
	accepted := make(chan error, 1)
	go func() { accepted <- server.Handshake() }()
	if err := errors.Join(client.Handshake(), <-accepted); err != nil {
		t.Fatal(err)
	}
	ours, theirs := client.ConnectionState(), server.ConnectionState()
	session, _ := theirs.ExportKeyingMaterial("label", nil, 32)
	mac := hmac.New(sha256.New, []byte("secret"))
	mac.Write(slices.Concat([]byte("client"), session, []byte{1}))
	got, err := Proof(&ours, "label", []byte("secret"), "client", "\x01")
	if err != nil || !bytes.Equal(got, mac.Sum(nil)) {
		t.Errorf("got %x, %v; want %x", got, err, mac.Sum(nil))
	}
}
