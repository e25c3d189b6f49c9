package membership

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"clade/aoe"
)

var loginY, loginZ = NVMeLogin{NQN: "nqn.y", Key: "SECRET-y"}, NVMeLogin{NQN: "nqn.z", Key: "SECRET-z"}

// withNVMe returns a cluster whose volume 1 is attached to y over AoE, and to z over NVMe/TCP. The
// host x has only a MAC, z has only an NQN, and y has both.
func withNVMe(t *testing.T) *machine {
	m := servedAt(t, int(capNVMe))
	m.must(1, &HostAdd{Name: "x", MACs: []aoe.MAC{macX}})
	m.must(1, &HostAdd{Name: "y", MACs: []aoe.MAC{macY}, NVMe: loginY})
	m.must(1, &HostAdd{Name: "z", NVMe: loginZ})
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"y", "z"}})
	return m
}

func TestRefusalsAboutNVMeChangeNothing(t *testing.T) {
	m := withNVMe(t)
	add := func(name, nqn string, replace bool) Command {
		return &HostAdd{Name: name, NVMe: NVMeLogin{NQN: nqn, Key: "SECRET"}, Replace: replace}
	}
	create := func(hosts ...string) Command {
		return &Create{Slot: 9, Name: "v", SizeBytes: 1 << 20, Layout: m.s.Volume(1).Data.Layout,
			Hosts: hosts, NVMe: true}
	}
	v, hosts := m.s.Volume(1), fmt.Sprint(m.s.Hosts)
	for c, want := range map[Command]error{
		add("w", "", false):                                      ErrInvalid,
		add("w", "SECRET", false):                                ErrInvalid,
		add("w", "nqn.a,b", false):                               ErrInvalid,
		add("w", "nqn."+strings.Repeat("a", MaxNQNBytes), false): ErrInvalid,
		&HostAdd{Name: "w", NVMe: NVMeLogin{NQN: "nqn.w"}}:       ErrInvalid,

		add("w", "nqn.z", true):  ErrExists,
		add("z", "nqn.z", false): ErrExists,
		add("z", "nqn.w", true):  ErrInUse,
		&HostRemove{Name: "z"}:   ErrInUse,
		create():                 ErrInvalid,
		create("x"):              ErrInvalid,

		&VolumeAttach{Vol: 1, Seen: 99, Hosts: []string{"x"}, NVMe: true}: ErrInvalid,
		&VolumeAttach{Vol: 1, Seen: 99, Hosts: []string{"y"}, NVMe: true}: ErrInUse,
		&VolumeAttach{Vol: 1, Seen: 99, Everybody: true, NVMe: true}:      ErrInvalid,
		&VolumeAttach{Vol: 1, Seen: 99, Everybody: true}:                  ErrInUse,
	} {
		err := m.apply(1, c).Err
		if !errors.Is(err, want) || m.s.Volume(1) != v || fmt.Sprint(m.s.Hosts) != hosts {
			t.Fatalf("%s: %v, want %v and no change", c.Text(m.s), err, want)
		}
		if text := fmt.Sprint(c.Text(m.s), err); strings.Contains(text, "SECRET") {
			t.Errorf("a key is shown: %s", text)
		}
	}
}

func TestAnNVMeAttachmentLastsUntilItsDetach(t *testing.T) {
	m := withNVMe(t)
	index := func() uint64 { return m.s.Volume(1).Access.Hosts.Named("z").NVMeIndex }
	first := index()
	rotated := NVMeLogin{NQN: "nqn.z", Key: "new", From: netip.MustParsePrefix("10.0.2.0/24")}
	m.must(1, &HostRemove{Name: "x"})
	m.must(1, &HostAdd{Name: "z", NVMe: rotated, Replace: true})
	m.must(1, &HostAdd{Name: "z", MACs: []aoe.MAC{macX}, Replace: true})
	m.must(1, &HostAdd{Name: "z", NVMe: rotated})
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"z"}})
	if z := m.s.Hosts.Named("z"); z.NVMe != rotated || len(z.MACs) != 1 {
		t.Errorf("one transport has erased the other: %+v", z)
	}
	if first == 0 || index() != first || m.admitted() != "y" {
		t.Errorf("the index went from %d to %d, and the MACs %q are admitted", first, index(), m.admitted())
	}
	m.change(&VolumeDetach{Vol: 1, Hosts: []string{"z"}})
	m.change(&VolumeAttach{Vol: 1, Hosts: []string{"z"}, NVMe: true})
	if index() <= first {
		t.Error("a fenced host could reconnect to its old subsystem")
	}
	if text := fmt.Sprint(m.s.Volume(1).Access); strings.Contains(text, "nqn") {
		t.Errorf("the volume has a copy of a login: %s", text)
	}
}

func TestALateDuplicateRestoresNoKey(t *testing.T) {
	m := withNVMe(t)
	leaked := &HostAdd{Name: "z", NVMe: NVMeLogin{NQN: "nqn.z", Key: "leaked"}, Replace: true, Seen: m.s.Applied}
	m.must(1, leaked)
	m.must(1, leaked)
	m.must(1, &HostAdd{Name: "z", NVMe: loginZ, Replace: true, Seen: m.s.Applied})
	if m.apply(1, leaked).OK() || m.s.Hosts.Named("z").NVMe != loginZ {
		t.Error("the replaced key is valid again")
	}
}

func TestNVMeNeedsItsLevel(t *testing.T) {
	for _, c := range []Body{&HostAdd{NVMe: loginZ}, &HostAdd{Seen: 1}, &VolumeAttach{NVMe: true}, &NodeListeners{},
		&Create{NVMe: true}, &Clone{Volume: Create{NVMe: true}},
		&GroupClone{Clones: []MemberClone{{Volume: Create{NVMe: true}}}}} {
		if LevelOf(c) != int(capNVMe) {
			t.Errorf("%s is allowed at level %d", c.CommandType(), LevelOf(c))
		}
	}
}

func TestListenersOfAnotherTermAreRejected(t *testing.T) {
	m := withNVMe(t)
	term := m.s.Node(1).Term
	m.must(1, &NodeListeners{Node: 1, Term: term, NVMe: "10.0.1.1:4420,[fd00::1]:4420"})
	for _, c := range []*NodeListeners{{Node: 1, Term: term - 1}, {Node: 1, Term: term, NVMe: "n1"}, {Node: 99}} {
		if m.apply(1, c).OK() || len(m.s.Node(1).NVMe.List()) != 2 {
			t.Errorf("%+v was accepted", c)
		}
	}
}

func TestImpossibleNVMeStatesAreRejected(t *testing.T) {
	for name, damage := range map[string]func(*State){
		"unknown host":   func(s *State) { s.Hosts = s.Hosts.without("z") },
		"no NQN":         func(s *State) { s.Hosts.Named("z").NVMe = NVMeLogin{} },
		"no key":         func(s *State) { s.Hosts.Named("z").NVMe.Key = "" },
		"two transports": func(s *State) { s.Volume(1).Access.Hosts.Named("y").NVMeIndex = 1 },
		"listener":       func(s *State) { s.Node(1).NVMe = "n1" },
	} {
		s := withNVMe(t).s
		before := s.check()
		damage(s)
		if after := s.check(); before != nil || !errors.Is(after, ErrSnapshot) {
			t.Errorf("%s: %v before the damage, %v after it", name, before, after)
		}
	}
}
