//go:build linux

package csi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/admin"
	"clade/cluster/config"
	"clade/cluster/refusal"
	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cluster/wire"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/cmd/clade/internal/machine"
	"clade/membership"
)

// cluster is the admin API of one or several nodes.
type cluster struct {
	apis []*api
	last atomic.Int32 // the one that has answered last
}

// api is the admin API of one node.
type api struct {
	name, base string // name is for people
	secure     bool

	mu     sync.Mutex
	token  string
	client *http.Client
}

// newCluster refuses what can never work. A cluster that does not answer now may do so later.
func newCluster(ctx context.Context, o *options, log *slog.Logger) (*cluster, error) {
	c := &cluster{}
	for _, addr := range o.apis {
		if addr = strings.TrimSuffix(strings.TrimSpace(addr), "/"); !strings.Contains(addr, "://") {
			addr = "http://" + addr // admin.tcp, as for all commands
		}
		u, err := url.Parse(addr)
		if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" {
			return nil, cli.UsageError("--api %s: write https://host:port", addr)
		}
		a := &api{name: addr, base: addr, secure: u.Scheme == "https", client: &http.Client{}}
		if _, err := a.http(); err != nil {
			return nil, err
		}
		c.apis = append(c.apis, a)
	}
	if len(c.apis) == 0 {
		if _, err := os.Stat(o.dir); err != nil {
			return nil, cli.Fail(cli.Unreachable, "Name a node: --dir DIR, or --api https://host:port. A host that only mounts volumes needs none: --mode node",
				"there is no node in %s", o.dir)
		}
		socket := filepath.Join(o.dir, "admin.sock")
		if cfg, err := config.Load(o.dir); err == nil {
			socket = config.SocketPath(o.dir, cfg)
		}
		c.apis = []*api{{name: "the node in " + o.dir, base: "http://node", client: admin.SocketClient(socket)}}
	}
	switch err := c.ping(ctx); status.Code(err) {
	case codes.OK:
	case codes.Unauthenticated, codes.PermissionDenied:
		return nil, cli.Fail(cli.Refused, "It needs a token of this cluster with the role admin. See on a node: clade token list",
			"%s", status.Convert(err).Message())
	default:
		log.Warn("the cluster does not answer yet", "err", status.Convert(err).Message())
	}
	return c, nil
}

// http returns the client. The token is read each time, so that a new one needs no restart.
func (a *api) http() (*http.Client, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.secure {
		token, err := ctl.Token()
		if err != nil {
			return nil, err
		}
		if token != a.token || token == "" {
			a.token, a.client = token, admin.Client(token)
		}
	}
	return a.client, nil
}

// apiError is an error of the admin API, with the codes of both sides.
type apiError struct {
	kind   refusal.Code
	silent bool // this node cannot speak for the cluster now, but another one may
	status *status.Status
}

func (e *apiError) Error() string { return e.status.Message() }

// GRPCStatus is how package status finds the code.
func (e *apiError) GRPCStatus() *status.Status { return e.status }

func silence(code codes.Code, format string, args ...any) error {
	return &apiError{silent: true, status: status.Newf(code, format, args...)}
}

// is reports whether the cluster has refused a request with a code.
func is(err error, kind refusal.Code) bool {
	e := (*apiError)(nil)
	return errors.As(err, &e) && e.kind == kind
}

var csiCodes = map[refusal.Code]codes.Code{refusal.Exists: codes.AlreadyExists, refusal.NotFound: codes.NotFound, refusal.NoRoom: codes.ResourceExhausted}

func (a *api) call(ctx context.Context, limit time.Duration, method, path string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	client, err := a.http()
	if err != nil {
		return status.Error(codes.Unauthenticated, err.Error())
	}
	req, err := http.NewRequestWithContext(ctx, method, a.base+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if errors.Is(err, admin.ErrNoProof) { // a node that lags may not know a new token
		return silence(codes.Unauthenticated, "%s: %v", a.name, admin.ErrNoProof)
	}
	if err != nil {
		return silence(codes.Unavailable, "no answer from %s: %v", a.name, err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		return silence(codes.Unavailable, "no whole answer from %s: %v", a.name, err)
	}
	if resp.StatusCode == http.StatusOK {
		return json.Unmarshal(raw, out)
	}
	e := admin.Error{Err: fmt.Sprintf("%s answers %s", a.name, resp.Status)}
	_ = json.Unmarshal(raw, &e) // a proxy answers in another form
	why := cli.ForPeople(e.Err)
	code, known := csiCodes[e.Code]
	switch {
	case resp.StatusCode == http.StatusUnauthorized:
		code = codes.Unauthenticated
	case resp.StatusCode == http.StatusForbidden:
		code = codes.PermissionDenied
	case !e.Refused && !known, e.Code == refusal.NoAnswer:
		return silence(codes.Unavailable, "%s", why)
	case strings.HasSuffix(e.Err, membership.ErrInvalid.Error()):
		code = codes.InvalidArgument
	case !known:
		code = codes.FailedPrecondition
	}
	return &apiError{kind: e.Code, status: status.New(code, why)}
}

// status returns the cluster as the node sees it. A node without a leader may know nothing of what the others have decided.
func (a *api) status(ctx context.Context) (s *runtime.Status, err error) {
	const electionMax = 5 * time.Second
	if !machine.Await(ctx, electionMax, func() bool {
		s = &runtime.Status{Status: &report.Status{}}
		err = a.call(ctx, 10*time.Second, http.MethodGet, admin.PathStatus, nil, s)
		return err != nil || s.Leader != 0
	}) {
		return nil, silence(codes.Unavailable, "%s reaches no majority of the cluster", a.name)
	}
	return s, err
}

func (a *api) request(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	reply := &wire.AdminReply{}
	return reply, a.call(ctx, 20*time.Second, http.MethodPost, admin.PathRequest, body, reply)
}

func (a *api) propose(ctx context.Context, b membership.Body) error {
	body, err := json.Marshal(b)
	if err == nil {
		_, err = a.request(ctx, wire.AdminRequest{Kind: "propose", Type: b.CommandType(), Body: body})
	}
	return err
}

// latest returns a status that has everything which was decided before the call. A node answers a command when it has applied it, and so all
// earlier ones; this one names no volume and changes nothing.
func (a *api) latest(ctx context.Context) (*runtime.Status, error) {
	if err := a.propose(ctx, &membership.Widen{}); err != nil && !is(err, refusal.NotFound) {
		return nil, err
	}
	return a.status(ctx)
}

// volume finds a volume by its CSI id. Its absence lets a detach succeed, so that is never concluded from a status that may lag.
func (a *api) volume(ctx context.Context, id string) (*runtime.Status, *report.VolumeStatus, error) {
	for _, ask := range []func(context.Context) (*runtime.Status, error){a.status, a.latest} {
		s, err := ask(ctx)
		if err != nil {
			return nil, nil, err
		}
		var found *report.VolumeStatus
		for i := range s.Volumes {
			if v := &s.Volumes[i]; v.Serial == id && found != nil {
				return nil, nil, status.Errorf(codes.FailedPrecondition, "%s and %s both have the serial number %q", found.Address, v.Address, id)
			} else if v.Serial == id {
				found = v
			}
		}
		if found != nil {
			return s, found, nil
		}
	}
	return nil, nil, status.Errorf(codes.NotFound, "no volume has the serial number %q; see: clade volume show", id)
}

// watch returns a volume once it is as wanted. If the time is over before, it returns the volume as it is, and false.
func (a *api) watch(ctx context.Context, id string, limit time.Duration, wanted func(*report.VolumeStatus) bool) (
	v *report.VolumeStatus, ok bool, err error) {
	ok = machine.Await(ctx, limit, func() bool {
		_, v, err = a.volume(ctx, id)
		return err != nil || wanted(v)
	})
	return v, ok, err
}

// do runs a job against one node, and from its beginning against the next if that node falls silent. Every job bears repetition.
func (c *cluster) do(ctx context.Context, job func(*api) error) (err error) {
	first := int(c.last.Load())
	for i := range c.apis {
		at := (first + i) % len(c.apis)
		err = job(c.apis[at])
		if e := (*apiError)(nil); !errors.As(err, &e) || !e.silent {
			c.last.Store(int32(at))
			break
		}
		c.last.Store(int32((at + 1) % len(c.apis))) // also for the next call, if this one's time is over
		if ctx.Err() != nil {
			break
		}
	}
	return err
}

func (c *cluster) ping(ctx context.Context) error {
	return c.do(ctx, func(a *api) error {
		return a.call(ctx, 5*time.Second, http.MethodGet, admin.PathStatus, nil, &struct{}{})
	})
}
