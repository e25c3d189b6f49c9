package membership

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func secretByHand(secret byte) Body {
	return &NodeInvite{Invite: Invite{Secret: Hash{secret}, UntilMs: NeverExpiresMs, Reusable: true}}
}

// validCredentials names each credential, with the first byte of its hash.
func validCredentials(s *State) string {
	var names []string
	if invite := s.Credentials.JoinSecret(); invite.UntilMs != 0 {
		names = append(names, fmt.Sprint("secret=", invite.Secret[0]))
	}
	for _, t := range s.Credentials.Tokens {
		names = append(names, fmt.Sprint(t.Name, "=", t.Hash[0]))
	}
	return strings.Join(names, " ")
}

func TestAMountedValueIsInstalledOnlyOnce(t *testing.T) {
	s, ops := tokenState(int(capMounted)), newTestToken("ops", 9)
	for i, step := range []struct {
		command Body
		err     error
		valid   string
	}{
		{secretByHand(1), nil, "secret=1"},
		{&MountJoinSecret{Secret: Hash{1}}, nil, "secret=1"},
		{&MountJoinSecret{Secret: Hash{2}}, nil, "secret=2"},
		{&MountJoinSecret{Secret: Hash{1}}, ErrRetired, "secret=2"},
		{secretByHand(3), nil, "secret=3"},
		{&MountJoinSecret{Secret: Hash{2}}, ErrRetired, "secret=3"},
		{&NodeUninvite{Secret: Hash{3}}, nil, ""},
		{&MountJoinSecret{Secret: Hash{3}}, ErrRetired, ""},

		{&MountToken{Hash: Hash{1}}, nil, "mounted=1"},
		{&MountToken{Hash: Hash{2}}, nil, "mounted-previous=1 mounted=2"},
		{&MountToken{Hash: Hash{1}}, nil, "mounted-previous=1 mounted=2"},
		{&MountToken{Hash: Hash{3}}, nil, "mounted-previous=1 mounted=3"},
		{&MountedTokenUsed{Hash: Hash{1}}, nil, "mounted-previous=1 mounted=3"},
		{&MountedTokenUsed{Hash: Hash{3}}, nil, "mounted=3"},
		{&MountToken{Hash: Hash{1}}, ErrRetired, "mounted=3"},
		{&TokenRevoke{Name: MountedToken}, nil, ""},
		{&MountToken{Hash: Hash{3}}, ErrRetired, ""},

		{ops, nil, "ops=9"},
		{&MountToken{Hash: Hash(ops.Token.Hash)}, nil, "ops=9"},
		{&TokenRevoke{Name: "ops"}, nil, ""},
		{&MountToken{Hash: Hash(ops.Token.Hash)}, ErrRetired, ""},
	} {
		err := step.command.apply(s, Header{}).Err
		s = roundTrip(t, s)
		if valid := validCredentials(s); !errors.Is(err, step.err) || valid != step.valid {
			t.Fatalf("step %d: %q, %v; want %q, %v", i, valid, err, step.valid, step.err)
		}
	}
}

func TestASecretThatAnEarlierReleaseReplacedIsNotMounted(t *testing.T) {
	s := tokenState(int(capMounted) - 1)
	secretByHand(1).apply(s, Header{})
	s.FeatureLevel++
	secretByHand(2).apply(s, Header{})
	if r := (&MountJoinSecret{Secret: Hash{1}}).apply(s, Header{}); r.OK() || validCredentials(s) != "secret=2" {
		t.Errorf("%s: %v", validCredentials(s), r.Err)
	}
}

// A recovery discards the join secret, so the next one only seems to be the first.
func TestAnUnrecordedSecretIsNotMountedAfterARecovery(t *testing.T) {
	s := tokenState(int(capMounted))
	s.Recoveries.Ancestors = []UUID{{1}}
	secretByHand(2).apply(s, Header{})
	if r := (&MountJoinSecret{Secret: Hash{1}}).apply(s, Header{}); r.OK() || validCredentials(s) != "secret=2" {
		t.Errorf("%s: %v", validCredentials(s), r.Err)
	}
}

func TestMountedValuesAreLimited(t *testing.T) {
	s := tokenState(int(capMounted))
	for i := range MaxFingerprints + 1 {
		r := (&MountToken{Hash: Hash{byte(i), byte(i >> 8)}}).apply(s, Header{})
		if r.OK() != (i < MaxFingerprints) {
			t.Fatalf("token %d: %v", i, r.Err)
		}
	}
}
