package membership

import (
	"bytes"
	"errors"
	"testing"

	"clade/raid"
)

// A volume has as many MACs on each SAN path as the window of an initiator needs: more where frames are small. In a cluster that older
// binaries may still be part of it has one, unless somebody asks for more.
func TestHowManyMACsAVolumeHas(t *testing.T) {
	for _, c := range []struct {
		level   int
		sectors uint8
		asked   uint8
		want    uint8
	}{{levelMACs, 16, 0, 4}, {levelMACs, 8, 0, 8}, {levelMACs, 2, 0, 8}, {levelMACs, 2, 1, 1}, {levelMACs, 16, 16, 16}, {levelMACs - 1, 16, 0, 0}} {
		m := newClusterAt(t, c.level, 3, 1)
		m.s.SectorCount = c.sectors
		create := &Create{Slot: 1, Name: "v", SizeBytes: 1 << 20, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 64 << 10}, Identity: Identity{MACs: c.asked}}
		m.must(1, create)
		if got := m.s.Slot(1).Identity.MACs; got != c.want {
			t.Errorf("level %d, %d sectors a frame, %d asked for: %d MACs, want %d", c.level, c.sectors, c.asked, got, c.want)
		}
		data, err := Encode(Header{}, create)
		if named := bytes.Contains(data, []byte(`"macs"`)); err != nil || named != (LevelOf(create) >= levelMACs) {
			t.Errorf("%d asked for: level %d, and an older binary stops at %s (%v)", c.asked, LevelOf(create), data, err)
		}
	}
	if err := (&Create{Slot: 1, Name: "v", SizeBytes: 1 << 20, Layout: raid.Layout{K: 1, UnitBytes: 64 << 10}, Identity: Identity{MACs: 17}}).Valid(); !errors.Is(err, ErrInvalid) {
		t.Errorf("17 MACs: %v", err)
	}
}

func (v *Volume) identityButMACs() Identity {
	id := v.Identity
	id.MACs = 0
	return id
}

func TestWiden(t *testing.T) {
	m := newClusterAt(t, levelMACs, 3, 1)
	m.must(1, &Create{Slot: 1, Name: "v", SizeBytes: 1 << 20, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 64 << 10}, Identity: Identity{MACs: 1}})
	vol := m.s.Slot(1).ID()
	for _, c := range []struct {
		asked, want uint8
		err         error
	}{{1, 1, nil}, {2, 2, nil}, {1, 2, ErrInUse}, {0, 4, nil}, {17, 4, ErrInvalid}, {6, 6, nil}, {0, 6, nil}} {
		r := m.apply(1, &Widen{Vol: vol, MACs: c.asked})
		if !errors.Is(r.Err, c.err) || c.err == nil && r.Err != nil {
			t.Errorf("to %d: %v", c.asked, r.Err)
		}
		if got := m.s.Slot(1).Identity.MACs; got != c.want {
			t.Errorf("%d were asked for: %d MACs, want %d", c.asked, got, c.want)
		}
	}
	m.rejects(&Widen{Vol: 99}, ErrNotFound) // of no volume
}
