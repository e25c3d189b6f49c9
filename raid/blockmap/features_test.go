package blockmap

import (
	"encoding/binary"
	"testing"

	"clade/raid"
)

func TestAHeadHasVersion2OnlyWhileItUsesAFeature(t *testing.T) {
	for _, c := range []struct {
		used          []int
		version, mask uint32
	}{{nil, 1, 0}, {[]int{256}, 2, 1}, {[]int{511}, 2, 1}, {[]int{512}, 2, 2}, {[]int{300, 1023}, 2, 3}} {
		b := make([]byte, raid.BlockBytes)
		(&head{gen: 1}).encode(b, &thin)
		for _, i := range c.used {
			b[i] = 1
		}
		sealFeatures(b)
		version, mask := binary.LittleEndian.Uint32(b[8:]), binary.LittleEndian.Uint32(b[12:])
		if version != c.version || mask != c.mask || !featuresKnown(b) {
			t.Errorf("bytes %v in use: version %d, mask %d, known %v", c.used, version, mask, featuresKnown(b))
		}
	}
}

func TestAHeadWithAnUnknownFeatureIsRefused(t *testing.T) {
	for _, c := range [][2]uint32{{2, 4}, {2, 1 << 31}, {1, 4}, {3, 0}, {0, 0}} {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		binary.LittleEndian.PutUint32(s.owner.disk[0][atVersion:], c[0])
		binary.LittleEndian.PutUint32(s.owner.disk[0][atFeatures:], c[1])
		s.m, s.blocks = New(thin), nil
		if kind := s.write(0, filled(2)); kind != raid.DoneUnreadable || len(s.blocks) != 0 {
			t.Errorf("version %d, mask %#x: a write ends with %d after %d changes", c[0], c[1], kind, len(s.blocks))
		}
	}
}
