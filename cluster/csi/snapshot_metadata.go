//go:build linux

package csi

import (
	"cmp"
	"context"
	"slices"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/backup/blocks"
	"clade/raid"
)

const rangesPerMessage = 4096

// snapshotMetadata is the service for changed block tracking. It may report ranges that have not
// changed, or that read as zeros, but never omits one.
type snapshotMetadata struct {
	spec.UnimplementedSnapshotMetadataServer
	cluster *cluster
}

// GetMetadataAllocated implements spec.SnapshotMetadataServer.
func (m *snapshotMetadata) GetMetadataAllocated(req *spec.GetMetadataAllocatedRequest,
	out spec.SnapshotMetadata_GetMetadataAllocatedServer) error {
	if err := required("snapshot_id", req.GetSnapshotId()); err != nil {
		return err
	}
	s := &rangeStream{target: req.GetSnapshotId(), offset: req.GetStartingOffset(), limit: int(req.GetMaxResults())}
	s.send = func(size int64, ranges []*spec.BlockMetadata) error {
		return out.Send(&spec.GetMetadataAllocatedResponse{BlockMetadataType: spec.BlockMetadataType_VARIABLE_LENGTH,
			VolumeCapacityBytes: size, BlockMetadata: ranges})
	}
	return m.cluster.do(out.Context(), func(a *api) error { return s.run(out.Context(), a) })
}

// GetMetadataDelta implements spec.SnapshotMetadataServer.
func (m *snapshotMetadata) GetMetadataDelta(req *spec.GetMetadataDeltaRequest,
	out spec.SnapshotMetadata_GetMetadataDeltaServer) error {
	s := &rangeStream{base: req.GetBaseSnapshotId(), target: req.GetTargetSnapshotId(),
		offset: req.GetStartingOffset(), limit: int(req.GetMaxResults())}
	if err := required("base_snapshot_id", s.base, "target_snapshot_id", s.target); err != nil {
		return err
	}
	s.send = func(size int64, ranges []*spec.BlockMetadata) error {
		return out.Send(&spec.GetMetadataDeltaResponse{BlockMetadataType: spec.BlockMetadataType_VARIABLE_LENGTH,
			VolumeCapacityBytes: size, BlockMetadata: ranges})
	}
	return m.cluster.do(out.Context(), func(a *api) error { return s.run(out.Context(), a) })
}

// rangeStream answers one request. If a node fails, the next one continues at offset.
type rangeStream struct {
	base, target string // CSI ids; base may be empty
	offset       int64
	header       uint64 // the bytes before offset 0, which workloads do not see
	limit        int
	send         func(size int64, ranges []*spec.BlockMetadata) error
	sent         bool
}

func (s *rangeStream) run(ctx context.Context, a *api) error {
	target, base, err := s.find(ctx, a)
	size := int64(target.Size - s.header)
	switch {
	case err != nil:
		return err
	case s.limit < 0:
		return invalid("max_results is negative")
	case s.offset < 0 || s.offset > size:
		return status.Errorf(codes.OutOfRange, "starting_offset must be between 0 and %d", size)
	}
	for s.offset < size {
		spans, next, err := target.ChangesFrom(ctx, base, s.header+uint64(s.offset-s.offset%raid.BlockBytes))
		if err != nil {
			return a.translate(err)
		}
		ranges := make([]*spec.BlockMetadata, len(spans))
		for i, span := range spans {
			ranges[i] = &spec.BlockMetadata{ByteOffset: int64(span.Offset - s.header), SizeBytes: int64(span.Bytes)}
		}
		for message := range slices.Chunk(ranges, cmp.Or(s.limit, rangesPerMessage)) {
			if err := s.send(size, message); err != nil {
				return err
			}
			s.sent = true
		}
		s.offset = int64(next - s.header)
	}
	if !s.sent {
		return s.send(size, nil) // the caller still needs the size
	}
	return nil
}

func (s *rangeStream) find(ctx context.Context, a *api) (target blocks.Snapshot, base [16]byte, _ error) {
	v, newer, err := a.snapshot(ctx, s.target)
	if err != nil {
		return target, base, err
	}
	target = blocks.Snapshot{Client: a.node, Volume: uint64(v.ID), ID: newer.RawID(), Size: newer.SizeBytes}
	s.header = newer.SizeBytes - newer.usableBytes()
	if s.base == "" {
		return target, base, nil
	}
	_, older, err := a.snapshot(ctx, s.base)
	if err != nil {
		return target, base, err
	}
	if older.volume != newer.volume {
		return target, base, invalid("the snapshots belong to different volumes")
	}
	return target, older.RawID(), nil
}
