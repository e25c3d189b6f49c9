package raid_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	. "clade/raid"
)

// A volume can get more parity only because the parities that it has stay what they are, and where they are.
func TestFurtherParityChangesNoShard(t *testing.T) {
	rnd := rand.NewChaCha8([32]byte{})
	for _, k := range []int{1, 2, 3, 4, 8, 12, 26} {
		var had [][]byte
		for m := range 7 {
			row := make([][]byte, k+m)
			for i := range row {
				if row[i] = make([]byte, BlockBytes); i < k && m == 0 {
					_, _ = rnd.Read(row[i]) // never fails
				} else if i < k {
					copy(row[i], had[i])
				}
			}
			NewCoder(Layout{K: k, M: m, UnitBytes: BlockBytes}).Encode(row)
			for i := range had {
				if !bytes.Equal(had[i], row[i]) {
					t.Fatalf("block %d of %d+%d is another one than with less parity", i, k, m)
				}
			}
			had = row
		}
	}
	v := movingVolume()
	before := NewGeometry(v)
	v.Layout.M, v.Unrotated, v.Twins = 2, 1, nil
	v.Extents = []Extent{{Regions: 7, Shards: []Placement{{Disk: 1}, {Disk: 2}, {Disk: 3}, {Disk: 4}}}}
	after := NewGeometry(v)
	for region := range uint32(7) {
		for role := range 3 {
			if d := before.BlockPlacement(0, region*BlocksPerRegion, role).Disk; after.RoleOn(d, 0, region) != role {
				t.Errorf("region %d: disk %d has no longer role %d", region, d, role)
			}
		}
		if after.RoleOn(4, 0, region) != 3 || after.BlockPlacement(0, region*BlocksPerRegion, 3).Disk != 4 {
			t.Errorf("region %d: the new parity is not on disk 4", region)
		}
	}
}
