package admin

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"clade/cluster/admin/token"
	"clade/cluster/daemon"
	"clade/cluster/refusal"
	"clade/membership"
)

// caller is who makes a request, and what it may do.
type caller struct {
	role  membership.Role // empty: the caller may do nothing
	local bool            // the request came through the unix socket, so it may also inject faults
	open  bool            // the request came through admin.tcp, without authentication, so it must not create tokens
	name  string          // for the log
}

// tokensFresh is how long a node goes by the tokens that it has looked up, so that guesses cost its core next to nothing. A token that was revoked is
// good for so much longer.
const tokensFresh = 50 * time.Millisecond

// knownTokens are the tokens as looked up last.
type knownTokens struct {
	mu   sync.Mutex
	at   time.Time
	rows []membership.Token
}

// list returns the tokens.
func (k *knownTokens) list(ctx context.Context, node *daemon.Runtime) ([]membership.Token, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.at) < tokensFresh {
		return k.rows, nil
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	state, err := node.State(ctx)
	if err != nil {
		return nil, err
	}
	k.rows, k.at = state.Tokens, time.Now()
	return k.rows, nil
}

type callerKey struct{}

// callerOf returns who makes a request that an entrance has let in.
func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

// identify finds out who makes a request. A token that is not valid is an error also where none is needed: its user would wonder.
func (s *Server) identify(e *entrance, req *http.Request) (caller, error) {
	from := req.RemoteAddr
	if host, _, err := net.SplitHostPort(from); err == nil {
		from = host
	}
	switch {
	case e.local:
		return caller{role: membership.RoleAdmin, local: true, name: socketUser(req)}, nil
	case e.setting == settingTCP:
		return caller{role: membership.RoleAdmin, open: true, name: "admin.tcp, from " + from}, nil
	case e.setting == settingMetrics:
		return caller{role: membership.RoleMetrics, name: "admin.metrics, from " + from}, nil
	}
	given := req.Header.Get("Authorization")
	if given == "" {
		c := caller{name: "no token, from " + from}
		if e.setting == settingPage {
			c.role = membership.RoleRead
		}
		return c, nil
	}
	secret, ok := strings.CutPrefix(given, "Bearer ")
	if !ok {
		return caller{}, errors.New("the header must be Authorization: Bearer TOKEN")
	}
	hash := token.Hash(strings.TrimSpace(secret))
	tokens, err := s.known.list(req.Context(), s.node)
	if err == nil && !slices.ContainsFunc(tokens, func(t membership.Token) bool { return string(t.Hash) == string(hash) }) {
		time.Sleep(tokensFresh) // it may be new
		tokens, err = s.known.list(req.Context(), s.node)
	}
	if err != nil {
		return caller{}, err
	}
	t, err := findToken(tokens, hash, time.Now())
	if err != nil {
		return caller{}, err
	}
	return caller{role: t.Role, name: fmt.Sprintf("token %s, from %s", t.Name, from)}, nil
}

// proof answers a client that is about to send its token. The answer reveals whether a token is
// known, which is useless without the token. Package token explains the protocol.
func (s *Server) proof(w http.ResponseWriter, req *http.Request) {
	time.Sleep(tokensFresh) // the token may be new
	tokens, err := s.known.list(req.Context(), s.node)
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	for _, t := range tokens {
		if req.TLS != nil && token.ID(t.Hash) == req.URL.Query().Get("token") {
			p, err := token.Proof(t.Hash, req.TLS)
			if err != nil {
				refuse(w, http.StatusInternalServerError, err)
				return
			}
			fmt.Fprint(w, p)
			return
		}
	}
	refuse(w, http.StatusNotFound, errors.New("this token is unknown, or was revoked; a new one: clade token create"))
}

// findToken returns the token that has a hash, if it is still good.
func findToken(tokens []membership.Token, hash []byte, now time.Time) (*membership.Token, error) {
	var found *membership.Token
	for i := range tokens {
		if subtle.ConstantTimeCompare(tokens[i].Hash, hash) == 1 {
			found = &tokens[i]
		}
	}
	switch {
	case found == nil:
		return nil, errors.New("this token is unknown, or was revoked; a new one: clade token create")
	case found.Expired(now.UnixMilli()):
		return nil, fmt.Errorf("token %s expired at %s; a new one: clade token create", found.Name, time.UnixMilli(found.ExpiresMs).UTC().Format(time.DateTime))
	}
	return found, nil
}

// needs lets a request through to h if its caller has a role.
func needs(role membership.Role, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch c := callerOf(req.Context()); {
		case c.role == "":
			w.Header().Set("WWW-Authenticate", "Bearer")
			refuse(w, http.StatusUnauthorized, fmt.Errorf("this needs a token for the role %s: %s",
				role, refusal.Command("token", "create", "NAME", "--role", role)))
		case !c.role.Covers(role):
			refuse(w, http.StatusForbidden, fmt.Errorf("this needs a token for the role %s, not %s: %s",
				role, c.role, refusal.Command("token", "create", "NAME", "--role", role)))
		default:
			h.ServeHTTP(w, req)
		}
	})
}

type connKey struct{}

// withConn keeps a connection where its requests find it.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// socketUser says which user of this machine is at the other end of the unix socket.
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
	return fmt.Sprintf("%s, user %d", unknown, user)
}
