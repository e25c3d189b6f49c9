package setup

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"clade/cluster/local/config"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/membership"
)

// inviteLasts is how long a token is valid.
const inviteLasts = 24 * time.Hour

// NewInvite returns a token that lets one machine join through the node with that cluster address and key, and what the cluster has to be told
// of it first.
func NewInvite(addr string, public membership.PublicKey) (string, *membership.NodeInvite, error) {
	t, err := secure.NewToken(addr, public)
	if err != nil {
		return "", nil, err
	}
	now := time.Now().UnixMilli()
	return t.String(), &membership.NodeInvite{NowMs: now, Invite: membership.Invite{Secret: t.Secret.Hash(), UntilMs: now + inviteLasts.Milliseconds()}}, nil
}

// JoinSecretInvite returns the command that sets the join secret of a cluster.
func JoinSecretInvite(secret secure.Secret) *membership.NodeInvite {
	return &membership.NodeInvite{NowMs: time.Now().UnixMilli(),
		Invite: membership.Invite{Secret: secret.Hash(), UntilMs: membership.NeverExpiresMs, Reusable: true}}
}

// ParseJoinSecretInvite is JoinSecretInvite for the text of a join secret.
func ParseJoinSecretInvite(text string) (*membership.NodeInvite, error) {
	secret, err := secure.ParseJoinSecret(text)
	return JoinSecretInvite(secret), err
}

// MountJoinSecret returns the command that installs the text of a mounted join secret.
func MountJoinSecret(text string) (membership.Mount, error) {
	secret, err := secure.ParseJoinSecret(text)
	return &membership.MountJoinSecret{Secret: secret.Hash(), NowMs: time.Now().UnixMilli()}, err
}

// door connects a machine that wants to join to the member that admits it: with a token always to the node that has made it, otherwise always to the node that
// answered first.
type door struct {
	mesh.Caller
	addr   string
	secret secure.Secret // of the token; zero: there is none
	seen   membership.PublicKey

	addresses []string // all of the token's: see findAddress
}

// newDoor returns the door at a member's address, or the one that a token names.
func newDoor(t mesh.Transport, dir, addr string) (*door, error) {
	keys, err := keyring.New(dir)
	if err != nil {
		return nil, err
	}
	return doorAt(mesh.Caller{Transport: t, Key: keys.Own()}, addr)
}

func doorAt(caller mesh.Caller, addr string) (*door, error) {
	addr = config.WithPort(addr)
	d := &door{Caller: caller, addr: addr}
	if !secure.IsToken(addr) {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, refusal.New("write host:port, as in 10.0.0.1:7770, "+
				"or the token that 'clade node invite' prints", "%q is not a cluster address", addr)
		}
		d.Want = func(public membership.PublicKey) error {
			if d.seen == (membership.PublicKey{}) {
				d.seen = public
			}
			return d.same(d.seen == public)
		}
		return d, nil
	}
	token, err := secure.ParseToken(addr)
	if err != nil {
		return nil, refusal.New("", "%v", err)
	}
	d.addresses = strings.Split(token.Addr, ",")
	d.addr, d.secret = d.addresses[0], token.Secret
	d.Want = func(public membership.PublicKey) error { return d.same(token.Names(public)) }
	return d, nil
}

func (d *door) same(ok bool) error {
	if ok {
		return nil
	}
	return &mesh.RefusedError{Reason: mesh.Reason{
		What: "the node at that address does not have the key that the token names: " +
			"check the address; the node may have a new key. " +
			"For a new token, on any node of the cluster: clade node invite"}}
}

// useJoinSecret has later calls present a join secret, once the member has proven that it knows the
// secret too. Without a secret it does nothing.
func (d *door) useJoinSecret(ctx context.Context, secret secure.Secret) error {
	if secret == (secure.Secret{}) {
		return nil
	}
	_, err := d.exchangeProofs(ctx, secret, mesh.Hello{})
	return err
}

func (d *door) exchangeProofs(ctx context.Context, secret secure.Secret, h mesh.Hello) (mesh.Welcome, error) {
	h.Proof = secure.JoinerProof(secret.Hash(), d.Key.Public)
	w, err := d.call(ctx, h)
	if err != nil {
		return w, err
	}
	if !hmac.Equal(w.Proof, secure.MemberProof(secret.Hash(), d.seen, d.Key.Public)) {
		return w, refusal.New("check the address, or use a token: clade node invite",
			"the node at %s does not know the join secret", d.addr)
	}
	d.secret = secret
	return w, nil
}

// temporaryError is a member's refusal that may end without the operator's help.
type temporaryError struct {
	error
	soon bool
}

func (e temporaryError) Unwrap() error { return e.error }

// Temporary reports whether a join has failed because the cluster is not up yet.
func Temporary(err error) bool {
	return errors.As(err, new(*UnreachableError)) || errors.As(err, new(temporaryError))
}

// Soon reports whether a join only has to wait until the node that it replaces has been silent for
// long enough.
func Soon(err error) bool {
	temporary, _ := errors.AsType[temporaryError](err)
	return temporary.soon
}

// call sends a hello with the purpose join.
func (d *door) call(ctx context.Context, h mesh.Hello) (mesh.Welcome, error) {
	h.Hello, h.Secret = mesh.NewHello(mesh.ForJoin, mesh.Self{}), d.secret
	w, err := d.Caller.Call(ctx, d.addr, h)
	var refused *mesh.RefusedError
	switch {
	case errors.As(err, &refused):
		err = refusal.New("", "the cluster at %s refuses: %s", d.addr, refused.Error())
		if refused.Temporary {
			err = temporaryError{err, refused.Soon}
		}
		return w, err
	case err != nil:
		return w, &UnreachableError{d.addr, err}
	}
	return w, nil
}

// ask joins the cluster, or only asks about it if h has no Join.
func (d *door) ask(ctx context.Context, h mesh.Hello) (mesh.Welcome, error) {
	w, err := d.call(ctx, h)
	if err != nil {
		return w, err
	}
	if w.Joined == nil {
		return w, fmt.Errorf("%s answers without saying what cluster it is", d.addr)
	}
	if w.Feature < membership.MinFeatureLevel {
		return w, refusal.New("upgrade the cluster first", "the node at %s is too old for this binary", d.addr)
	}
	return w, nil
}
