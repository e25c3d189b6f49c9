//go:build linux

package csi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAHostKeepsItsOwnNQN(t *testing.T) {
	nqnOf := func(dir, name string) string {
		nqn, err := hostNQN(dir, name)
		if err != nil {
			t.Fatal(err)
		}
		return nqn
	}
	dir := t.TempDir()
	nqn := nqnOf(dir, "w1")
	if nqn != nqnOf(dir, "w1") || nqn == nqnOf(dir, "clone") || nqn == nqnOf(t.TempDir(), "w1") {
		t.Error("the NQN changes, or another machine has it too")
	}
	h := host{name: strings.Repeat("n", 253), nqn: nqn}
	if id := h.id(); len(id) > nodeIDMax || parseNodeID(id).nqn != nqn {
		t.Errorf("the node id is %s", id)
	}
	if h := parseNodeID("w1@nqn.2026-01.example:db1"); h.identified() {
		t.Error("a node id can name the NQN of a host that an operator has registered")
	}
	os.WriteFile(filepath.Join(dir, identityFile), nil, 0o600)
	if _, err := hostNQN(dir, "w1"); err == nil {
		t.Error("a damaged identity is replaced silently")
	}
}

func TestTheEncodingOfTheSecretDoesNotChangeKeys(t *testing.T) {
	l := logins{secretFile: filepath.Join(t.TempDir(), "secret")}
	keyFrom := func(prefix, character string) string {
		os.WriteFile(l.secretFile, []byte(prefix+strings.Repeat(character, secretBytesMin)), 0o600)
		key, err := l.keyOf("nqn")
		if err != nil {
			t.Fatal(err)
		}
		return key.Reveal()
	}
	if plain := keyFrom("", "s"); plain != keyFrom("\ufeff", "s") || plain != keyFrom("\xff\xfe", "s\x00") {
		t.Error("a byte order mark or UTF-16 changes the key")
	}
	if keyFrom("", "\x80") == keyFrom("", "\x81") {
		t.Error("different binary secrets give the same key")
	}
}
