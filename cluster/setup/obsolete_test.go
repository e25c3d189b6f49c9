package setup

import (
	"testing"

	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
)

func TestOnlyAnInformedMemberShowsAReplacement(t *testing.T) {
	for name, change := range map[string]func(*mesh.Welcome){
		"replaced":        func(*mesh.Welcome) {},
		"another cluster": func(w *mesh.Welcome) { w.Cluster[0]++ },
		"removed":         func(w *mesh.Welcome) { w.Joined.Predecessor = nil },
		"still a member":  func(w *mesh.Welcome) { w.Joined.Members[0].Node = 3 },
		"lagging":         func(w *mesh.Welcome) { w.Joined.Members[1].Node = 2 },
	} {
		cluster := mesh.Joined{Members: []mesh.Peer{{Node: 1}, {Node: 4}}, Predecessor: &mesh.Predecessor{}}
		w := mesh.Welcome{Joined: &cluster}
		change(&w)
		if showsReplacement(&w, &datadir.Identity{Node: 3}) != (name == "replaced") {
			t.Error(name)
		}
	}
}

func TestAMissingMountIsNoticed(t *testing.T) {
	fstab := []string{"a / ext4 rw", "b /proc proc rw", `c /no\040such/ xfs nofail 0 2`, "d /manual xfs rw,noauto", "e"}
	for dir, want := range map[string]string{"/no such": "/no such", "/no such/clade": "/no such",
		"/no such2": "", "/proc/clade": "", "/manual": ""} {
		if got := missingMount(dir, fstab); got != want {
			t.Errorf("%s: %q, want %q", dir, got, want)
		}
	}
}
