package admin

import (
	"context"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cluster/token"
	"clade/membership"
	"clade/raid"
)

// caller is the authenticated sender of a request, with its permissions.
type caller struct {
	role membership.Role // empty: the caller may do nothing
	name string          // for the audit log

	local bool // the request came through the unix socket, so it may also inject faults

	volumes []raid.VolumeID // of a fence token
}

// tokenCacheAge is how long a node reuses its list of tokens, so that guessed tokens put almost no
// load on its core loop. A revoked token stays valid for that long.
const tokenCacheAge = 50 * time.Millisecond

// catchUpPause limits how often unknown tokens make a node catch up with the cluster.
const catchUpPause = 200 * time.Millisecond

// knownTokens caches the cluster's tokens. Concurrent requests share one lookup.
type knownTokens struct {
	cached       poll.Shared[[]membership.Token] // from this node's state, which may lag
	afterBarrier poll.Shared[[]membership.Token] // read after catching up with the cluster
}

// find returns the token that matches. Before it denies that there is one, the node catches up
// with the cluster, because the token may be new. A node that cannot tell answers with 503, not
// with 401, so that the client keeps its token and asks another node.
func (k *knownTokens) find(ctx context.Context, b backend, matches func(membership.Token) bool) (
	*membership.Token, *api.Error) {
	ctx, cancel := context.WithTimeout(ctx, 2*statusTimeout)
	defer cancel()
	read := func(ctx context.Context) ([]membership.Token, error) {
		state, err := b.s.node.State(ctx)
		if err != nil {
			return nil, err
		}
		return state.Credentials.Tokens, nil
	}
	arrived := time.Now()
	tokens, err := k.cached.Get(ctx, arrived.Add(-tokenCacheAge), read)
	if err == nil && !slices.ContainsFunc(tokens, matches) {
		tokens, err = k.afterBarrier.Get(ctx, arrived, func(ctx context.Context) ([]membership.Token, error) {
			poll.Sleep(ctx, catchUpPause)
			if err := b.Barrier(ctx); err != nil && !service.AsError(err).Refused {
				return nil, err
			}
			return read(ctx)
		})
	}
	if err != nil {
		return nil, &api.Error{Status: http.StatusServiceUnavailable, Code: api.CodeNoAnswer,
			Message: "this node cannot verify the token now: it is busy or has no quorum; ask another node"}
	}
	if i := slices.IndexFunc(tokens, matches); i >= 0 {
		return &tokens[i], nil
	}
	return nil, unauthorized("this token is unknown, or was revoked; a new one: clade token create")
}

func unauthorized(format string, args ...any) *api.Error {
	return &api.Error{Status: http.StatusUnauthorized, Code: api.CodeUnauthorized, Refused: true,
		Message: fmt.Sprintf(format, args...)}
}

type callerKey struct{}

// callerOf returns the caller that identify has found for a request.
func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// identify authenticates a request by the listener that received it, and by its token. An invalid
// token is an error even on routes that need none, so that its user learns of the problem.
func (s *Server) identify(e *entrance, req *http.Request) (caller, *api.Error) {
	from := req.RemoteAddr
	if host, _, err := net.SplitHostPort(from); err == nil {
		from = host
	}
	switch {
	case e.local:
		return caller{role: membership.RoleAdmin, local: true, name: socketUser(req)}, nil
	case e.setting == settingMetrics:
		return caller{role: membership.RoleMetrics, name: "admin.metrics, from " + from}, nil
	}
	given := req.Header.Get("Authorization")
	if given == "" {
		c := caller{name: "no token, from " + from}
		if e.setting == settingPage || e.setting == settingTCP {
			c.role = membership.RoleRead
		}
		return c, nil
	}
	scheme, secret, _ := strings.Cut(given, " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return caller{}, unauthorized("the header must be Authorization: Bearer TOKEN")
	}
	hash := token.Hash(strings.TrimSpace(secret))
	t, err := s.known.find(req.Context(), backend{s}, func(t membership.Token) bool {
		return subtle.ConstantTimeCompare(t.Hash, hash) == 1
	})
	if err != nil {
		return caller{}, err
	}
	if t.Expired(time.Now().UnixMilli()) {
		return caller{}, unauthorized("token %s expired at %s; a new one: clade token create",
			t.Name, timetext.UTC(time.UnixMilli(t.ExpiresMs)))
	}
	s.mounted.presented(t)
	return caller{role: t.Role, volumes: t.Volumes, name: fmt.Sprintf("token %s, from %s", t.Name, from)}, nil
}

// proof answers a client that is about to send its token. The answer reveals whether a token is
// known, which is useless without the token. Package token explains the protocol.
func (s *Server) proof(w http.ResponseWriter, req *http.Request) {
	t := s.tokenToProve(w, req, req.TLS != nil)
	if t == nil {
		return
	}
	p, err := token.Proof(t.Hash, req.TLS)
	if err != nil {
		refuse(w, http.StatusInternalServerError, err)
		return
	}
	fmt.Fprint(w, p)
}

// tokenToProve returns the token that a request for a proof names, or sends an error. If a proof is
// not possible on the connection, the token counts as unknown.
func (s *Server) tokenToProve(w http.ResponseWriter, req *http.Request, possible bool) *membership.Token {
	id := req.URL.Query().Get("token")
	t, denied := s.known.find(req.Context(), backend{s}, func(t membership.Token) bool {
		return possible && token.ID(t.Hash) == id
	})
	if denied != nil {
		if denied.Refused {
			denied.Status, denied.Code = http.StatusNotFound, api.CodeNotFound
		}
		answer(w, denied.Status, denied)
	}
	return t
}

// needs passes a request to h if its caller has at least the given role.
func needs(role membership.Role, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch c := callerOf(req.Context()); {
		case c.role == "":
			w.Header().Set("WWW-Authenticate", "Bearer")
			refuse(w, http.StatusUnauthorized, fmt.Errorf("this needs a token for the role %s: %s",
				role, refusal.Command("token", "create", "NAME", "--role", role)))
		case c.role == membership.RoleFence && slices.Contains(fenceRoutes, req.Pattern):
			h.ServeHTTP(w, req) // see withinFenceScope
		case !c.role.Covers(role):
			refuse(w, http.StatusForbidden, fmt.Errorf("this needs a token for the role %s, not %s: %s",
				role, c.role, refusal.Command("token", "create", "NAME", "--role", role)))
		default:
			h.ServeHTTP(w, req)
		}
	})
}

type connKey struct{}

// withConn stores a connection in the context of its requests, for socketUser.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// socketUser names the local user at the other end of the unix socket, for the audit log.
func socketUser(req *http.Request) string {
	const unknown = "the unix socket"
	c, ok := req.Context().Value(connKey{}).(*net.UnixConn)
	if !ok {
		return unknown
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return unknown
	}
	var user uint32
	if cerr := raw.Control(func(fd uintptr) { user, err = peerUser(int(fd)) }); cerr != nil || err != nil {
		return unknown
	}
	if user == 0 {
		return unknown + ", user root"
	}
	return fmt.Sprintf("%s, user %d", unknown, user)
}
