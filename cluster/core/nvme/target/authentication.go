package target

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"clade/cluster/core/nvme"
)

// authenticate runs one step of DH-HMAC-CHAP. A new connection gets a single attempt.
func (t *Target) authenticate(q *conn, l *login, cmd *nvme.Command, data []byte) {
	s := l.controller.subsystem
	sends := cmd.IsFabrics(nvme.FabricsAuthSend)
	receives := cmd.IsFabrics(nvme.FabricsAuthReceive)
	switch {
	case !sends && !receives:
		t.respond(q, cmd.ID(), nvme.NeedsAuthentication, 0)
	case !cmd.ValidAuth() || (receives && cmd.DataBytes() < nvme.AuthBytesMax):
		t.respond(q, cmd.ID(), nvme.InvalidField, 0)
	case sends && l.step == awaitNegotiate:
		l.challenge.Transaction, l.verdict = nvme.ParseNegotiate(data)
		l.step = sendChallenge
		if l.verdict != nvme.AuthAccepted {
			l.step = sendVerdict
		}
		t.respond(q, cmd.ID(), nvme.Success, 0)
	case receives && l.step == sendChallenge:
		t.setNonce(&l.challenge)
		l.step = awaitReply
		t.respondPadded(q, cmd, l.challenge.Data())
	case sends && l.step == awaitReply:
		l.verify(data)
		l.step = sendVerdict
		t.respond(q, cmd.ID(), nvme.Success, 0)
	case receives && l.step == sendVerdict:
		l.step = awaitNothing
		if l.verdict != nvme.AuthAccepted {
			t.presence.refuse(q, "authentication as host "+s.HostName+" failed")
		} else if !t.authenticated(q, l) {
			return
		}
		t.respondPadded(q, cmd, l.verdict.Data(l.challenge.Transaction))
	default:
		t.respond(q, cmd.ID(), nvme.SequenceError, 0)
	}
}

func (a *Attachment) keys() []nvme.Key { return append([]nvme.Key{a.Key}, a.OldKeys...) }

// accepts reports whether a key is valid now, or none is needed.
func (a *Attachment) accepts(key nvme.Key) bool {
	return a.Key.IsZero() || slices.ContainsFunc(a.keys(), key.Equal)
}

// verify tries each valid key, because a reply does not say which one the host has used.
func (l *login) verify(reply []byte) {
	s := l.controller.subsystem
	for _, key := range s.keys() {
		if l.verdict = l.challenge.Verify(reply, key, s.HostNQN, s.nqn); l.verdict == nvme.AuthAccepted {
			l.key = key
			return
		}
	}
}

// authenticated records a connection's key, and reports whether the connection is still open.
func (t *Target) authenticated(q *conn, l *login) bool {
	s := l.controller.subsystem
	if !s.accepts(l.key) { // revoked since the reply
		t.close(q)
		return false
	}
	q.key = l.key
	if l.key.Equal(s.Key) {
		t.presence.noteKey(s)
	}
	if l == q.login {
		return t.establish(q)
	}
	t.presence.touch(s)
	return true
}

func (c *controller) reauthenticates(cmd *nvme.Command) bool {
	isAuth := cmd.IsFabrics(nvme.FabricsAuthSend) || cmd.IsFabrics(nvme.FabricsAuthReceive)
	return isAuth && c.subsystem != nil && !c.subsystem.Key.IsZero()
}

// reauthenticate moves a queue to another key while its I/O continues. Linux does that when a
// controller's dhchap_secret is written. After a failure, the queue keeps its previous key.
func (t *Target) reauthenticate(q *conn, cmd *nvme.Command, data []byte) {
	if q.relogin == nil || (cmd.IsFabrics(nvme.FabricsAuthSend) && q.relogin.step != awaitReply) {
		q.relogin = &login{step: awaitNegotiate, controller: q.controller}
	}
	l, entry := q.relogin, *cmd
	if l.step == sendChallenge && q.queue == 0 { // this node may not know the new key yet (N9)
		t.barriers.await(q, func() { t.authenticate(q, l, &entry, nil) })
		return
	}
	t.authenticate(q, l, cmd, data)
}

// usesOldKey must only be called for a live controller.
func (c *controller) usesOldKey() bool {
	key := c.subsystem.Key
	return !key.IsZero() && (!key.Equal(c.admin.key) || !key.Equal(c.io.key))
}

// updateAttachment ends the controllers of revoked keys (N14).
func (t *Target) updateAttachment(s *subsystem, a Attachment) {
	revoked := a.RevokeIndex != s.RevokeIndex
	if !a.Key.Equal(s.Key) {
		t.presence.touch(s)
	}
	s.Attachment = a
	if !revoked {
		return
	}
	for _, c := range slices.Clone(s.controllers) {
		if !s.accepts(c.admin.key) || (c.live() && !s.accepts(c.io.key)) {
			t.close(c.admin)
		}
	}
}

// setNonce makes a challenge unique and unpredictable, so that a recorded reply is useless.
func (t *Target) setNonce(c *nvme.Challenge) {
	t.nonces++
	mac := hmac.New(sha256.New, t.cfg.Seed[:])
	mac.Write(binary.BigEndian.AppendUint64(nil, t.nonces))
	c.Nonce = [sha256.Size]byte(mac.Sum(nil))
	c.Sequence = max(uint32(t.nonces), 1) // 0 is reserved
}
