package membership

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// An orchestrator mounts the join secret and an admin token as files, and every node installs what
// it finds there. The files change at different times, and outlive a revocation, so the cluster
// accepts each value only once.

// The names of the mounted token, and of the one that it replaces.
const (
	MountedToken  = "mounted"
	PreviousToken = "mounted-previous"
)

// MaxFingerprints limits how often a mounted value can change: daily for eleven years.
const MaxFingerprints = 4096

// ErrRetired rejects a mounted value that must not become valid again.
var ErrRetired = errors.New("this value was revoked or replaced, and is never installed again; generate a new one")

// Fingerprints identify the values that a credential has had. A command replaces the slice.
type Fingerprints []uint64

func (f Fingerprints) has(h Hash) bool { return slices.Contains(f, binary.BigEndian.Uint64(h[:])) }

// with may omit h from a full list, because that admits nothing.
func (f Fingerprints) with(h Hash) Fingerprints {
	if f.has(h) || len(f) >= MaxFingerprints {
		return f
	}
	return append(slices.Clip(f), binary.BigEndian.Uint64(h[:]))
}

func (f Fingerprints) admit(h Hash) error {
	if f.has(h) {
		return ErrRetired
	}
	if len(f) >= MaxFingerprints {
		return fmt.Errorf("the value has changed %d times, and must now be set by hand: %w", len(f), ErrNoSpace)
	}
	return nil
}

// recordJoinSecret is called before a join secret is set. The list stays empty if it would be
// incomplete: an earlier release may have replaced or revoked secrets without a record.
func recordJoinSecret(s *State, secret Hash) {
	c := &s.Credentials
	first := !c.JoinSecret().Reusable && len(s.Recoveries.Ancestors) == 0
	if s.Has(capMounted) && (first || len(c.JoinSecrets) > 0) {
		c.JoinSecrets = c.JoinSecrets.with(secret)
	}
}

// Mount is a command that installs a mounted value.
type Mount interface {
	Body
	// Due reports whether the command would change anything. It is false if there is an error.
	Due(*Credentials) (bool, error)
}

// MountJoinSecret replaces the join secret by a new one.
type MountJoinSecret struct {
	Secret Hash  `json:"secret"`
	NowMs  int64 `json:"now_ms"` // Unix time of the proposer
}

// CommandType returns the tag on the wire.
func (*MountJoinSecret) CommandType() string { return "mount_join_secret" }

func (*MountJoinSecret) needs() Capability { return capMounted }

// Due implements Mount.
func (c *MountJoinSecret) Due(have *Credentials) (bool, error) {
	if now := have.JoinSecret(); now.Secret == c.Secret && now.UntilMs != 0 {
		return false, nil
	}
	if len(have.JoinSecrets) == 0 {
		return false, fmt.Errorf("%w: the cluster has no record of its earlier join secrets; "+
			"to set this one: clade node invite --secret-file FILE", ErrInvalid)
	}
	err := have.JoinSecrets.admit(c.Secret)
	return err == nil, err
}

func (c *MountJoinSecret) apply(s *State, h Header) Result {
	if due, err := mountDue(s, c); !due {
		return Result{Err: err}
	}
	invite := NodeInvite{Invite: Invite{Secret: c.Secret, UntilMs: NeverExpiresMs, Reusable: true}, NowMs: c.NowMs}
	return invite.apply(s, h)
}

func mountDue(s *State, c Mount) (bool, error) {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return false, err
	}
	return c.Due(&s.Credentials)
}

// MountToken installs an admin token as MountedToken. Clients get the new file later than the first
// node does, so the token that they use stays valid as PreviousToken, until MountedTokenUsed.
type MountToken struct {
	Hash  Hash  `json:"hash"`
	NowMs int64 `json:"now_ms"` // Unix time of the proposer
}

// CommandType returns the tag on the wire.
func (*MountToken) CommandType() string { return "mount_token" }

func (*MountToken) needs() Capability { return capMounted }

func tokenNamed(name string) func(Token) bool { return func(t Token) bool { return t.Name == name } }

func (c *MountToken) matches(t Token) bool { return bytes.Equal(t.Hash, c.Hash[:]) }

// Due implements Mount.
func (c *MountToken) Due(have *Credentials) (bool, error) {
	if slices.ContainsFunc(have.Tokens, c.matches) && have.MountedTokens.has(c.Hash) {
		return false, nil
	}
	if len(have.Tokens) >= MaxTokens {
		return false, fmt.Errorf("there are %d tokens: revoke the unused ones: %w", len(have.Tokens), ErrNoSpace)
	}
	err := have.MountedTokens.admit(c.Hash)
	return err == nil, err
}

func (c *MountToken) apply(s *State, _ Header) Result {
	if due, err := mountDue(s, c); !due {
		return Result{Err: err}
	}
	have := &s.Credentials
	have.MountedTokens = have.MountedTokens.with(c.Hash)
	if slices.ContainsFunc(have.Tokens, c.matches) { // an operator's token keeps its name and role
		return Result{}
	}
	tokens := slices.Clone(have.Tokens)
	if slices.ContainsFunc(tokens, tokenNamed(PreviousToken)) { // its successor was never used
		tokens = slices.DeleteFunc(tokens, tokenNamed(MountedToken))
	} else if i := slices.IndexFunc(tokens, tokenNamed(MountedToken)); i >= 0 {
		tokens[i].Name = PreviousToken
	}
	token := Token{Name: MountedToken, Role: RoleAdmin, Hash: slices.Clone(c.Hash[:]), CreatedMs: c.NowMs}
	have.Tokens = append(tokens, token)
	return Result{}
}

// MountedTokenUsed revokes PreviousToken, because a client has presented its successor.
type MountedTokenUsed struct {
	Hash Hash `json:"hash"`
}

// CommandType returns the tag on the wire.
func (*MountedTokenUsed) CommandType() string { return "mounted_token_used" }

func (*MountedTokenUsed) needs() Capability { return capMounted }

// Due implements Mount.
func (c *MountedTokenUsed) Due(have *Credentials) (bool, error) {
	current := slices.ContainsFunc(have.Tokens, func(t Token) bool {
		return t.Name == MountedToken && bytes.Equal(t.Hash, c.Hash[:])
	})
	return current && slices.ContainsFunc(have.Tokens, tokenNamed(PreviousToken)), nil
}

func (c *MountedTokenUsed) apply(s *State, h Header) Result {
	if due, err := mountDue(s, c); !due {
		return Result{Err: err}
	}
	return (&TokenRevoke{Name: PreviousToken}).apply(s, h)
}
