package core

import (
	"errors"
	"testing"

	"clade/cluster/core/nvme"
	"clade/membership"
)

func (l *lab) replaceWebKey(seed byte) nvme.Key {
	key := nvme.NewKey([32]byte{seed})
	l.must(1, &membership.HostAdd{Name: "web", Replace: true,
		NVMe: membership.NVMeLogin{NQN: webNQN, Key: key.Reveal()}})
	return key
}

func TestAnOldKeyExpiresWhenNoPathUsesIt(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	old := l.box(1).path(vol)
	next := l.replaceWebKey(2)
	brief, err := l.box(2).login(vol, next)
	if err != nil {
		t.Fatal(err)
	}
	brief.admin.hangUp()
	l.pass(25 * second)
	if l.box(1).status().Hosts[1].OldKeys != 1 {
		t.Fatal("a key has expired that a path to another node uses")
	}
	old.admin.hangUp()
	l.pass(20 * second)
	if _, err := l.box(3).login(vol, webKey); !errors.Is(err, nvme.ErrAuthentication) {
		t.Errorf("the old key: %v", err)
	}
	if _, err := l.box(3).login(vol, next); err != nil {
		t.Errorf("the new key: %v", err)
	}
}

func TestAnOldKeyStaysUntilTheHostHasUsedTheNewestOne(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	l.box(1).path(vol).admin.hangUp()
	l.replaceWebKey(2)
	l.pass(25 * second)
	l.box(1).path(vol)
}
