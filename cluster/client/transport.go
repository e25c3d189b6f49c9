package client

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"clade/cluster/resolve"
	"clade/cluster/token"
)

const (
	proofTimeout = 10 * time.Second
	idleMax      = 30 * time.Second // less than nodes allow, so that no request meets a closing connection
)

// ErrNoProof reports that a server could not prove that it knows the token.
var ErrNoProof = errors.New("the server at that address does not know this token, so the token was not sent")

// tokenError is an error of Config.TokenFunc, which no other node can remedy.
type tokenError struct{ error }

func (e tokenError) Unwrap() error { return e.error }

// node is one address of the admin API.
type node struct {
	address   string // as configured
	base      string // of its URLs
	transport http.RoundTripper
}

func newNode(address string, token func() (string, error)) (*node, error) {
	address = strings.TrimSpace(address)
	n := &node{address, strings.TrimSuffix(address, "/"), plainTransport()}
	if path, ok := strings.CutPrefix(address, "unix:"); ok {
		n.base, n.transport = "http://node", socketTransport(path)
	} else if !strings.Contains(address, "://") {
		n.base, n.transport = "http://"+n.base, &eitherScheme{secure: bearer{token: token}}
	}
	u, err := url.Parse(n.base)
	if err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Host == "" {
		return nil, fmt.Errorf("address %q: write https://host:port", address)
	}
	if u.Scheme == "https" {
		n.transport = &bearer{token: token}
	}
	return n, nil
}

var stockTransport, _ = http.DefaultTransport.(*http.Transport)

var resolvingTransport = sync.OnceValue(func() *http.Transport {
	t := stockTransport.Clone()
	t.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return resolve.Dial(ctx, addr, stockTransport.DialContext)
	}
	return t
})

// plainTransport is for HTTP without TLS. A program that replaces Go's default transport keeps its
// own, and with it the way in which that resolves names.
func plainTransport() http.RoundTripper {
	if http.DefaultTransport != stockTransport || stockTransport.DialContext == nil {
		return http.DefaultTransport
	}
	return resolvingTransport()
}

// eitherScheme is the transport to an address without a scheme. It uses HTTP, as admin.tcp needs,
// until the server says that it speaks HTTPS.
type eitherScheme struct {
	secure   bearer
	needsTLS atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (e *eitherScheme) RoundTrip(req *http.Request) (*http.Response, error) {
	again := req.Clone(req.Context())
	again.URL.Scheme = "https"
	if e.needsTLS.Load() {
		return e.secure.RoundTrip(again)
	}
	resp, err := plainTransport().RoundTrip(req)
	// Only the TLS layer of a node, which has not read the request, answers in HTTP/1.0.
	if err != nil || resp.StatusCode != http.StatusBadRequest || resp.ProtoAtLeast(1, 1) {
		return resp, err
	}
	e.needsTLS.Store(true)
	if req.GetBody == nil { // only the caller can repeat a stream
		return resp, nil
	}
	_ = resp.Body.Close() // it only names the mistake
	if again.Body, err = req.GetBody(); err != nil {
		return nil, err
	}
	return e.secure.RoundTrip(again)
}

// bearer adds the token to requests.
type bearer struct {
	token func() (string, error)

	mu     sync.Mutex
	secret string          // the token that the connections of proven were proven for
	proven *http.Transport // nil before the first request
}

// RoundTrip implements http.RoundTripper.
func (b *bearer) RoundTrip(req *http.Request) (*http.Response, error) {
	secret, err := b.token()
	if err != nil {
		return nil, tokenError{err}
	}
	b.mu.Lock()
	if b.proven == nil || secret != b.secret {
		b.secret, b.proven = secret, provenTransport(secret)
	}
	next := b.proven
	b.mu.Unlock()
	req = req.Clone(req.Context())
	req.Header.Set("Authorization", "Bearer "+secret)
	return next.RoundTrip(req)
}

// provenTransport connects only to servers that prove to be nodes, by knowing the token. A
// server whose certificate this machine trusts needs no proof, so that a proxy may terminate TLS.
func provenTransport(secret string) *http.Transport {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return resolve.Dial(ctx, addr, provenDialer(addr, secret))
	}
	return &http.Transport{DialTLSContext: dial, IdleConnTimeout: idleMax}
}

// provenDialer connects to one of the IP addresses behind addr. The others may belong to another
// cluster, so each has to give its own proof.
func provenDialer(addr, secret string) resolve.DialFunc {
	return func(ctx context.Context, network, ipPort string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, proofTimeout)
		defer cancel()
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		d := tls.Dialer{Config: &tls.Config{ServerName: host, MinVersion: tls.VersionTLS13,
			InsecureSkipVerify: true}} //nolint:gosec // see trusted and proven
		raw, err := d.DialContext(ctx, network, ipPort)
		if err != nil {
			return nil, err
		}
		c := raw.(*tls.Conn)
		err = errors.Join(c.SetDeadline(time.Now().Add(proofTimeout)), proven(c, addr, host, token.Hash(secret)),
			c.SetDeadline(time.Time{}))
		if err != nil {
			_ = c.Close() // the token was not sent
			return nil, err
		}
		return c, nil
	}
}

// proven returns an error unless the other end is a node, or has a certificate that this machine trusts.
func proven(c *tls.Conn, addr, host string, hash []byte) error {
	state := c.ConnectionState()
	if trusted(&state, host) {
		return nil
	}
	at := &url.URL{Scheme: "https", Host: addr, Path: token.ProofPath,
		RawQuery: url.Values{"token": {token.ID(hash)}}.Encode()}
	req := &http.Request{Method: http.MethodGet, URL: at, Host: addr}
	if err := req.Write(c); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), req)
	if err != nil {
		return err
	}
	said, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	if err != nil {
		return err
	}
	want, err := token.Proof(hash, &state)
	if err != nil {
		return err
	}
	if resp.StatusCode == http.StatusServiceUnavailable { // as for a failed dial, no request was sent
		return &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("the node is busy or has no quorum")}
	}
	if resp.StatusCode != http.StatusOK || !hmac.Equal(said, []byte(want)) {
		return ErrNoProof
	}
	return nil
}

// trusted reports whether this machine trusts the certificate for a host.
func trusted(state *tls.ConnectionState, host string) bool {
	opt := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
	for _, c := range state.PeerCertificates[1:] {
		opt.Intermediates.AddCert(c)
	}
	_, err := state.PeerCertificates[0].Verify(opt)
	return err == nil
}

func socketTransport(path string) *http.Transport {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", path)
	}
	return &http.Transport{DialContext: dial, DisableKeepAlives: true}
}
