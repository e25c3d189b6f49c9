package nvme

import (
	"errors"
	"io"
	"testing"
)

// scriptedTarget answers the five commands of a login: Connect, and two Sends with their Receives.
type scriptedTarget struct {
	key       Key    // zero: it needs no authentication
	challenge []byte // replaces the valid challenge
	failAt    int    // the number of the command at which the connection breaks

	commands int
	verdict  Verdict
}

func (s *scriptedTarget) exchange(c Command, data []byte) (uint64, []byte, error) {
	challenge := Challenge{Sequence: 1, Nonce: [32]byte{3}}
	s.commands++
	switch {
	case s.commands == s.failAt:
		return 0, nil, io.EOF
	case c.IsFabrics(FabricsConnect) && s.key.IsZero():
		return 7, nil, nil
	case c.IsFabrics(FabricsConnect):
		return 7 | ConnectAuthenticate, nil, nil
	case c.IsFabrics(FabricsAuthSend):
		s.verdict = challenge.Verify(data, s.key, "host", "volume")
		return 0, nil, nil
	case s.commands == 5:
		return 0, s.verdict.Data(0), nil
	case s.challenge != nil:
		return 0, s.challenge, nil
	}
	return 0, challenge.Data(), nil
}

func TestLogin(t *testing.T) {
	key := NewKey([32]byte{1})
	challenging := func(message []byte) scriptedTarget { return scriptedTarget{key: key, challenge: message} }
	valid := Challenge{}.Data()
	for name, c := range map[string]struct {
		target   scriptedTarget
		key      Key
		want     error
		commands int
	}{
		"the target needs no key":       {scriptedTarget{}, key, nil, 1},
		"the right key":                 {scriptedTarget{key: key}, key, nil, 5},
		"a wrong key":                   {scriptedTarget{key: key}, NewKey([32]byte{2}), ErrAuthentication, 5},
		"no key":                        {scriptedTarget{key: key}, Key{}, ErrAuthentication, 3},
		"the offer is refused":          {challenging(AuthHashUnusable.Data(0)), key, ErrAuthentication, 3},
		"a truncated challenge":         {challenging(valid[:20]), key, ErrAuthentication, 3},
		"a hash that was not offered":   {challenging(with(valid, 8, 2)), key, ErrAuthentication, 3},
		"a group that was not offered":  {challenging(with(valid, 9, 1)), key, ErrAuthentication, 3},
		"disconnected at Connect":       {scriptedTarget{key: key, failAt: 1}, key, io.EOF, 1},
		"disconnected during the offer": {scriptedTarget{key: key, failAt: 2}, key, io.EOF, 2},
		"disconnected at the verdict":   {scriptedTarget{key: key, failAt: 5}, key, io.EOF, 5},
	} {
		t.Run(name, func(t *testing.T) {
			id, err := Login(c.target.exchange, Connect{Host: "host", Subsystem: "volume"}, c.key)
			if !errors.Is(err, c.want) || (err == nil && id != 7) {
				t.Errorf("controller %d: %v, want %v", id, err, c.want)
			}
			same(t, c.target.commands, c.commands)
		})
	}
}
