package membership

import (
	"errors"
	"testing"
)

func TestWhichOldKeysStayValid(t *testing.T) {
	m := withNVMe(t)
	replace := func(key string, revoke bool, want string) {
		t.Helper()
		m.must(1, &HostAdd{Name: "z", NVMe: NVMeLogin{NQN: "nqn.z", Key: key}, Replace: true, Revoke: revoke})
		got := ""
		for _, old := range m.s.Hosts.Named("z").OldKeysFor(m.s.Volume(1).Access.Hosts.Named("z")) {
			got += old.Key
		}
		if got != want {
			t.Fatalf("with the key %s, the old keys are %q, want %q", key, got, want)
		}
	}
	replace("a", false, "") // older releases know only one key
	if err := m.apply(1, &HostAdd{Name: "z", NVMe: loginZ, Revoke: true}).Err; !errors.Is(err, ErrFeature) {
		t.Fatal(err)
	}
	m.s.FeatureLevel = int(capOldKeys)
	replace("b", false, "a")
	replace("b", false, "a")
	replace("a", false, "b")
	replace("c", false, "ba")
	replace("d", false, "bac")
	replace("e", false, "bacd")
	replace("f", false, "acde")
	replace("f", true, "")
	replace("g", false, "f")
	replace("h", true, "")
}

func TestALateExpirySparesAKeyThatWasReplacedSince(t *testing.T) {
	m := withNVMe(t)
	m.s.FeatureLevel = int(capKeyExpiry)
	replace := func(key string) *HostKeysExpire {
		m.must(1, &HostAdd{Name: "z", NVMe: NVMeLogin{NQN: "nqn.z", Key: key}, Replace: true})
		return &HostKeysExpire{Name: "z", LoginIndex: m.s.Hosts.Named("z").LoginIndex}
	}
	late := replace("a")
	timely := replace("b")
	if m.apply(1, late).Err == nil || len(m.s.Hosts.Named("z").OldKeys) == 0 {
		t.Error("the key that the host uses has expired")
	}
	m.must(1, timely)
	if h := m.s.Hosts.Named("z"); len(h.OldKeys) > 0 || h.NVMe.Key != "b" {
		t.Errorf("%+v", h)
	}
}
