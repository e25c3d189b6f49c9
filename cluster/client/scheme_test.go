package client_test

import (
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"clade/cluster/client"
)

// A restore that fails over sends a stream as its first request to the next node.
func TestARepeatedStreamUsesTLSIfTheNodeHasAskedForIt(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	noToken := errors.New("only HTTPS needs a token")
	c, err := client.New(client.Config{Addresses: []string{server.Listener.Addr().String()},
		TokenFunc: func() (string, error) { return "", noToken }})
	if err != nil {
		t.Fatal(err)
	}
	for range 10 { // as the connection is reset, the first answers may be lost
		stream := io.NopCloser(strings.NewReader("data"))
		_, err = c.Open(t.Context(), http.MethodPost, "/v1/stream", stream)
		if !client.Temporary(err) {
			break
		}
	}
	if !errors.Is(err, noToken) {
		t.Errorf("the last attempt: %v", err)
	}
}
