package core

import (
	"errors"
	"net/netip"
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

func TestARevocationEndsAConnectionWhoseKeyHasExpired(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	p := l.server(1).path(vol)
	login := membership.NVMeLogin{NQN: webNQN, Key: l.replaceWebKey(2).Reveal()}
	n := l.box(1).node
	n.ready.proposeRepeated(&membership.HostKeysExpire{Name: "web",
		LoginIndex: n.State().Hosts.Named("web").LoginIndex})
	l.until("the old key expires", func() bool { return len(n.State().Hosts.Named("web").OldKeys) == 0 })
	p.write(0, 1, nvme.Success)
	l.must(1, &membership.HostAdd{Name: "web", Replace: true, Revoke: true, NVMe: login})
	l.pass(ms)
	write := p.io.send(writeCommand(0, 2))
	if l.run(100*ms, func() bool { return p.completed(write) }) && p.io.answers[write].Status == nvme.Success {
		t.Error("the connection has outlived the revocation")
	}
}

func TestNewAddressesOfAHostTakeEffectWithoutANewKey(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	login := membership.NVMeLogin{NQN: webNQN, Key: webKey.Reveal(), From: netip.MustParsePrefix("192.0.2.0/24")}
	l.must(1, &membership.HostAdd{Name: "web", Replace: true, NVMe: login})
	if _, err := l.box(1).login(vol, webKey); err == nil {
		t.Error("the host has logged in from an address that is no longer allowed")
	}
}
