package guest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"clade/aoe/initiator"
	"clade/integration/lab"
	"clade/integration/need"
)

// firmware is Debian's iPXE as a kernel, of the package ipxe.
const firmware = "/usr/lib/ipxe/ipxe.lkrn"

// newPXESite returns a lab for a machine that boots with iPXE, and the image that it boots.
func newPXESite(t *testing.T) (*site, *Image) {
	t.Helper()
	needLong(t)
	if _, err := os.Stat(firmware); err != nil {
		need.Missing(t, "Debian package ipxe")
	}
	needPrograms(t, bootTools)
	return newSite(t, lab.Spec{Nodes: 3, MTU: 1500, SizeBytes: 64 << 20}), imageWith(t, Features{})
}

// writeBootDisk makes e7.1 bootable, and returns the path of a file with the same contents.
func (s *site) writeBootDisk(img *Image) string {
	s.t.Helper()
	disk := filepath.Join(s.dir, "boot")
	must(s.t, BuildBootDisk(within(s.t, 10*time.Minute), img, disk, int64(s.lab.Spec.SizeBytes)))
	s.write(disk)
	return disk
}

// bootPXE boots a diskless machine from a volume.
func (s *site) bootPXE(img *Image, volume string) (*Machine, error) {
	script := filepath.Join(s.dir, "script.ipxe")
	must(s.t, os.WriteFile(script, []byte("#!ipxe\nifopen net0\nsanboot aoe:"+volume+"\n"), 0o600))
	return Boot(within(s.t, 10*time.Minute), Spec{Image: img, Dir: s.dir, Name: "pxe", Space: s.lab.SANNamespace(),
		Nics: []Nic{{s.lab.SANBridge(0), 1500}}, Firmware: firmware, Script: script})
}

// TestIPXEBootsFromAVolume: a machine without a disk boots Linux over AoE with iPXE, again after the volume has moved, and once
// more with the owner dying in the middle.
func TestIPXEBootsFromAVolume(t *testing.T) {
	s, img := newPXESite(t)
	s.writeBootDisk(img)
	boot := func(what string, meanwhile func()) {
		began := time.Now()
		done := make(chan struct{})
		go func() {
			defer close(done)
			meanwhile()
		}()
		m, err := s.bootPXE(img, "e7.1")
		<-done
		must(t, err)
		t.Logf("| iPXE (Debian) | MTU 1500 | %s | up after %.0f s: Linux %s |", what, time.Since(began).Seconds(), s.run(m, "uname -r"))
		must(t, m.Close())
	}
	boot("boots", func() {})
	n := s.owner()
	must(t, s.lab.Drain(within(t, 10*time.Minute), n, false))
	boot("boots after the volume has moved", func() {})
	must(t, s.lab.Drain(within(t, 10*time.Minute), n, true))
	s.healthy()
	boot("boots while the owner dies", func() {
		time.Sleep(4 * time.Second)
		n := s.owner()
		if err := s.lab.Do(lab.FaultKill, n); err != nil {
			t.Error(err)
		}
	})
}

// write writes a file to the volume.
func (s *site) write(path string) {
	s.t.Helper()
	body, err := os.ReadFile(path)
	must(s.t, err)
	h, err := s.lab.OpenHost()
	must(s.t, err)
	defer h.Close()
	c, err := h.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: s.lab.Spec.Shelf, Slot: 1})
	must(s.t, err)
	const chunk = 1 << 20
	for at := 0; at < len(body); at += chunk {
		must(s.t, c.WriteAt(within(s.t, 10*time.Minute), body[at:min(at+chunk, len(body))], int64(at)))
	}
}
