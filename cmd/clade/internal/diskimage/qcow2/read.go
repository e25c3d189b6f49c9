package qcow2

import "math/bits"

// ClusterBytesMax is a multiple of every image's cluster size.
const ClusterBytesMax = 1 << clusterBitsMax

// NextData skips the clusters from offset on that hold no data. offset is the start of a cluster.
// isHole tells whether a range of the file is a hole, as most of a preallocated image is.
func (m *Image) NextData(offset int64, isHole func(offset, bytes int64) bool) (int64, error) {
	at := uint64(offset)
	for at < uint64(m.Size()) {
		if m.l2For(at) == 0 {
			at += m.l2Span() - at%m.l2Span()
			continue
		}
		x, err := m.lookUp(at)
		if err != nil {
			return 0, err
		}
		if x.compressed || (x.stored != 0 && !isHole(int64(x.offset), int64(x.bytes))) {
			break
		}
		at += m.clusterBytes
	}
	return int64(at), nil
}

// ReadClusters fills a buffer with a range of the disk. offset is the start of a cluster.
func (m *Image) ReadClusters(into []byte, offset int64) error {
	for at := uint64(offset); len(into) > 0; at += m.clusterBytes {
		cluster := into[:min(len(into), int(m.clusterBytes))]
		x, err := m.lookUp(at)
		if err != nil {
			return err
		}
		if x.compressed {
			err = m.readCompressed(cluster, x)
		} else {
			err = m.readSubclusters(cluster, x)
		}
		if err != nil {
			return err
		}
		into = into[len(cluster):]
	}
	return nil
}

// readSubclusters handles each run of stored or absent subclusters in one step.
func (m *Image) readSubclusters(into []byte, x mapping) error {
	subclusterBytes := int(m.clusterBytes / subclusters)
	for at := 0; at < len(into); {
		rest := x.stored >> (at / subclusterBytes)
		count := max(bits.TrailingZeros32(rest), bits.TrailingZeros32(^rest))
		run := into[at:min(len(into), at+count*subclusterBytes)]
		if rest&1 == 0 {
			clear(run)
		} else if err := m.readFile("a data cluster", x.offset+uint64(at), run); err != nil {
			return err
		}
		at += len(run)
	}
	return nil
}

func (m *Image) readCompressed(into []byte, x mapping) error {
	const what = "a compressed cluster"
	available := m.fileBytes - min(x.offset, m.fileBytes)
	stored := make([]byte, min(x.bytes, available)) // the file may end within the last sector
	if err := m.readFile(what, x.offset, stored); err != nil {
		return err
	}
	cluster, err := m.decompressor.expand(m.header.Compression, stored, int(m.clusterBytes))
	switch {
	case err != nil && available < x.bytes:
		return truncated(what)
	case err != nil:
		return damaged("%s at byte %d is invalid: %v", what, x.offset, err)
	}
	copy(into, cluster)
	return nil
}
