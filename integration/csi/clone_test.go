package csi

import (
	"fmt"
	"slices"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"clade/cluster/core/report"
	"clade/integration/wait"
	"clade/membership"
)

// cloneOf creates a volume of a class with the parameter clone.
func (s *site) cloneOf(source *spec.VolumeContentSource, name, mode string) *volume {
	v := s.volume(name, "ext4", oneNode)
	v.parameters, v.source = map[string]string{"clone": mode}, source
	s.patiently(v.create)
	return v
}

func linkedClones(s *site, one, _ *host) {
	golden := s.cloneOf(nil, "golden", "linked") // without a source, the parameter has no effect
	golden.bring(one)
	golden.write(one, 0, "then")
	var snapshot *spec.Snapshot
	s.patiently(func() (err error) { snapshot, err = golden.snapshot("v1"); return err })
	golden.write(one, 0, "now")
	golden.take(one)
	source := &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Snapshot{
		Snapshot: &spec.VolumeContentSource_SnapshotSource{SnapshotId: snapshot.GetSnapshotId()}}}
	linked, flat := s.cloneOf(source, "linked", "linked"), s.cloneOf(golden.asSource(), "flat", "flatten")
	if o := s.status(linked.id).Origin; o == nil || o.State != report.OriginLinked {
		s.t.Fatalf("the origin of a linked clone: %+v", o)
	}
	s.patiently(linked.create)
	other := s.volume("linked", "ext4", oneNode)
	refused(s.t, other.create(), codes.AlreadyExists, "another source")
	other.parameters = map[string]string{"clone": "instant"}
	refused(s.t, other.create(), codes.InvalidArgument, "copy, linked or flatten")
	_, err := s.api().DeleteSnapshot(within(s.t), &spec.DeleteSnapshotRequest{SnapshotId: snapshot.GetSnapshotId()})
	refused(s.t, err, codes.FailedPrecondition, "csi-linked")
	refused(s.t, golden.remove(), codes.FailedPrecondition, "csi-linked")

	chain := []*volume{linked}
	for i := range membership.MaxAncestors {
		chain = append(chain, s.cloneOf(chain[i].asSource(), fmt.Sprint("generation", i+2), "linked"))
	}
	deepest, copied := chain[len(chain)-2], chain[len(chain)-1]
	if s.status(deepest.id).Origin == nil || s.status(copied.id).Origin != nil {
		s.t.Fatal("only the volume beyond the depth limit must be a copy")
	}
	for v, word := range map[*volume]string{deepest: "then", copied: "then", flat: "now"} {
		v.bring(one)
		v.holds(one, 0, word)
		v.take(one)
	}
	for _, v := range slices.Backward(chain) {
		s.patiently(v.remove)
	}
	wait.Until(s.t, "the clone is flattened", func() bool {
		return s.status(flat.id).Origin.State == report.OriginIndependent
	})
	s.removeSnapshot(snapshot.GetSnapshotId())
	s.patiently(golden.remove)
	s.patiently(flat.create) // again, without its source
	s.patiently(flat.remove)
}
