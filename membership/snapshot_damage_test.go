package membership

import (
	"bytes"
	"slices"
	"testing"

	"clade/aoe"
	"clade/raid"
)

// The checksums match, so only these checks keep a node from serving an impossible state.
func TestAnImpossibleStateIsNotRestored(t *testing.T) {
	m := mapped(t).upgraded()
	thin := edited(*createCmd(5, 2, 1, 64), func(c *Create) { c.Thin = true })
	m.all(createCmd(4, 2, 1, 64), thin)
	var s *State
	var pooled, v, clone *Volume
	var d *raid.Volume
	withoutExtents := func(l raid.Layout, unrotated int) { d.Extents, d.Layout, d.Unrotated = nil, l, unrotated }
	export := func(id raid.VolumeID, slots ...Slot) {
		s.NextVolume = 5
		for _, slot := range slots {
			v.Exports = append(v.Exports, Export{ID: id, Slot: slot})
		}
	}
	migrate := func(extent uint32, position int, disk raid.DiskID, regions uint32) {
		d.Dests = []raid.DestShard{{Extent: extent, Position: position, Placement: raid.Placement{Disk: disk},
			Regions: regions}}
	}
	shelf := func(number, prefixOf uint16) {
		s.Shelves.Further = []Shelf{{Number: number, Prefix: s.Addresses().prefix(prefixOf)}}
	}
	possible := map[string]func(){
		"an export":   func() { export(4, 9) },
		"a migration": func() { migrate(0, 2, 3, 0) },
		"a clone":     func() { clone.Origin = &Origin{Parent: 1} },
		"a shelf":     func() { shelf(8, 8) },
		"no extents":  func() { withoutExtents(raid.Layout{K: 2, M: 1}, 1) },
	}
	impossible := map[string]func(){
		"a negative time":         func() { s.TimeMs = -1 },
		"a distant time":          func() { s.TimeMs = maxClockMs + 1 },
		"a negative level":        func() { s.FeatureLevel = -1 },
		"node 0":                  func() { s.Nodes[0].ID = 0 },
		"a future node":           func() { s.NextNode = 3 },
		"a node twice":            func() { s.Nodes[1].ID = 1 },
		"disk 0":                  func() { s.Disks[0].ID = 0 },
		"a future disk":           func() { s.NextDisk = 3 },
		"a disk twice":            func() { s.Disks[1].ID = 1 },
		"a huge disk":             func() { s.Disks[0].CapacityMiB = MaxDiskMiB + 1 },
		"volume 0":                func() { pooled.Data.ID = 0 },
		"a future volume":         func() { s.NextVolume = 3 },
		"a volume twice":          func() { d.ID = 1 },
		"too many tokens":         func() { s.Credentials.Tokens = make([]Token, MaxTokens+1) },
		"too many invites":        func() { s.Credentials.Invites = make([]Invite, MaxInvites+1) },
		"too many requests":       func() { s.Dedupe = make([]Dedupe, maxDedupeNow+1) },
		"a nameless peer":         func() { s.Replication.Peers = []Peer{{}} },
		"a null group":            func() { s.Groups.All = []*Group{nil} },
		"a group twice":           func() { s.Groups.All = []*Group{{ID: 1}, {ID: 1}} },
		"a rollback without undo": func() { s.Groups.All = []*Group{{ID: 1, Rollback: &Restoration{}}} },
		"a null set":              func() { s.Groups.Sets = []*Set{nil} },
		"sets out of order":       func() { s.Groups.Taking = []*Set{{ID: SetID{2}}, {ID: SetID{1}}} },
		"a null series":           func() { s.Groups.Backups.Series = []*Series{nil} },
		"too many MACs of a host": func() { s.Hosts = Hosts{{Name: "h", MACs: make([]aoe.MAC, MaxHostMACs+1)}} },
		"a group of nothing":      func() { s.Groups.All = []*Group{{Volumes: []raid.VolumeID{9}}} },

		"the first shelf again":   func() { shelf(7, 7) },
		"another shelf's MACs":    func() { shelf(8, 9) },
		"a search for the first":  func() { s.Shelves.Searches = []ShelfSearch{{Number: 7}} },
		"a slot without a shelf":  func() { v.Slot = 256 },
		"an export in a volume's": func() { export(4, 3) },
		"two exports in a slot":   func() { export(4, 9, 9) },
		"an export on no shelf":   func() { export(4, 256) },
		"a broadcast export":      func() { export(4, 255) },
		"export 0":                func() { export(0, 9) },
		"a future export":         func() { export(5, 9) },
		"a volume's id exported":  func() { export(1, 9) },

		"no data shard":         func() { withoutExtents(raid.Layout{M: 1}, 0) },
		"too many shards":       func() { withoutExtents(raid.Layout{K: 30, M: 3}, 0) },
		"too much parity added": func() { withoutExtents(raid.Layout{K: 2, M: 1}, 2) },
		"parity removed":        func() { withoutExtents(raid.Layout{K: 2, M: 1}, -1) },
		"a missing shard":       func() { d.Extents[0].Shards = d.Extents[0].Shards[:2] },
		"an empty extent":       func() { d.Extents[0].Regions = 0 },
		"an unused region":      func() { d.Extents[0].Unused = 2 },
		"a shard on a stranger": func() { d.Members = d.Members[:2] },
		"member 0":              func() { d.Members = slices.Insert(d.Members, 0, raid.Member{}) },
		"a member twice":        func() { d.Members = append(d.Members, d.Members[2]) },
		"epoch 0":               func() { d.Hist = []raid.HistRange{{From: 0, To: 1}} },
		"epochs in reverse":     func() { d.Hist = []raid.HistRange{{From: 2, To: 1}} },
		"two ends of an epoch":  func() { d.Hist = []raid.HistRange{{From: 1, To: 2}, {From: 2, To: 3}} },

		"a migration of no extent": func() { migrate(1, 2, 3, 0) },
		"of a negative position":   func() { migrate(0, -1, 3, 0) },
		"of a fourth shard":        func() { migrate(0, 3, 3, 0) },
		"to no disk":               func() { migrate(0, 2, 0, 0) },
		"to another size":          func() { migrate(0, 2, 3, 1) },

		"a long config string":  func() { v.Control.Config = make([]byte, aoe.StringBytesMax+1) },
		"a long mask":           func() { v.Control.Mask = make([]aoe.MAC, aoe.MaskMax+1) },
		"a long reserve list":   func() { v.Control.Reserved = make([]aoe.MAC, aoe.ReserveMax+1) },
		"a host twice":          func() { v.Access.Hosts = Hosts{{Name: "h"}, {Name: "h"}} },
		"a negative limit":      func() { v.Limit.MBps = -1 },
		"a thick clone":         func() { v.Origin = &Origin{Parent: 1} },
		"a clone of nothing":    func() { clone.Origin = &Origin{} },
		"a clone of itself":     func() { clone.Origin = &Origin{Parent: 3} },
		"a pool beyond its end": func() { pooled.Pool.Parts[0] += blocksPerMiB },
		"parts in reverse":      func() { pooled.Pool.Parts = slices.Insert(pooled.Pool.Parts, 0, 1<<40) },
		"a tiny part":           func() { pooled.Pool.Parts = slices.Insert(pooled.Pool.Parts, 0, pooled.Pool.Home+1) },
		"a pool without parts":  func() { pooled.Pool.Home, pooled.Pool.Parts = pooled.Pool.Parts[0], nil },
		"a huge mapped volume":  func() { pooled.Pool.SizeBytes = 2 * MappedBytesMax },
		"shrinking to nothing":  func() { pooled.Pool.Shrink = &Shrink{} },
		"shrinking by nothing":  func() { pooled.Pool.Shrink = &Shrink{Parts: 1} },
	}
	for want, cases := range map[error]map[string]func(){nil: possible, ErrSnapshot: impossible} {
		for name, change := range cases {
			s, _ = Restore(m.s.Snapshot())
			pooled, v, clone, d = s.Volumes[0], s.Volumes[1], s.Volumes[2], s.Volumes[1].Data
			change()
			v.known = nil
			_, err := Restore(s.Snapshot())
			expectError(t, name, err, want)
		}
	}
}

func TestAMalformedSnapshotIsNotRestored(t *testing.T) {
	good := served(t).s.Snapshot()
	body := good[snapshotHeaderBytes:]
	replaced := func(old, with string) []byte {
		return sealSnapshot(1, bytes.Replace(body, []byte(old), []byte(with), 1))
	}
	for name, c := range map[string]struct {
		data []byte
		want error
	}{
		"a truncated header":       {good[:6], ErrSnapshot},
		"level 0":                  {sealSnapshot(0, body), ErrSnapshotLevel},
		"no JSON":                  {sealSnapshot(1, body[:len(body)-1]), ErrSnapshot},
		"a later level inside":     {replaced(`"feature_level":1`, `"feature_level":99`), ErrSnapshotLevel},
		"bytes before the extents": {replaced(`"extents":"`, `"extents":"AAAA`), ErrSnapshot},
	} {
		_, err := Restore(c.data)
		expectError(t, name, err, c.want)
	}
}

// The numbers are: extents; and for each its regions, shards, and their disks and generations.
func TestMalformedExtentsAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		packed []byte
		want   error
	}{
		"one extent":         {[]byte{1, 5, 1, 3, 1}, nil},
		"nothing":            {nil, ErrSnapshot},
		"a missing shard":    {[]byte{1, 5, 2, 3, 1}, ErrSnapshot},
		"a byte after them":  {[]byte{1, 5, 1, 3, 1, 0}, ErrSnapshot},
		"a disk of 35 bits":  {[]byte{1, 5, 1, 0xff, 0xff, 0xff, 0xff, 0x7f, 1}, ErrSnapshot},
		"one shard too many": {append([]byte{1, 5, 33}, make([]byte, 66)...), ErrSnapshot},
	} {
		_, err := unpackExtents(c.packed)
		expectError(t, name, err, c.want)
	}
}

func TestAnImpossibleLayoutChangeIsNotRestored(t *testing.T) {
	for name, change := range map[string]func(*Volume, *raid.Volume){
		"an invalid request":     func(v *Volume, _ *raid.Volume) { v.Choice.Layout.K = 40 },
		"an invalid layout":      func(_ *Volume, d *raid.Volume) { d.Recoding.Layout.UnitBytes = 3 },
		"no shards":              func(_ *Volume, d *raid.Volume) { d.Dests = nil },
		"half an extent":         func(_ *Volume, d *raid.Volume) { d.Dests = d.Dests[:1] },
		"an extent too many":     func(_ *Volume, d *raid.Volume) { d.Dests = slices.Repeat(d.Dests, 2) },
		"another extent":         func(_ *Volume, d *raid.Volume) { d.Dests[1].Extent = 1 },
		"a position twice":       func(_ *Volume, d *raid.Volume) { d.Dests[1].Position = 0 },
		"no disk":                func(_ *Volume, d *raid.Volume) { d.Dests[1].Disk = 0 },
		"another size":           func(_ *Volume, d *raid.Volume) { d.Dests[1].Regions++ },
		"parity removed":         func(_ *Volume, d *raid.Volume) { d.Recoding.Unrotated = -1 },
		"too much parity added":  func(_ *Volume, d *raid.Volume) { d.Recoding.Unrotated = 2 },
		"an empty next step":     func(v *Volume, _ *raid.Volume) { v.Planned = &Migration{} },
		"a next step of a shard": func(v *Volume, d *raid.Volume) { v.Planned = &Migration{Shards: d.Dests[:1]} },
	} {
		s := roundTrip(t, changingLayout(t))
		change(s.Volumes[0], s.Volumes[0].Data)
		_, err := Restore(s.Snapshot())
		expectError(t, name, err, ErrSnapshot)
	}
}
