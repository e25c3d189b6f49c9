package setup

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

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
