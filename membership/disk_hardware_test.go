package membership

import (
	"errors"
	"strings"
	"testing"
)

func TestHardwareStaysWithItsDrive(t *testing.T) {
	m := newClusterAt(t, int(capDiskHardware), 2, 2)
	identify := func(gen uint64, serial string) error {
		return m.apply(1, &DiskIdentify{Disk: 1, Gen: gen, Hardware: Hardware{Serial: serial}}).Err
	}
	old := *m.s.Disk(1)
	for _, reported := range []string{"a\x1b[2J", "ä", strings.Repeat("a ", maxHardwareBytes)} {
		if err := identify(old.AttachGen, reported); !errors.Is(err, ErrInvalid) {
			t.Errorf("%q: %v", reported, err)
		}
		if err := identify(old.AttachGen, HardwareText(reported)); err != nil || m.s.Disk(1).Hardware.Serial == "" {
			t.Errorf("%q after HardwareText: %v", reported, err)
		}
	}
	replace := &DiskReplace{Disk: 1, Gen: old.AttachGen, Node: old.Node, UUID: UUID{99}, CapacityMiB: old.CapacityMiB}
	if err := m.apply(1, replace).Err; err != nil {
		t.Fatal(err)
	}
	if err := identify(old.AttachGen, "late"); err == nil || m.s.Disk(1).Hardware != (Hardware{}) {
		t.Errorf("the replacement has %+v: %v", m.s.Disk(1).Hardware, err)
	}
}
