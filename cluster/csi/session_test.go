//go:build linux

package csi

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"clade/aoe"
	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
)

// Mounted volumes outlive an upgrade of the plugin, and so do their sessions and servers.
func TestASessionOfAnEarlierReleaseLoads(t *testing.T) {
	const stored = `{"volume":"S1","address":{"Shelf":7,"Slot":1},"transport":"nbd","interfaces":["san0"],
"macs":["02:00:00:00:00:01"],"boot":"b","staging":"/stage","kind":"ext4","block":false,"staged":true,
"targets":{"/pod":true},"retired":false,"closed":false}`
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, blockdev.StateFile), []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	want := &session{
		Device: blockdev.Device{Dir: dir, Volume: "S1", Address: volref.Address{Shelf: 7, Slot: 1},
			Transport: "nbd", Interfaces: []string{"san0"}},
		MACs: []aoe.MAC{{2, 0, 0, 0, 0, 1}}, Boot: "b", Staging: "/stage", Kind: "ext4", Staged: true,
		Targets: map[string]bool{"/pod": true},
	}
	if got, err := loadSession(dir); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}
