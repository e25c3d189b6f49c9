package membership

import "slices"

// MaxOldKeys is how many replaced keys of a host stay valid. There are several, because an operator
// may repeat a replacement before the host has got its new key.
const MaxOldKeys = 4

// OldKey is a key that has been replaced, but not revoked. Linux deletes a controller whose key is
// rejected, so the key stays valid for the attachments that existed at the time.
type OldKey struct {
	Key   string `json:"key"`   // secret
	Index uint64 `json:"index"` // of the command that replaced it
}

// OldKeysFor returns the old keys that are valid for one of the host's entries in Access.Hosts.
func (h *Host) OldKeysFor(attached *Host) []OldKey {
	i := slices.IndexFunc(h.OldKeys, func(k OldKey) bool { return k.Index > attached.NVMeIndex })
	if i < 0 || !attached.OverNVMe() {
		return nil
	}
	return h.OldKeys[i:]
}

// retireKey sets the old keys of h, which replaces was. was may be nil.
func (c *HostAdd) retireKey(s *State, was, h *Host) {
	if was == nil || !s.Has(capOldKeys) {
		return
	}
	if c.Revoke {
		h.RevokeIndex = s.Applied
		return
	}
	h.RevokeIndex = was.RevokeIndex
	if was.NVMe.Key == "" || h.NVMe.Key == "" {
		return
	}
	keys := append(slices.Clone(was.OldKeys), OldKey{Key: was.NVMe.Key, Index: s.Applied})
	keys = slices.DeleteFunc(keys, func(k OldKey) bool { return k.Key == h.NVMe.Key })
	h.OldKeys = normalise(keys[max(len(keys)-MaxOldKeys, 0):])
}

// HostKeysExpire ends the old keys of a host that has changed over to its current key. Unlike a
// revocation, it ends no connection.
type HostKeysExpire struct {
	Name       string `json:"name"`
	LoginIndex uint64 `json:"login_index"` // of the login that the host has used
}

// CommandType returns the tag on the wire.
func (*HostKeysExpire) CommandType() string { return "host_keys_expire" }

func (*HostKeysExpire) needs() Capability { return capKeyExpiry }

func (c *HostKeysExpire) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	was := s.Hosts.Named(c.Name)
	if was == nil || was.LoginIndex != c.LoginIndex {
		return void("the login of host %q has changed: %w", c.Name, ErrNotFound)
	}
	h := *was
	h.OldKeys = nil
	s.Hosts = s.Hosts.with(h)
	return Result{}
}
