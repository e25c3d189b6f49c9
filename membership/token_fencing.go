package membership

import (
	"fmt"
	"slices"
)

// RoleFence permits detaching the hosts of Token.Volumes, and attaching them again. It is not in
// Roles, because it includes no other role.
const RoleFence Role = "fence"

// MaxTokenVolumes limits the volumes of one fence token.
const MaxTokenVolumes = 256

// checkScope validates the volumes of a new token.
func (s *State) checkScope(t *Token) error {
	if (t.Role == RoleFence) != (len(t.Volumes) > 0) || len(t.Volumes) > MaxTokenVolumes {
		return fmt.Errorf("the role fence needs 1 to %d volumes (--volumes), and other roles take none: %w",
			MaxTokenVolumes, ErrInvalid)
	}
	for _, id := range t.Volumes {
		if s.Volume(id) == nil {
			return fmt.Errorf("volume %d: %w", id, ErrNotFound)
		}
	}
	return nil
}

// MayUnfence reports whether a fence token may attach a host: only if an administrator has attached
// that host before.
func (a *Access) MayUnfence(host string) bool {
	return a.Hosts.Named(host) != nil || a.Detached.Named(host) != nil
}

// unfenceable returns Access.Detached after a detach. Only volumes with a fence token need that
// list, and detaching all hosts empties it.
func (s *State) unfenceable(v *Volume, c *VolumeDetach) Hosts {
	covers := func(t Token) bool { return slices.Contains(t.Volumes, v.ID()) }
	if c.Everybody || !slices.ContainsFunc(s.Credentials.Tokens, covers) {
		return nil
	}
	hosts := v.Access.Detached
	for _, name := range c.Hosts {
		if v.Access.Hosts.Named(name) != nil {
			hosts = hosts.with(Host{Name: name})
		}
	}
	return hosts
}

// forgetDetached keeps fence tokens, and Undelete, from attaching a later host with the name of a
// removed one.
func (s *State) forgetDetached(host string) {
	for _, v := range s.Volumes {
		if v.Access.Detached.Named(host) != nil || (v.Trash != nil && v.Trash.Hosts.Named(host) != nil) {
			w := *v
			w.Access.Detached = v.Access.Detached.without(host)
			w.Trash = v.Trash.withoutHosts(false, host)
			s.putVolume(&w)
		}
	}
}
