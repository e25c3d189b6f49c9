package setup

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"clade/cluster/local/config"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/membership"
)

func TestOnlyAMemberThatKnowsTheJoinSecretReceivesIt(t *testing.T) {
	secret := secure.Secret{1}
	key, err := secure.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	for name, proof := range map[string]func(*mesh.Hello) []byte{
		"valid":   func(h *mesh.Hello) []byte { return secure.MemberProof(secret.Hash(), key.Public, h.From) },
		"missing": func(*mesh.Hello) []byte { return nil },
		"echoed":  func(h *mesh.Hello) []byte { return h.Proof },
		"relayed": func(h *mesh.Hello) []byte {
			return secure.MemberProof(secret.Hash(), membership.PublicKey{2}, h.From)
		},
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		var received atomic.Bool
		member := mesh.New(mesh.Options{Listener: listener, Keys: mesh.NewKeys(key, nil, nil),
			Log: slog.New(slog.DiscardHandler),
			Join: func(_ context.Context, h *mesh.Hello, w *mesh.Welcome) error {
				received.CompareAndSwap(false, h.Secret == secret)
				w.Proof, w.Joined = proof(h), &mesh.Joined{}
				return nil
			}})
		member.Start(nil, nil)
		_, err = Describe(t.Context(), member.Addr(), secret)
		member.Close()
		if valid := name == "valid"; (err == nil) != valid || received.Load() != valid {
			t.Errorf("%s proof: error %v, secret received: %t", name, err, received.Load())
		}
	}
}

func TestARackIsNotEntrustedToAnOutdatedNode(t *testing.T) {
	for _, c := range []struct {
		rack    string
		level   int
		refused bool
	}{
		{"r1", membership.MinServingLevel - 1, true},
		{"r1", membership.MinServingLevel, false},
		{"", membership.MinServingLevel - 1, false},
	} {
		opt := JoinOptions{Addr: "n1:7770"}
		opt.Rack = c.rack
		welcome := mesh.Welcome{Joined: &mesh.Joined{}}
		welcome.Feature = c.level
		err := checkFit(&opt, &config.Config{}, nil, &welcome)
		if (err != nil) != c.refused || (c.refused && !strings.Contains(err.Error(), opt.Addr)) {
			t.Errorf("rack %q through a node of level %d: %v", c.rack, c.level, err)
		}
	}
}
