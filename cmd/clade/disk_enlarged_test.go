//go:build linux

package main

import (
	"os"
	"strings"
	"testing"

	"clade/aoe"
	"clade/integration/manual"
)

// Both procedures of the manual must work on three disks, all of which a 2+1 volume needs.
func TestTheManualUsesAnEnlargedDisk(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"through a temporary device", "from parity"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := threeNodes(t)
			n, image := &oneNode{script: s.script}, make([]byte, 4<<20)
			var err error
			n.san, err = n.cluster.NewHost(aoe.MAC{2, 1, 0, 0, 0, 1})
			s.check(err)
			t.Cleanup(n.san.Close)
			s.expect("n1", "volume create db --slot 1 --size 4MiB --layout 2+1 --access open")
			n.change(1, image, 0, len(image), false)
			s.check(os.WriteFile(s.work+"/temporary", nil, 0o600))
			s.check(os.Truncate(s.work+"/temporary", 64<<20))
			s.check(os.Truncate(s.work+"/c", 160<<20))
			s.await("n1", "status", "was enlarged by 96 MiB")
			s.expect("n1", "disk replace 3 $WORK/c --node n3 --force", "was enlarged", "[exit 4]")

			page := manual.Page(t, "docs/operate/disks.md").Section("Use an enlarged disk")
			page = page.With("/dev/sdb", "$WORK/c", "/dev/sdc", "$WORK/temporary")
			for _, command := range page.Steps()[i].Commands {
				s.expect("n1", strings.Replace(strings.TrimPrefix(command, "clade "), "detach", "detach --yes", 1))
				if i == 0 && n.volume("volume show db").Tolerates != 1 {
					t.Errorf("after %q, the volume lacks redundancy", command)
				}
			}
			s.wait("n1", "HEALTHY")
			n.has(1, image)
			n.until("three disks", func() string {
				status, err := n.nodes["n1"].Status(t.Context())
				s.check(err)
				if len(status.Disks) == 3 && status.Disks[2].CapacityMiB > 2*status.Disks[0].CapacityMiB {
					return "three disks"
				}
				return s.do("n1", "disk list")
			})
		})
	}
}
