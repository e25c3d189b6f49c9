// Package client is the Go client for Clade's admin API.
//
// A Client knows one or more nodes of a cluster. If a node does not answer or has no quorum, the
// client repeats the request on the next node, and continues to use the node that answered. A
// request whose route a node of an earlier release lacks fails with api.CodeNeedsUpgrade.
//
// A repeated change never affects another object that has since taken the same name: the client
// resolves names to ids first, and does not repeat changes to hosts, tokens and peers, which have
// none. If any attempt may have taken effect, the error of a failed change is Temporary.
//
// A request that a node has answered with an error fails with an *api.Error, and one that no node
// has answered fails with an *UnreachableError.
//
// Start with client.go, then call.go, which sends and repeats a request. The other files have the
// methods for one kind of resource each, except transport.go.
package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"clade/cluster/api"
)

const (
	defaultTimeout = 45 * time.Second
	// Limits on how much of a response is read.
	responseBytesMax = 64 << 20
	errorBytesMax    = 1 << 20
)

// Config says how to reach a cluster.
type Config struct {
	// Addresses lists nodes in the order in which they are tried. Each is https://HOST:PORT for
	// admin.https, http://HOST:PORT for admin.tcp, HOST:PORT for either, or unix:PATH for
	// admin.socket.
	Addresses []string
	// Token is the access token for https addresses.
	Token string
	// TokenFunc, if set, replaces Token. It is called for every request, so that a long-running
	// program can pick up a new token.
	TokenFunc func() (string, error)
	// Timeout limits how long one node may take for one request of the resource API, except for
	// formatting a disk or copying a snapshot. The default is 45 seconds.
	Timeout time.Duration
}

// Client sends requests to a cluster. It is safe for concurrent use.
type Client struct {
	nodes     []*node
	preferred atomic.Int32 // index of the node to try first
	timeout   time.Duration
}

// New checks a configuration and returns its client. It does not contact any node.
func New(cfg Config) (*Client, error) {
	if len(cfg.Addresses) == 0 {
		return nil, errors.New("no address of a node is given")
	}
	c := &Client{timeout: cfg.Timeout}
	if c.timeout <= 0 {
		c.timeout = defaultTimeout
	}
	token := cfg.TokenFunc
	if token == nil {
		token = func() (string, error) { return cfg.Token, nil }
	}
	for _, address := range cfg.Addresses {
		n, err := newNode(address, token)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, n)
	}
	return c, nil
}

// Address returns the address of the node that gets the next request first.
func (c *Client) Address() string { return c.nodes[c.preferred.Load()].address }

// UnreachableError reports that a node has not answered. The request may have taken effect.
type UnreachableError struct {
	Address string
	Err     error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("the node at %s does not answer: %v", e.Address, e.Err)
}

func (e *UnreachableError) Unwrap() error { return e.Err }

// Temporary reports whether a request's outcome is unknown, so that repeating it may succeed.
func Temporary(err error) bool {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e.Code == api.CodeNoAnswer || (!e.Refused && e.Code == "")
	}
	_, unreachable := errors.AsType[*UnreachableError](err)
	return unreachable
}

// neverSent reports whether a request has certainly not reached its node.
func neverSent(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return (ok && failed.Op == "dial") || errors.Is(err, ErrNoProof)
}

// Failover calls job with a client that is bound to a single node. While the job's error is
// Temporary, the job starts over on the next node, so it must be safe to repeat. Use Failover for
// a sequence of requests that must see the same node.
func (c *Client) Failover(ctx context.Context, job func(node *Client) error) error {
	return failover(ctx, c, Temporary, job)
}

// failover tries each node at most once. If all fail, it returns the errors of all of them.
func failover(ctx context.Context, c *Client, tryNext func(error) bool, job func(*Client) error) error {
	var failures []error
	first := int(c.preferred.Load())
	for i := range c.nodes {
		at := (first + i) % len(c.nodes)
		err := job(&Client{nodes: c.nodes[at : at+1], timeout: c.timeout})
		if err == nil || !tryNext(err) {
			c.preferred.Store(int32(at))
			return err
		}
		c.preferred.Store(int32((at + 1) % len(c.nodes))) // also for the next call, if ctx has ended
		failures = append(failures, err)
		if ctx.Err() != nil {
			break
		}
	}
	if len(failures) == 1 {
		return failures[0]
	}
	return errors.Join(failures...)
}

// Do sends a JSON request to any route, such as /v1/status, and decodes the response into out. in
// and out may be nil. Do cannot know whether a change is safe to repeat, so anything but a GET
// moves to the next node only if no connection could be made.
func (c *Client) Do(ctx context.Context, method, path string, in, out any) error {
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	tryNext := func(err error) bool { return neverSent(err) || (method == http.MethodGet && Temporary(err)) }
	return failover(ctx, c, tryNext, func(node *Client) error {
		resp, err := node.Open(ctx, method, path, bytes.NewReader(body))
		if err != nil {
			return err
		}
		defer resp.Body.Close() //nolint:errcheck // it was only read
		raw, err := io.ReadAll(io.LimitReader(resp.Body, responseBytesMax))
		if err != nil {
			return &UnreachableError{node.Address(), err}
		}
		if out == nil || resp.StatusCode == http.StatusNoContent {
			return nil
		}
		if err := json.Unmarshal(raw, out); err != nil {
			return fmt.Errorf("the response of %s is malformed: %w", node.Address(), err)
		}
		return nil
	})
}

// Open sends a request whose body or response is a stream to the node that Address names. It
// returns only successful responses, which the caller must close.
func (c *Client) Open(ctx context.Context, method, path string, body io.Reader) (*http.Response, error) {
	n := c.nodes[c.preferred.Load()]
	req, err := http.NewRequestWithContext(ctx, method, n.base+path, body)
	if err != nil {
		return nil, err
	}
	addAcceptedLoss(req)
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := doPlanned(&http.Client{Transport: n.transport, CheckRedirect: stay}, req)
	if noToken, ok := errors.AsType[tokenError](err); ok {
		return nil, noToken
	} else if err != nil {
		return nil, &UnreachableError{n.address, err}
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp, nil
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	return nil, decodeError(resp.StatusCode, resp.Body)
}

func decodeError(status int, body io.Reader) *api.Error {
	e := &api.Error{}
	if err := json.NewDecoder(io.LimitReader(body, errorBytesMax)).Decode(e); err != nil || e.Message == "" {
		// as a proxy does
		e = &api.Error{Message: fmt.Sprint("the node answers ", status, " ", http.StatusText(status))}
	}
	e.Status = status
	return e
}
