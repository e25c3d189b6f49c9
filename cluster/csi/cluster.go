//go:build linux

package csi

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/admin/lowlevel"
	resources "clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// cluster is the admin API of one or several nodes.
type cluster struct{ nodes *client.Client }

// api is the admin API of one node.
type api struct {
	name string // for people
	node *client.Client
}

// newCluster refuses what can never work. A cluster that does not answer now may do so later.
func newCluster(ctx context.Context, o *Options, log *slog.Logger) (*cluster, error) {
	if _, err := os.Stat(o.Dir); err != nil && len(o.APIs) == 0 {
		return nil, refusal.Fail(refusal.Unreachable, "Name a node: --dir DIR, or --api https://host:port. "+
			"A host that only mounts volumes needs none: --mode node", "there is no node in %s", o.Dir)
	}
	nodes, err := o.Connect(o.Dir, o.APIs)
	if err != nil {
		return nil, err
	}
	c := &cluster{nodes}
	switch err := c.ping(ctx); status.Code(err) {
	case codes.OK:
	case codes.Unauthenticated, codes.PermissionDenied:
		return nil, refusal.Fail(refusal.Refused, "It needs a token of this cluster with the role admin. See on a node: clade token list",
			"%s", status.Convert(err).Message())
	default:
		log.Warn("the cluster does not answer yet", "err", status.Convert(err).Message())
	}
	return c, nil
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

// Unwrap makes client.Client.Failover move on from a silent node.
func (e *apiError) Unwrap() error {
	if e.silent {
		return &client.UnreachableError{Err: errors.New(e.status.Message())}
	}
	return nil
}

func silence(code codes.Code, format string, args ...any) error {
	return &apiError{silent: true, status: status.Newf(code, format, args...)}
}

// is reports whether the cluster has refused a request with a code.
func is(err error, kind refusal.Code) bool {
	e := (*apiError)(nil)
	return errors.As(err, &e) && e.kind == kind
}

var csiCodes = map[refusal.Code]codes.Code{refusal.Exists: codes.AlreadyExists, refusal.NotFound: codes.NotFound,
	refusal.NoRoom: codes.ResourceExhausted, refusal.TooFewNodes: codes.ResourceExhausted}

func (a *api) call(ctx context.Context, limit time.Duration, method, path string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var in any
	if body != nil {
		in = json.RawMessage(body)
	}
	return a.translate(a.node.Do(ctx, method, path, in, out))
}

// translate gives an error of the client its gRPC status.
func (a *api) translate(err error) error {
	e, answered := errors.AsType[*resources.Error](err)
	_, noToken := errors.AsType[*refusal.Failure](err)
	switch {
	case errors.Is(err, client.ErrNoProof): // a node that lags may not know a new token
		return silence(codes.Unauthenticated, "%s: %v", a.name, client.ErrNoProof)
	case noToken:
		return status.Error(codes.Unauthenticated, err.Error())
	case !answered && client.Temporary(err):
		return silence(codes.Unavailable, "%v", err)
	case !answered:
		return err
	}
	why := refusal.ForPeople(e.Message)
	kind := refusal.Code(e.Code)
	code, known := csiCodes[kind]
	switch {
	case e.Status == http.StatusUnauthorized:
		code = codes.Unauthenticated
	case e.Status == http.StatusForbidden:
		code = codes.PermissionDenied
	case !e.Refused && !known, kind == refusal.NoAnswer:
		return silence(codes.Unavailable, "%s", why)
	case e.Code == resources.CodeInvalid:
		code = codes.InvalidArgument
	case !known:
		code = codes.FailedPrecondition
	}
	return &apiError{kind: kind, status: status.New(code, why)}
}

// status returns the cluster as the node sees it. A node without a leader may know nothing of what the others have decided.
// If volumes are named, it may list only those: see lowlevel.StatusOf.
func (a *api) status(ctx context.Context, volumes ...string) (s *report.LocalStatus, err error) {
	const electionMax = 5 * time.Second
	if !poll.Until(ctx, electionMax, func() bool {
		s = &report.LocalStatus{Status: &report.Status{}}
		err = a.call(ctx, 10*time.Second, http.MethodGet, lowlevel.StatusOf(volumes...), nil, s)
		return err != nil || s.Leader != 0
	}) {
		return nil, silence(codes.Unavailable, "%s reaches no majority of the cluster", a.name)
	}
	return s, err
}

// byID refers to a volume in a request.
func byID(v *report.VolumeStatus) string { return resources.VolumeByID(uint64(v.ID)) }

func (a *api) update(ctx context.Context, v *report.VolumeStatus, change resources.VolumeUpdate) error {
	_, err := a.node.UpdateVolume(ctx, byID(v), change)
	return a.translate(err)
}

// latest returns a status that includes everything that was committed before the call.
func (a *api) latest(ctx context.Context, volumes ...string) (*report.LocalStatus, error) {
	if err := a.node.Sync(ctx); err != nil {
		return nil, a.translate(err)
	}
	return a.status(ctx, volumes...)
}

// volume finds a volume by its CSI id. Its absence lets a detach succeed, so that is never concluded from a status that may lag.
// The status that it returns may list no other volume.
func (a *api) volume(ctx context.Context, id string) (*report.LocalStatus, *report.VolumeStatus, error) {
	id = serialOf(id)
	for _, ask := range []func(context.Context, ...string) (*report.LocalStatus, error){a.status, a.latest} {
		s, err := ask(ctx, id)
		if err != nil {
			return nil, nil, err
		}
		var found *report.VolumeStatus
		for i := range s.Volumes {
			if v := &s.Volumes[i]; v.Trash != nil { // to the orchestrator, it is deleted
				continue
			} else if v.Serial == id && found != nil {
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

// latestVolume is volume after a barrier.
func (a *api) latestVolume(ctx context.Context, id string) (*report.LocalStatus, *report.VolumeStatus, error) {
	if _, err := a.status(ctx, serialOf(id)); err != nil { // without a quorum, a barrier fails later
		return nil, nil, err
	}
	if err := a.node.Sync(ctx); err != nil {
		return nil, nil, a.translate(err)
	}
	return a.volume(ctx, id)
}

// watch returns a volume once it is as wanted. If the time is over before, it returns the volume as it is, and false.
func (a *api) watch(ctx context.Context, id string, limit time.Duration, wanted func(*report.VolumeStatus) bool) (
	v *report.VolumeStatus, ok bool, err error) {
	ok = poll.Until(ctx, limit, func() bool {
		_, v, err = a.volume(ctx, id)
		return err != nil || wanted(v)
	})
	return v, ok, err
}

// do runs a job against one node, and from its beginning against the next if that node falls silent. Every job bears repetition.
func (c *cluster) do(ctx context.Context, job func(*api) error) (err error) {
	// gRPC needs a single status, so the last node's error stands for all of them.
	_ = c.nodes.Failover(ctx, func(node *client.Client) error {
		err = job(&api{name: node.Address(), node: node})
		return err
	})
	return err
}

func (c *cluster) ping(ctx context.Context) error {
	return c.do(ctx, func(a *api) error {
		return a.call(ctx, 5*time.Second, http.MethodGet, lowlevel.PathStatus, nil, &struct{}{})
	})
}
