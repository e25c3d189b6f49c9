package membership

import (
	"bytes"
	"slices"

	"clade/raid"
)

// MaxTokens limits the tokens of the admin API.
const MaxTokens = 256

// TokenHashBytes is the length of a token's hash, SHA-256.
const TokenHashBytes = 32

// Role says what a token of the admin API permits. Each role includes the ones before it.
type Role string

// The roles.
const (
	RoleMetrics Role = "metrics" // the metrics
	RoleRead    Role = "read"    // the status and the web UI
	RoleAdmin   Role = "admin"   // all commands
)

// Roles lists the general roles, the weakest first.
var Roles = []Role{RoleMetrics, RoleRead, RoleAdmin}

// Covers reports whether a role includes another one.
func (r Role) Covers(other Role) bool {
	return slices.Contains(Roles, r) && slices.Index(Roles, r) >= slices.Index(Roles, other)
}

// Token gives access to the admin API. The cluster stores only its hash.
type Token struct {
	Name      string `json:"name"`
	Role      Role   `json:"role"`
	Hash      []byte `json:"hash"`
	CreatedMs int64  `json:"created_ms"`           // Unix time on the node that created it
	ExpiresMs int64  `json:"expires_ms,omitempty"` // Unix time; 0: never

	Volumes []raid.VolumeID `json:"volumes,omitempty"` // of RoleFence; feature level 15
}

// Expired reports whether a token has expired at a Unix time.
func (t *Token) Expired(ms int64) bool { return t.ExpiresMs != 0 && ms >= t.ExpiresMs }

// TokenCreate adds a token. It replaces an expired one of the same name.
type TokenCreate struct {
	Token Token `json:"token"`
}

// CommandType returns the tag on the wire.
func (*TokenCreate) CommandType() string { return "token_create" }

func (c *TokenCreate) needs() Capability {
	if c.Token.Role == RoleFence || len(c.Token.Volumes) > 0 {
		return capFenceTokens
	}
	return capTokens
}

func (c *TokenCreate) apply(s *State, _ Header) Result {
	t := c.Token
	switch {
	case !s.Has(capTokens):
		return void("tokens need %w %d", ErrFeature, capTokens)
	case !validName(t.Name):
		return void("token name %q: use up to %d letters, digits, dashes and dots: %w", t.Name,
			MaxNameBytes, ErrInvalid)
	case !slices.Contains(Roles, t.Role) && (t.Role != RoleFence || !s.Has(capFenceTokens)):
		return void("role %q: choose metrics, read, fence or admin: %w", t.Role, ErrInvalid)
	case len(t.Hash) != TokenHashBytes || t.CreatedMs < 0 || t.ExpiresMs < 0 || t.Expired(t.CreatedMs):
		return void("token %q has no hash, or expires before its creation: %w", t.Name, ErrInvalid)
	}
	if err := s.checkScope(&t); err != nil {
		return Result{Err: err}
	}
	kept := slices.DeleteFunc(slices.Clone(s.Credentials.Tokens), func(o Token) bool { return o.Expired(t.CreatedMs) })
	for i := range kept {
		if o := &kept[i]; o.Name == t.Name && bytes.Equal(o.Hash, t.Hash) {
			return Result{} // a repeated command
		} else if o.Name == t.Name {
			return void("a token %q exists: revoke it first, or choose another name: %w", t.Name, ErrExists)
		}
	}
	if len(kept) >= MaxTokens {
		return void("there are %d tokens: revoke the unused ones: %w", len(kept), ErrNoSpace)
	}
	s.Credentials.Tokens = append(kept, t)
	return Result{}
}

// TokenRevoke revokes a token.
type TokenRevoke struct {
	Name string `json:"name"`
}

// CommandType returns the tag on the wire.
func (*TokenRevoke) CommandType() string { return "token_revoke" }

func (*TokenRevoke) needs() Capability { return capTokens }

func (c *TokenRevoke) apply(s *State, _ Header) Result {
	if !s.Has(capTokens) {
		return void("tokens need %w %d", ErrFeature, capTokens)
	}
	kept := slices.DeleteFunc(slices.Clone(s.Credentials.Tokens), func(t Token) bool { return t.Name == c.Name })
	if len(kept) == len(s.Credentials.Tokens) {
		return void("there is no token %q: %w", c.Name, ErrNotFound)
	}
	s.Credentials.Tokens = normalise(kept)
	return Result{}
}
