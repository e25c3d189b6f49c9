package qcow2

import (
	"bytes"
	"compress/flate"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

// decompressor keeps its buffers from one cluster to the next.
type decompressor struct {
	deflate io.Reader
	zstd    *zstd.Decoder
	cluster bytes.Buffer
}

// expand returns a cluster, which is valid until the next call. The stream must end exactly with
// the cluster. That is the only sign of damage, because there is no checksum.
func (d *decompressor) expand(compression uint8, stored []byte, clusterBytes int) ([]byte, error) {
	open := d.openDeflate
	if compression == compressionZstd {
		open = d.openZstd
	}
	stream, err := open(stored)
	if err != nil {
		return nil, err
	}
	d.cluster.Reset()
	if _, err := d.cluster.ReadFrom(io.LimitReader(stream, int64(clusterBytes)+1)); err != nil {
		return nil, err
	}
	if d.cluster.Len() != clusterBytes {
		return nil, errors.New("it expands to the wrong size")
	}
	return d.cluster.Bytes(), nil
}

func (d *decompressor) openDeflate(stored []byte) (io.Reader, error) {
	if d.deflate == nil {
		d.deflate = flate.NewReader(nil)
	}
	return d.deflate, d.deflate.(flate.Resetter).Reset(bytes.NewReader(stored), nil)
}

func (d *decompressor) openZstd(stored []byte) (io.Reader, error) {
	frame, err := firstFrame(stored)
	if err == nil && d.zstd == nil {
		d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1),
			zstd.WithDecoderMaxMemory(4*ClusterBytesMax))
	}
	if err != nil {
		return nil, err
	}
	return d.zstd, d.zstd.Reset(bytes.NewReader(frame))
}

// firstFrame cuts off what follows a zstd frame (RFC 8878). Clusters share sectors, so the decoder
// would otherwise continue with the next cluster.
func firstFrame(stored []byte) ([]byte, error) {
	const blockHeaderBytes, checksumBytes, typeRepeatedByte = 3, 4, 1
	var frame zstd.Header
	if err := frame.Decode(stored); err != nil {
		return nil, err
	}
	end := frame.HeaderSize
	for last := false; !last && end+blockHeaderBytes <= len(stored); {
		block := int(stored[end]) | int(stored[end+1])<<8 | int(stored[end+2])<<16
		last = block&1 != 0
		size := block >> 3
		if block>>1&3 == typeRepeatedByte {
			size = 1
		}
		end += blockHeaderBytes + size
	}
	if frame.HasCheckSum {
		end += checksumBytes
	}
	return stored[:min(end, len(stored))], nil // the decoder notices an incomplete frame
}
