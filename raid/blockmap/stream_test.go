package blockmap

import (
	"bytes"
	"testing"

	"clade/raid"
)

func init() {
	stories["LEAVES_AHEAD"] = aStreamWaitsOnlyForItsFirstLeaf
	stories["LEAVES_WRITTEN"] = anOverwriteWaitsOnlyForItsFirstLeaf
	stories["ALIGN_STREAM"] = aStreamIsAlignedWithTheStripes
}

const (
	streamEnd  = 4096 // blocks
	streamStep = 16
)

// writtenStream returns a thin volume that was written in order, beginning within a row.
func writtenStream(t testing.TB) *straight {
	s := newStraight(t, thin)
	for l := uint64(1); l < streamEnd; l += streamStep {
		s.write(l*perBlock, bytes.Repeat(filled(1), streamStep))
	}
	return s
}

func aStreamWaitsOnlyForItsFirstLeaf(t testing.TB) string {
	s := writtenStream(t)
	s.m = New(thin)
	for l := uint64(0); l < streamEnd; l += streamStep {
		s.m.Read(&raid.IO{Offset: l * raid.BlockBytes, Bytes: streamStep * raid.BlockBytes}, 0)
		if l > 0 && s.m.Waiting() > 0 {
			return "a read waits for its leaf"
		}
		s.settle()
		s.m.Locate(nil, 0, l*raid.BlockBytes, (l+1)*raid.BlockBytes)
		s.settle()
	}
	return ""
}

func anOverwriteWaitsOnlyForItsFirstLeaf(t testing.TB) string {
	s := writtenStream(t)
	s.m = New(thin)
	data := bytes.Repeat(filled(2), streamStep)
	for l := uint64(0); l < streamEnd; l += streamStep {
		s.m.Write(0, &raid.IO{Offset: l * raid.BlockBytes, Bytes: len(data), Data: data})
		if l > 0 && s.m.Waiting() > 0 {
			return "a write waits for its leaf"
		}
		s.settle()
	}
	return ""
}

func aStreamIsAlignedWithTheStripes(t testing.TB) string {
	s := writtenStream(t)
	p, _ := s.m.walk(s.m.head.root, streamEnd)
	if place, _ := p[s.m.shape.levels].place(); place%uint64(thin.K*thin.UnitBlocks) != 0 {
		return "a stripe of the stream begins within one of the volume"
	}
	return ""
}
