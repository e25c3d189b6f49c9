package service

import (
	"context"
	"fmt"
	"time"

	"clade/cluster/api"
	"clade/cluster/token"
	"clade/membership"
)

// Tokens lists the tokens, without their secrets.
func (s *Service) Tokens(ctx context.Context) ([]api.Token, error) { return s.node.Tokens(ctx) }

// Token returns one token, without its secret.
func (s *Service) Token(ctx context.Context, name string) (*api.Token, error) {
	tokens, err := s.node.Tokens(ctx)
	if err != nil {
		return nil, err
	}
	return orNotFound(first(tokens, func(t *api.Token) bool { return t.Name == name }), "token", name)
}

// CreateToken creates a token. Its secret is not stored, so a repeated request is rejected.
func (s *Service) CreateToken(ctx context.Context, spec api.TokenSpec) (*api.NewToken, error) {
	if len(spec.Name) > membership.MaxNameBytes {
		return nil, invalid("a token name has at most %d characters", membership.MaxNameBytes)
	}
	secret, hash := token.New()
	t := api.Token{Name: spec.Name, Role: spec.Role, CreatedMs: time.Now().UnixMilli(), ExpiresMs: spec.ExpiresMs}
	c := &membership.TokenCreate{Token: membership.Token{
		Name: t.Name, Role: membership.Role(t.Role), Hash: hash, CreatedMs: t.CreatedMs, ExpiresMs: t.ExpiresMs}}
	if spec.Scope != nil {
		t.Scope = &api.TokenScope{Volumes: []string{}}
		for _, name := range spec.Scope.Volumes {
			_, v, err := lookUp(ctx, s.cluster.about(name).latest, findVolume, name)
			if err != nil {
				return nil, err
			}
			c.Token.Volumes = append(c.Token.Volumes, v.ID)
			t.Scope.Volumes = append(t.Scope.Volumes, v.Name)
		}
	}
	if _, err := s.cluster.propose(ctx, c); err != nil {
		return nil, err
	}
	return &api.NewToken{Token: t, Secret: secret}, nil
}

// DeleteToken revokes a token.
func (s *Service) DeleteToken(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	return s.cluster.perform(ctx, &membership.TokenRevoke{Name: name}, opt,
		"Token "+name+" is revoked: everyone who uses it loses access immediately.")
}

// RevokeInvitation makes an invitation invalid.
func (s *Service) RevokeInvitation(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	kind, err := s.Invitations.Revoke(ctx, id, opt.DryRun)
	return newResult(opt.DryRun, fmt.Sprintf("Invitation %s is revoked: no %s can redeem it.", id, kind)), err
}
