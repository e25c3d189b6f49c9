package wire

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"clade/membership"
)

const (
	packBytes     = 1 << 20                             // snapshots from this length on are packed
	unpackedBytes = membership.MaxSnapshotBytes + 1<<20 // the most that a packed message may unpack to
)

// appendPacked appends a Raft message, compressed. A long snapshot consists mostly of the places of extents, which repeat themselves.
func appendPacked(b []byte, m *raftpb.Message) ([]byte, error) {
	raw, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(b)
	w, err := flate.NewWriter(out, flate.BestSpeed)
	if err == nil {
		_, err = w.Write(raw)
	}
	if err == nil {
		err = w.Close()
	}
	return out.Bytes(), err
}

func raftMessage(b []byte, packed bool) (*raftpb.Message, error) {
	if packed {
		raw, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(b)), unpackedBytes+1))
		if err != nil {
			return nil, err
		}
		if len(raw) > unpackedBytes {
			return nil, fmt.Errorf("more than %d bytes", unpackedBytes)
		}
		b = raw
	}
	m := &raftpb.Message{}
	return m, proto.Unmarshal(b, m)
}
