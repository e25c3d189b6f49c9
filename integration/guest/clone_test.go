package guest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/need"
)

// TestAGuestBootsFromAClone: a diskless machine boots Linux from a clone with iPXE, although the
// parent has been overwritten since. It boots again after a flatten, without the parent.
func TestAGuestBootsFromAClone(t *testing.T) {
	needLong(t)
	if _, err := os.Stat(firmware); err != nil {
		need.Missing(t, "Debian package ipxe")
	}
	needPrograms(t, bootTools)
	const size = 64 << 20
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 1500, SizeBytes: size})
	clade := func(line string) {
		t.Helper()
		_, err := s.lab.Run(within(t, 10*time.Minute), 0, append(strings.Fields(line), "--dir", s.lab.DataDir("n1")))
		must(t, err)
	}
	img, disk, script := imageWith(t, Features{}), filepath.Join(s.dir, "boot"), filepath.Join(s.dir, "script.ipxe")
	must(t, BuildBootDisk(within(t, 10*time.Minute), img, disk, size))
	must(t, os.WriteFile(script, []byte("#!ipxe\nifopen net0\nsanboot aoe:e7.2\n"), 0o600))
	s.write(disk)
	clade("volume clone e7.1 vm --slot 2")
	must(t, os.WriteFile(disk, make([]byte, size), 0o600))
	s.write(disk)
	boot := func(what string) {
		began := time.Now()
		m, err := Boot(within(t, 10*time.Minute), Spec{Image: img, Dir: s.dir, Name: "pxe", Space: s.lab.SANNamespace(),
			Nics: []Nic{{s.lab.SANBridge(0), 1500}}, Firmware: firmware, Script: script})
		must(t, err)
		t.Logf("%s: Linux %s is up after %.0f s", what, s.run(m, "uname -r"), time.Since(began).Seconds())
		must(t, m.Close())
	}
	boot("linked")
	clade("volume flatten vm")
	clade("volume delete e7.1 --yes --force")
	boot("flattened")
}
