//go:build linux

package main

import (
	"errors"
	"strings"
	"testing"

	"clade/cluster/core/nvme"
)

func TestNVMeKeysAreReplacedAndRevoked(t *testing.T) {
	t.Parallel()
	s := oneNVMeNode(t)
	n := &oneNode{script: s.script}
	old := n.ok(nil, addWeb)
	n.ok(nil, "volume create db --size 4MiB --attach web")
	key := n.ok(nil, addWeb+" --replace")
	n.prints("status", "clade host revoke-key web")
	outdated, err := s.connectWeb(old)
	s.check(err)
	s.await("n1", "host show web", "with an old key")
	n.prints("host show web --json", `"old_keys": 1`, `"sources"`)
	s.both("n1", "host revoke-key web", "--force", "[exit 8]")
	outdated.Close()
	s.await("n1", "host show web", "not connected")

	host, err := s.connectWeb(key)
	s.check(err)
	defer host.Close()
	n.ok(nil, "host revoke-key web")
	if _, err := s.connectWeb(old); !errors.Is(err, nvme.ErrAuthentication) {
		t.Errorf("a login with the revoked key: %v", err)
	}
	s.check(host.Write(t.Context(), 0, make([]byte, 4096)))

	n.fails(nil, addWeb+" --revoke", 2, "--replace")
	s.tryRequest("n1", `PUT /v1/hosts/web {"nvme":{"nqn":"`+webNQN+`","revoke":true}}`, false)
	if err := host.Write(t.Context(), 0, make([]byte, 4096)); !errors.Is(err, nvme.ErrAuthentication) {
		t.Errorf("a write with the exposed key: %v", err)
	}
	n.ok(nil, addWeb+" --replace --revoke")
	if shown := string(n.ok(nil, "host show web")); strings.Contains(shown, "still valid") {
		t.Error(shown)
	}
}
