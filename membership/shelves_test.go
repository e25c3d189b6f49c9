package membership

import "testing"

func (m *machine) addShelf(number uint16) {
	m.must(1, &ShelfSeek{Number: number})
	m.must(1, &ShelfClaim{Search: m.s.Applied})
	m.must(1, &ShelfReady{Number: number})
}

func TestAShelfTakesVolumesFromReadyToRetired(t *testing.T) {
	m := newClusterAt(t, MaxFeatureLevel, 1, 1)
	m.must(1, createCmd(5, 1, 0, 1))
	further := createCmd(SlotOn(1, 5), 1, 0, 1)
	m.must(1, &ShelfSeek{Number: 31207})
	search := m.s.Applied
	m.must(1, &ShelfSeek{Number: 31207})
	m.rejects(further, ErrInvalid)
	m.must(1, &ShelfClaim{Search: search})
	m.rejects(&ShelfClaim{Search: search}, errStale)
	m.rejects(further, ErrInvalid)
	m.must(1, &ShelfReady{Number: 31207})
	m.must(1, further)
	m.rejects(&ShelfSeek{Number: 31207}, ErrExists)
	m.rejects(createCmd(SlotOn(1, 255), 1, 0, 1), ErrInvalid)
	m.rejects(createCmd(SlotOn(2, 0), 1, 0, 1), ErrInvalid)

	for index, number := range m.s.Addresses().Numbers() {
		next := createCmd(SlotOn(index, 6), 1, 0, 1)
		m.must(1, &ShelfRetire{Number: number})
		m.rejects(next, ErrInvalid)
		m.must(1, &ShelfRetire{Number: number, Undo: true})
		m.must(1, next)
	}
	restored := roundTrip(t, m.s)
	at := restored.Addresses()
	for slot, want := range map[Slot]string{5: "e7.5", 261: "e31207.5"} {
		served, ours := at.SlotOf(at.MAC(slot, 1, 3))
		if named, _ := at.SlotAt(at.Shelf(slot), 5); at.Text(slot) != want || !ours || served != slot || named != slot {
			t.Errorf("slot %d: address %s in slot %d, MAC of slot %d", slot, at.Text(slot), named, served)
		}
	}
}

func TestSearchesForShelvesEnd(t *testing.T) {
	m := newClusterAt(t, MaxFeatureLevel, 1, 1)
	m.rejects(&ShelfSeek{Number: 4095}, ErrInvalid)
	m.rejects(&ShelfSeek{Number: 9, Auto: true}, errStale)
	m.rejects(&ShelfRetire{Number: 9}, ErrNotFound)
	for number := range uint16(2 * maxRejected) {
		m.must(1, &ShelfSeek{Number: 100 + number})
		m.must(1, &ShelfClaim{Search: m.s.Applied, Conflict: "taken"})
	}
	m.must(1, &SetAutoShelves{On: true})
	m.must(1, &ShelfSeek{Number: 9, Auto: true})
	search := m.s.Applied
	m.rejects(&ShelfSeek{Number: 10, Auto: true}, errStale)
	m.must(1, &ShelfRetire{Number: 9})
	m.rejects(&ShelfClaim{Search: search}, errStale)
	if x := m.s.Shelves; len(x.Further)+len(x.Searches) != 0 || len(x.Rejected) != maxRejected {
		t.Errorf("got %+v", x)
	}
	for number := range uint16(MaxShelves - 1) {
		m.must(1, &ShelfSeek{Number: 100 + number})
	}
	m.rejects(&ShelfSeek{Number: 9}, ErrNoSpace)
}

func TestShelvesNeedTheirFeatureLevel(t *testing.T) {
	m := newClusterAt(t, int(capShelves)-1, 1, 1)
	for _, b := range []Body{&ShelfSeek{Number: 9}, &ShelfRetire{Number: 7}, &SetAutoShelves{On: true},
		createCmd(256, 1, 0, 1), &ExportSnapshot{Slot: 256}, &ReplicationEdit{Peer: &Peer{FirstSlot: 256, Slots: 9}}} {
		m.rejects(b, ErrFeature)
	}
}

func TestShelvesDoNotShareMACs(t *testing.T) {
	m := newClusterAt(t, MaxFeatureLevel, 1, 1)
	for ; m.s.Cluster[15] < 255; m.s.Cluster[15]++ {
		at, seen := m.s.Addresses(), map[[4]byte]uint16{}
		for number := uint16(firstAutoShelf); number < 65535; number++ {
			if other, same := seen[at.prefix(number)]; same {
				m.addShelf(other)
				m.rejects(&ShelfSeek{Number: number}, ErrExists)
				return
			}
			seen[at.prefix(number)] = number
		}
	}
	t.Fatal("found no two shelves with equal MACs")
}

func TestAutomaticShelfNumbersAreHighAndDiffer(t *testing.T) {
	seen := map[uint16]bool{}
	for _, random := range []uint64{0, 1, 49149, 1 << 63} {
		number := PickShelf(random, []uint16{7})
		if number < 16384 || number > 65534 || seen[number] {
			t.Errorf("%d gives shelf %d", random, number)
		}
		seen[number] = true
	}
	if got := PickShelf(49150, []uint16{65534, 16384}); got != 16385 {
		t.Errorf("got shelf %d", got)
	}
}

// TestTheLimitOfVolumes also checks that their MACs fit into a switch table of 8,000 entries.
func TestTheLimitOfVolumes(t *testing.T) {
	m := newClusterAt(t, MaxFeatureLevel, 1, 1)
	for number := range uint16(MaxVolumes / SlotsPerShelf) {
		m.addShelf(100 + number)
	}
	nth := func(n int) *Create { return createCmd(SlotOn(n/SlotsPerShelf, uint8(n%SlotsPerShelf)), 1, 0, 1) }
	// Placing thousands takes long, so most are copies.
	first := m.s.Volume(m.must(1, nth(0)).Volume)
	for n := 1; n < MaxVolumes; n++ {
		if n == 1023 || n == 1024 || n == MaxVolumes-1 {
			m.must(1, nth(n))
			continue
		}
		v, d := *m.s.Volumes[n-1], *first.Data
		d.ID, v.Data, v.Slot, v.Name = m.s.NextVolume, &d, nth(n).Slot, nth(n).Name
		m.s.Volumes, m.s.NextVolume = append(m.s.Volumes, &v), d.ID+1
	}
	m.rejects(nth(MaxVolumes), ErrVolumeLimit)
	if _, macs := countSlots(m.s.Volumes); first.Identity.MACs != 4 || macs != 4*1024+3072 {
		t.Errorf("%d MACs in all, and %d for the first volume", macs, first.Identity.MACs)
	}
}
