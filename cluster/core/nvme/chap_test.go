package nvme

import (
	"bytes"
	"testing"
)

func TestNegotiation(t *testing.T) {
	offer := Negotiate(7)
	for want, message := range map[Verdict][]byte{
		AuthAccepted:         offer,
		AuthChannelMismatch:  with(offer, 6, 1),
		AuthProtocolUnusable: with(offer, 8, 2),
		AuthBadPayload:       with(offer, 11, 31),
		AuthHashUnusable:     with(offer, 12, 2),
		AuthGroupUnusable:    with(offer, 42, 1),
	} {
		transaction, got := ParseNegotiate(message)
		same(t, transaction, 7)
		same(t, got, want)
	}
}

func TestAReplyFitsOnlyItsLogin(t *testing.T) {
	key := NewKey([32]byte{1})
	c := Challenge{1, 2, [32]byte{3}}
	reply := c.Reply(key, "host", "volume")
	same(t, c.Verify(reply, key, "host", "volume"), AuthAccepted)
	same(t, c.Verify(reply, key, "other", "volume"), AuthFailed)
	same(t, c.Verify(reply, key, "host", "other"), AuthFailed)
	same(t, c.Verify(reply, NewKey([32]byte{2}), "host", "volume"), AuthFailed)
	same(t, c.Verify(reply, Key{}, "host", "volume"), AuthFailed)
	same(t, c.Verify(with(reply, 8, 1), key, "host", "volume"), AuthFailed)
	same(t, Challenge{1, 2, [32]byte{4}}.Verify(reply, key, "host", "volume"), AuthFailed)
}

func FuzzAuthentication(f *testing.F) {
	key := NewKey([32]byte{1})
	c := Challenge{1, 2, [32]byte{3}}
	f.Add(Negotiate(1))
	f.Add(c.Data())
	f.Add(c.Reply(key, "host", "volume"))
	f.Fuzz(func(t *testing.T, b []byte) {
		transaction, verdict := ParseNegotiate(b)
		same(t, authenticated(verdict.Data(transaction)), verdict == AuthAccepted)
		roundTrip(t, b, ParseChallenge, Challenge.Data)
		if c.Verify(b, key, "host", "volume") == AuthAccepted && !bytes.Contains(b, c.response(key, "host", "volume")) {
			t.Fatal("a reply without the proof was accepted")
		}
	})
}

func TestMalformedAuthenticationMessages(t *testing.T) {
	key := NewKey([32]byte{1})
	c := Challenge{1, 2, [32]byte{3}}
	offer, reply := Negotiate(1), c.Reply(key, "host", "volume")
	negotiate := func(b []byte) Verdict {
		_, verdict := ParseNegotiate(b)
		return verdict
	}
	verify := func(b []byte) Verdict { return c.Verify(b, key, "host", "volume") }
	for name, got := range map[string]Verdict{
		"an empty offer":                 negotiate(nil),
		"fewer protocols than announced": negotiate(with(offer, 7, 2)),
		"a reply in place of the offer":  negotiate(reply),
		"a truncated reply":              verify(reply[:20]),
		"a reply of another type":        verify(with(reply, 1, 3)),
		"a reply of another transaction": verify(with(reply, 4, 2)),
		"a reply with a longer hash":     verify(with(reply, 6, 48)),
	} {
		if got != AuthBadPayload {
			t.Errorf("%s gets verdict %d", name, got)
		}
	}
}

func TestAnAuthenticationCommandNamesItsProtocolAndLength(t *testing.T) {
	c := NewAuth(FabricsAuthSend, 72)
	same(t, c.ValidAuth(), true)
	for name, offset := range map[string]int{"another security protocol": 43, "two different lengths": 44} {
		if changed := Command(with(c[:], offset, 1)); changed.ValidAuth() {
			t.Errorf("a command with %s is accepted", name)
		}
	}
}
