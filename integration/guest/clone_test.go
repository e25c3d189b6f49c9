package guest

import (
	"os"
	"testing"
	"time"
)

// TestAGuestBootsFromAClone: a diskless machine boots Linux from a clone with iPXE, although the
// parent has been overwritten since. It boots again after a flatten, without the parent.
func TestAGuestBootsFromAClone(t *testing.T) {
	s, img := newPXESite(t)
	disk := s.writeBootDisk(img)
	s.clade("volume clone e7.1 vm --slot 2")
	must(t, os.WriteFile(disk, make([]byte, s.lab.Spec.SizeBytes), 0o600))
	s.write(disk)
	boot := func(what string) {
		began := time.Now()
		m, err := s.bootPXE(img, "e7.2")
		must(t, err)
		t.Logf("%s: Linux %s is up after %.0f s", what, s.run(m, "uname -r"), time.Since(began).Seconds())
		must(t, m.Close())
	}
	boot("linked")
	s.clade("volume flatten vm")
	s.clade("volume delete e7.1 --yes --force")
	boot("flattened")
}
