package membership

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"clade/raid"
)

// Backup is the cluster metadata as it is stored outside the Raft logs: on every disk, and in files
// that an operator exports. A cluster that has lost its logs is recovered from it.
type Backup struct {
	Index  uint64      `json:"index"` // of the last Raft entry that it covers
	Term   uint64      `json:"term"`  // the Raft term of that entry
	Voted  uint64      `json:"voted"` // the newest Raft term in which the writer may have voted
	Writer raid.NodeID `json:"writer"`
	WallMs int64       `json:"wall_ms"`         // Unix time on the writer; for display and checkDrill
	Setup  []byte      `json:"setup,omitempty"` // the writer's own settings, encoded by the runtime
	State  *State      `json:"-"`

	// The Raft configuration as of that entry.
	Voters   []uint64 `json:"voters"`
	Learners []uint64 `json:"learners,omitempty"`
}

// Supersedes reports whether c belongs to the given cluster or to a recovery of it, and is newer
// than o, which may be nil.
func (c *Backup) Supersedes(cluster UUID, o *Backup) bool {
	return (c.State.ID() == cluster || c.State.Was(cluster)) && (o == nil || c.Newer(o))
}

// The format is: magic (4 bytes), CRC-32C of the rest (BE32), length of the header (BE32), the
// header in JSON, and the state's snapshot compressed with flate.
var backupMagic = [4]byte{'C', 'L', 'D', 'C'}

const backupFixedBytes = 12

// ErrBackup says that the input is damaged, or is not a metadata backup.
var ErrBackup = errors.New("not a complete metadata backup")

// Encode serializes the backup.
func (c *Backup) Encode() ([]byte, error) {
	head, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("membership: copy: %w", err)
	}
	out := bytes.NewBuffer(make([]byte, backupFixedBytes))
	out.Write(head)
	w, err := flate.NewWriter(out, flate.BestSpeed)
	if err == nil {
		_, err = w.Write(c.State.Snapshot())
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("membership: copy: %w", err)
	}
	b := out.Bytes()
	copy(b, backupMagic[:])
	binary.BigEndian.PutUint32(b[8:], uint32(len(head)))
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
	return b, nil
}

// IsBackup reports whether head is the beginning of an encoded Backup.
func IsBackup(head []byte) bool { return bytes.HasPrefix(head, backupMagic[:]) }

// DecodeBackup reverses Encode. It is safe on arbitrary input.
func DecodeBackup(b []byte) (*Backup, error) {
	if len(b) < backupFixedBytes || [4]byte(b[:4]) != backupMagic ||
		crc32.Checksum(b[8:], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return nil, fmt.Errorf("membership: %w", ErrBackup)
	}
	n := binary.BigEndian.Uint32(b[8:])
	if b = b[backupFixedBytes:]; uint64(n) > uint64(len(b)) {
		return nil, fmt.Errorf("membership: %w", ErrBackup)
	}
	c := &Backup{}
	if err := json.Unmarshal(b[:n], c); err != nil {
		return nil, fmt.Errorf("membership: %w: %w", ErrBackup, err)
	}
	snap, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(b[n:])), MaxSnapshotBytes+1))
	if err != nil {
		return nil, fmt.Errorf("membership: %w: %w", ErrBackup, err)
	}
	if c.State, err = Restore(snap); err != nil {
		return nil, err
	}
	if c.State.Applied > c.Index || !c.State.Initialised() {
		return nil, fmt.Errorf("membership: %w: it ends at %d and holds the state of %d",
			ErrBackup, c.Index, c.State.Applied)
	}
	return c, nil
}
