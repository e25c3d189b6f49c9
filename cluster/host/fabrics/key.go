package fabrics

import (
	"context"
	"errors"
	"slices"

	"clade/cluster/core/nvme"
	"clade/cluster/refusal"
)

// The kernel keeps a copy of the key with each path, and needs it for every reconnect.

const (
	keyAttribute = "dhchap_secret"
	keyAdvice    = "Store the key that 'clade host add' has printed in " + KeyFile + "."
)

// Connect returns these errors if the host's key is the obstacle.
var (
	ErrNoKey    = refusal.Fail(refusal.Refused, keyAdvice, "this host is registered with a key, but has none")
	ErrWrongKey = refusal.Fail(refusal.Refused, keyAdvice, "the cluster rejects this host's key")
)

// host returns the identity with which the subsystem's paths log in.
func (s *Subsystem) host() Host {
	for _, p := range s.Paths {
		if key, err := nvme.ParseKey(p.read(keyAttribute)); err == nil {
			return Host{s.HostNQN, key}
		}
	}
	return Host{NQN: s.HostNQN}
}

// tryLogin asks the first node that answers, and begins with those that have a live path.
func (s *Subsystem) tryLogin(ctx context.Context, h Host) (err error) {
	live := slices.DeleteFunc(slices.Clone(s.Paths), func(p Path) bool { return !p.Live() })
	for _, p := range append(live, s.Paths...) {
		switch err = h.probe(ctx, s.NQN, p.Address); {
		case err == nil:
			return nil
		case errors.Is(err, nvme.ErrAuthentication):
			return ErrWrongKey
		}
	}
	return err
}

// KeyIsOutdated reports whether the paths would be refused when they next reconnect. It needs root.
func (s *Subsystem) KeyIsOutdated(ctx context.Context) bool {
	return errors.Is(s.tryLogin(ctx, s.host()), ErrWrongKey)
}

// ReloadKey gives the paths the key in a file, if they use a key and are still attached.
func (s *Subsystem) ReloadKey(ctx context.Context, file string) error {
	if s.host().Key.IsZero() {
		return nil
	}
	key, err := ReadKey(file)
	if err == nil && len(s.withOtherKey(key)) > 0 { // the follower calls this for every volume
		err = replaceKey(ctx, Host{s.HostNQN, key}, s.NQN)
	}
	if errors.Is(err, nvme.ConnectInvalidHost) {
		return nil
	}
	return err
}

func (s *Subsystem) withOtherKey(key nvme.Key) []Path {
	return slices.DeleteFunc(slices.Clone(s.Paths), func(p Path) bool {
		return p.deleting() || p.read(keyAttribute) == key.Reveal()
	})
}

// replaceKey gives existing paths a new key, but never a wrong one. Linux then authenticates again
// without interrupting I/O.
func replaceKey(ctx context.Context, h Host, nqn string) error {
	s := Find(nqn)
	if s == nil || h.Key.IsZero() {
		return nil
	}
	outdated := s.withOtherKey(h.Key)
	if len(outdated) == 0 {
		return nil
	}
	if err := s.tryLogin(ctx, h); err != nil {
		return err
	}
	for _, p := range outdated {
		if err := p.write(keyAttribute, h.Key.Reveal()); err != nil {
			return refusal.Fail(refusal.Failed, "Disconnect the volume, and connect it again.",
				"the kernel does not accept a new key for %s: %w", s.Device, err)
		}
	}
	return nil
}
