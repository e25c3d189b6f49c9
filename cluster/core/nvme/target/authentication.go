package target

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"

	"clade/cluster/core/nvme"
)

// authenticate runs one step of DH-HMAC-CHAP. A connection gets a single attempt.
func (t *Target) authenticate(q *conn, cmd *nvme.Command, data []byte) {
	l := q.login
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
		l.verdict = l.challenge.Verify(data, s.Key, s.HostNQN, s.nqn)
		l.step = sendVerdict
		t.respond(q, cmd.ID(), nvme.Success, 0)
	case receives && l.step == sendVerdict:
		l.step = awaitNothing
		if l.verdict != nvme.AuthAccepted {
			t.presence.refuse(q, "authentication as host "+s.HostName+" failed")
		} else if !t.establish(q) {
			return
		}
		t.respondPadded(q, cmd, l.verdict.Data(l.challenge.Transaction))
	default:
		t.respond(q, cmd.ID(), nvme.SequenceError, 0)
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
