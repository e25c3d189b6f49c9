package client

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"clade/cluster/token"
)

func TestProofOfANodeAtAnIPv6Address(t *testing.T) {
	_, hash := token.New()
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		proof, _ := token.Proof(hash, req.TLS)
		fmt.Fprint(w, proof)
	}))
	defer node.Close()
	c, err := tls.Dial("tcp", node.Listener.Addr().String(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := proven(c, "[fd00::1]:7772", "fd00::1", hash); err != nil {
		t.Error(err)
	}
}
