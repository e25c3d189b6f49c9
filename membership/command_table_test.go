package membership

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/raid"
)

// A command that is missing from the table would stop every node that finds it in the log.
func TestCommandsAreInTheTable(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	declared := regexp.MustCompile(`func \(\*(\w+)\) CommandType\(\) string \{ return "(\w+)" \}`)
	n := 0
	for _, f := range files {
		src, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range declared.FindAllStringSubmatch(string(src), -1) {
			if n++; commands[m[2]].empty == nil {
				t.Errorf("%s (%s) is not in the table of commands", m[2], m[1])
			}
		}
	}
	for name, row := range commands {
		if row.empty == nil {
			continue
		}
		if n--; row.empty().CommandType() != name {
			t.Errorf("the table calls %s %q", row.empty().CommandType(), name)
		}
	}
	if n != 0 {
		t.Errorf("the table and the package differ by %d commands", n)
	}
}

// Scripts rely on these commands. They must not be able to propose the nodes' internal commands.
func TestOperatorsCommands(t *testing.T) {
	want := strings.Fields("cluster_init create disk_add disk_attach disk_dismiss disk_forget disk_remove disk_replace disk_state " +
		"feature_level force grow handoff node_invite node_join node_key node_leave set_domain set_draining token_create token_revoke widen")
	want = append(want, "set_jumbo_frames", "set_auto_defragment")
	want = append(want, "set_strict", "set_default_strict", "clear_reservation", "keep_side")
	want = append(want, "shelf_seek", "shelf_retire", "set_auto_shelves", "prefer_rack")
	want = append(want, "set_protected", "set_trash_period", "undelete")
	want = slices.Sorted(slices.Values(append(want, "disk_empty", "node_retire", "set_moving", "volume_move")))
	want = slices.Sorted(slices.Values(append(want, "attach", "detach", "host_add", "host_remove", "limit",
		"volume_rename", "set_rebuild_priority", "labels", "barrier", "set_default_access")))
	want = slices.Sorted(slices.Values(append(want, "group_create", "group_add", "group_remove", "group_delete",
		"group_schedule", "group_clone", "set_delete")))
	want = slices.Sorted(slices.Values(append(want, "disk_class", "set_default_class", "set_rack")))
	page, err := os.ReadFile("../docs/dev/low-level-api.md")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for name, row := range commands {
		if row.by == proposerOperator {
			got = append(got, name)
			if !strings.Contains(string(page), "propose "+name+" '") {
				t.Errorf("docs/dev/low-level-api.md has no example of %s", name)
			}
		}
		if _, err := ParseCommand(name, []byte("{}")); (err == nil) != (row.by != proposerCore) {
			t.Errorf("%s from outside: %v", name, err)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("operators may propose %v, not %v", got, want)
	}
	for body, why := range map[string]string{
		`{"volume":1}`: `unknown field "volume"`,
		`{"vol":"x"}`:  "cannot unmarshal",
		`{`:            "unexpected EOF",
		``:             "no body",
	} {
		if _, err := ParseCommand("grow", []byte(body)); err == nil || !strings.Contains(err.Error(), why) || !strings.HasPrefix(err.Error(), "grow: ") {
			t.Errorf("%q: %v", body, err)
		}
	}
}

func TestCommandTexts(t *testing.T) {
	s := &State{Shelf: 7, Nodes: []Node{{ID: 1, Name: "n1"}}}
	s.Volumes = append(s.Volumes, &Volume{Name: "db", Slot: 3, Data: &raid.Volume{ID: 5}})
	for want, c := range map[string]Command{
		"node remove n1":                           &NodeLeave{Node: 1},
		"node remove number 9":                     &NodeLeave{Node: 9},
		"node block n1":                            &NodeKey{Node: 1, Public: PublicKey{1}},
		"node rekey n1":                            &NodeKey{Node: 1},
		"drain --undo n1":                          &SetDraining{Node: 1},
		"disk forget 4":                            &DiskForget{Disk: 4, Gen: 2},
		"disk 4 becomes detached":                  &DiskSetState{Disk: 4, State: DiskDetached},
		"volume grow e7.3 (db) --size 2.0 GiB":     &Grow{Vol: 5, SizeBytes: 2 << 30},
		"handoff e7.3 (db) n1":                     &Handoff{Vol: 5, Target: 1},
		"site off: volume e7.3 (db)":               &Handoff{Vol: 5, Rest: true},
		"volume force number 6, without disks [2]": &Force{Vol: 6, Gone: raid.NewDiskSet(2)},
		"token create ops --role admin":            &TokenCreate{Token: Token{Name: "ops", Role: RoleAdmin, Hash: []byte("secret")}},
	} {
		if got := c.Text(s); got != want {
			t.Errorf("%s: %q, not %q", c.CommandType(), got, want)
		}
	}
}
