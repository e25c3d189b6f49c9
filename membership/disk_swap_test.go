package membership

import (
	"errors"
	"testing"

	"clade/raid"
)

func TestSwappedDisksAreAttachedWhereTheyAre(t *testing.T) {
	for name, c := range map[string]struct {
		missing raid.DiskSet
		want    error
	}{
		"both are missing":        {raid.DiskSet{1, 2}, nil},
		"the node still has one":  {raid.DiskSet{1}, ErrInUse},
		"the disk is in use":      {raid.DiskSet{2}, ErrInUse},
		"another node misses one": {raid.DiskSet{1, 3}, ErrInUse},
	} {
		s := recoverState(t, 1, "db")
		s.FeatureLevel = MaxFeatureLevel
		for i := range s.Nodes {
			s.Nodes[i].Held = true
		}
		first, second := s.Disk(1).Node, s.Disk(2).Node
		s, r := s.DryRun(&DiskAttach{Disk: 1, Node: second, Gen: s.Disk(1).AttachGen, Missing: c.missing})
		if !errors.Is(r.Err, c.want) {
			t.Fatalf("%s: %v", name, r.Err)
		}
		other := s.Disk(2)
		if swapped := other.Node == first && other.State == DiskDetached; swapped != r.OK() {
			t.Errorf("%s: %+v", name, other)
		}
		if _, back := s.DryRun(&DiskAttach{Disk: 2, Node: second, Gen: other.AttachGen}); back.OK() {
			t.Errorf("%s: both disks are on one node", name)
		}
		if _, next := s.DryRun(&DiskAttach{Disk: 2, Node: first, Gen: other.AttachGen}); next.OK() != r.OK() {
			t.Errorf("%s: the second attach: %v", name, next.Err)
		}
	}
}
