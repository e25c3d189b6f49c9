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

// Backup is the control state as it is kept outside of Raft's logs: on every disk, and in files that an operator exports. A cluster that has lost its
// logs is founded anew from it.
type Backup struct {
	Index  uint64      `json:"index"` // of the last entry of Raft's log that it covers
	Term   uint64      `json:"term"`  // Raft's, of that entry
	Voted  uint64      `json:"voted"` // newest term of Raft in which the writer may have voted
	Writer raid.NodeID `json:"writer"`
	WallMs int64       `json:"wall_ms"`         // Unix time by the writer's clock; for people, and a hint for goneOn
	Setup  []byte      `json:"setup,omitempty"` // the writer's own settings, as the runtime keeps them
	State  *State      `json:"-"`

	// Raft's configuration as of that entry.
	Voters   []uint64 `json:"voters"`
	Learners []uint64 `json:"learners,omitempty"`
}

// Supersedes reports whether a node of a cluster learns more from c than from another copy, which may be nil: c is of that cluster, or of what has become of it.
func (c *Backup) Supersedes(cluster UUID, o *Backup) bool {
	return (c.State.ID() == cluster || c.State.Was(cluster)) && (o == nil || c.Newer(o))
}

// A copy is: magic (4), CRC-32C of the rest BE32, length of the header BE32, the header in JSON, the snapshot of the state (flate).
var backupMagic = [4]byte{'C', 'L', 'D', 'C'}

const backupFixedBytes = 12

// ErrBackup says that a copy is damaged, or is none.
var ErrBackup = errors.New("no whole copy of a cluster's control state")

// Encode returns the copy as bytes.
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

// IsBackup reports whether head is the beginning of an encoded Copy.
func IsBackup(head []byte) bool { return bytes.HasPrefix(head, backupMagic[:]) }

// DecodeBackup returns what Encode was given; b may be anything.
func DecodeBackup(b []byte) (*Backup, error) {
	if len(b) < backupFixedBytes || [4]byte(b[:4]) != backupMagic || crc32.Checksum(b[8:], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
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
		return nil, fmt.Errorf("membership: %w: it ends at %d and holds the state of %d", ErrBackup, c.Index, c.State.Applied)
	}
	return c, nil
}
