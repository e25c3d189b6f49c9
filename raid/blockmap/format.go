package blockmap

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"

	"clade/raid"
	"clade/raid/clustertime"
)

// The on-disk format. Numbers are little-endian. The first part of the pool begins with the head,
// followed by tableBlocks blocks of snapshots and then the bitmap.
const (
	tableBlocks   = 63
	snapshotBytes = 128
	perTable      = raid.BlockBytes / snapshotBytes

	// SnapshotsMax is the most snapshots that a volume has at a time.
	SnapshotsMax = tableBlocks * perTable
	// NameBytesMax is the longest name of a snapshot, in bytes of UTF-8.
	NameBytesMax = 64
	// HomeMax is the largest volume that can have a map, in blocks: 256 TiB.
	HomeMax = 1 << 36
)

var magic = [8]byte([]byte("CLADEMAP"))

// entry gives the location of a block, and the generation in which it was written there:
// generation<<40 | place+1. An entry of 0 means the initial state: the home block, or zeros if
// there is none. A generation without a place means zeros, and one with lostPlace an unreadable
// block.
type entry uint64

const generationMax = 1<<24 - 1

func at(gen uint32, place uint64) entry { return entry(uint64(gen)<<40 | place + 1) }

// zeros is the entry of a block that was overwritten with zeros.
func zeros(gen uint32) entry { return entry(uint64(gen) << 40) }

// lostPlace is beyond any volume. Only a salvage stores it, so it needs feature level 16.
const lostPlace = 1<<40 - 2

// lost reports whether a salvage has lost the location of e's data, or of all data below e.
func (e entry) lost() bool { return e&(1<<40-1) == lostPlace+1 }

func (e entry) gen() uint32 { return uint32(e >> 40) }

// place returns the block that e names, if it names one.
func (e entry) place() (uint64, bool) {
	return uint64(e)&(1<<40-1) - 1, e.placed()
}

// placed reports whether e names a block.
func (e entry) placed() bool { return e&(1<<40-1) != 0 && !e.lost() }

// head is the first block of the map.
type head struct {
	gen      uint32 // of current writes
	parent   uint32 // the live volume's parent snapshot; 0: none
	root     entry  // of the live volume
	deleting uint32 // the snapshot that is being deleted; 0: none
	below    uint32 // that snapshot's parent
	cursor   uint64 // the first logical block that the deletion has not passed
	changes  uint64 // of the map, since it was made (V2)
	next     uint64 // where to look for free blocks: page and place in it
	hints    hints  // where to look after that
	taken    int64  // blocks in use besides the home blocks; a freed home block counts as -1
	written  uint64 // blocks allocated since the newest snapshot
	keep     Schedule
	copying  Copy
	missed   uint64 // how often unreadable blocks or subtrees were skipped, which may leak blocks
	tables   uint32 // blocks of the table that were ever used
	takenMs  int64  // when the last scheduled snapshot was taken, deleted or not
	trend    trend
	parts    uint32 // parts of the pool that may hold blocks
	revoked  revocation
	mend     mendHead
	clone    cloneHead
	link     Link
	move     moveRecord
	sweep    sweepHead
}

// Copy is the progress of a snapshot that is being received. Meanwhile, hosts can neither read nor
// write the volume.
type Copy struct {
	ID   [16]byte // 0: none is
	Base [16]byte // base of an incremental copy; 0: a full copy. Without ID: see Cloned
	Done uint64   // bytes

	// Discarded says that the received data was dropped and that there was no base to return to.
	// The volume stays closed to hosts, which would take it for an empty disk, until a new copy
	// completes. A volume with Config.CopyOf starts in this state.
	Discarded bool
}

// Unfinished reports whether the volume is closed to hosts because of the copy.
func (c *Copy) Unfinished() bool { return c.ID != [16]byte{} }

// BuildsOn reports whether the copy is unfinished and holds the changes since s.
func (c *Copy) BuildsOn(s *Snapshot) bool {
	return c.Unfinished() && c.Base != [16]byte{} && c.Base == s.ID
}

// Where the fields of the head are.
const (
	atVersion  = 8
	atVolume   = 16
	atHome     = 24
	atGen      = 32
	atParent   = 36
	atRoot     = 40
	atDeleting = 48
	atBelow    = 52
	atCursor   = 56
	atChanges  = 64
	atNext     = 72
	atTaken    = 80
	atWritten  = 88
	atKeep     = 96
	atCopyID   = 104
	atCopyBase = 120
	atCopyDone = 136
	atMissed   = 144
	atTakenMs  = 152
	atTables   = 160
	atParts    = 164
	atTrend    = 168

	atCopyDiscarded = 200 // only set at feature level 10, because earlier releases do not preserve it
	atMended        = 204 // likewise, at level 16
	atTimezone      = 208 // likewise, at level 16; padded with zeros

	atLost     = atSweep + 256
	atRevoked  = atSweep + 384
	atChecksum = atSweep + 400
)

var errNoMap = errors.New("the volume's block map is damaged: its first block is invalid")

func (h *head) encode(b []byte, c *Config) {
	le := binary.LittleEndian
	copy(b, magic[:])
	le.PutUint64(b[atVolume:], uint64(c.Volume))
	le.PutUint64(b[atHome:], c.Home)
	le.PutUint32(b[atGen:], h.gen)
	le.PutUint32(b[atParent:], h.parent)
	le.PutUint64(b[atRoot:], uint64(h.root))
	le.PutUint32(b[atDeleting:], h.deleting)
	le.PutUint32(b[atBelow:], h.below)
	le.PutUint64(b[atCursor:], h.cursor)
	le.PutUint64(b[atChanges:], h.changes)
	le.PutUint64(b[atNext:], h.next)
	copy(b[atHints:], h.hints[:])
	le.PutUint64(b[atTaken:], uint64(h.taken))
	le.PutUint64(b[atWritten:], h.written)
	h.keep.encode(b[atKeep:])
	copy(b[atTimezone:][:clustertime.ZoneBytesMax], h.keep.Timezone)
	copy(b[atCopyID:], h.copying.ID[:])
	copy(b[atCopyBase:], h.copying.Base[:])
	le.PutUint64(b[atCopyDone:], h.copying.Done)
	if h.copying.Discarded {
		b[atCopyDiscarded] = 1
	}
	le.PutUint64(b[atMissed:], h.missed)
	le.PutUint64(b[atTakenMs:], uint64(h.takenMs))
	le.PutUint32(b[atTables:], h.tables)
	le.PutUint32(b[atParts:], h.parts)
	h.mend.encode(b)
	h.revoked.encode(b[atRevoked:])
	h.trend.encode(b[atTrend:])
	h.move.encode(b[atMove:])
	h.sweep.encode(b[atSweep:])
	h.link.encode(b[atReplication:])
	h.clone.encode(b[atClone:])
	sealFeatures(b)
}

// decode parses the head. A block that was never written is the head of an unchanged map.
func (h *head) decode(b []byte, c *Config) error {
	le := binary.LittleEndian
	if isZero(b) {
		*h = head{gen: 1, copying: Copy{ID: c.CopyOf, Discarded: c.CopyOf != [16]byte{}}}
		h.clone.blocks, h.mend.salvages, h.revoked.salvages = c.Origin.Blocks, c.Salvages, c.Salvages
		h.mend.sealedFrom = uint32(byteOf(c.Seals))
		return nil
	}
	if [8]byte(b) != magic || !featuresKnown(b) ||
		le.Uint64(b[atVolume:]) != uint64(c.Volume) || le.Uint64(b[atHome:]) != c.Home {
		return errNoMap
	}
	*h = head{
		gen: le.Uint32(b[atGen:]), parent: le.Uint32(b[atParent:]), root: entry(le.Uint64(b[atRoot:])),
		deleting: le.Uint32(b[atDeleting:]), below: le.Uint32(b[atBelow:]), cursor: le.Uint64(b[atCursor:]),
		changes: le.Uint64(b[atChanges:]), next: le.Uint64(b[atNext:]), taken: int64(le.Uint64(b[atTaken:])), written: le.Uint64(b[atWritten:]),
	}
	h.hints = hints(b[atHints:])
	h.keep.decode(b[atKeep:])
	h.keep.Timezone = strings.TrimRight(string(b[atTimezone:][:clustertime.ZoneBytesMax]), "\x00")
	h.copying = Copy{ID: [16]byte(b[atCopyID:]), Base: [16]byte(b[atCopyBase:]), Done: le.Uint64(b[atCopyDone:]),
		Discarded: b[atCopyDiscarded] == 1}
	h.missed, h.takenMs, h.tables = le.Uint64(b[atMissed:]), int64(le.Uint64(b[atTakenMs:])), le.Uint32(b[atTables:])
	h.mend.decode(b)
	h.revoked.decode(b[atRevoked:], h)
	h.trend.decode(b[atTrend:])
	h.link.decode(b[atReplication:])
	if h.clone.decode(b[atClone:]); c.Origin.Blocks != 0 && c.Origin.Blocks != h.clone.blocks {
		return errNoMap
	}
	h.sweep.decode(b[atSweep:])
	if !h.move.decode(b[atMove:], c.Parts[len(c.Parts)-1]) {
		return errNoMap
	}
	// The disks and the cluster metadata may be from different points in time.
	if h.parts = le.Uint32(b[atParts:]); int(h.parts) > len(c.Parts) {
		return errNoMap
	}
	return nil
}

// Flags of a snapshot.
const (
	Scheduled uint32 = 1 << iota // taken by the schedule, which may delete it
	Undo                         // the live volume before a rollback
	Deleted                      // hidden, and freed as soon as possible
	Pinned                       // in lists only, never stored: see Keeper.pin
	Temporary                    // deleted automatically as soon as it is not pinned
	Received                     // a replica's recovery point, which its retention may delete
	Grouped                      // a member of a set: see Sets
	Marked                       // a recovery point that all replicas of its group have had
	Point                        // with Grouped: its set was taken for replication

	// Salvaged is in lists only. The snapshot is older than the last salvage, which may have
	// changed it. Copies elsewhere have the same ID, so it must not be the base of an increment.
	Salvaged
)

// Snapshot describes a snapshot.
type Snapshot struct {
	Gen    uint32 // its number: the generation that it ended; 0: none
	Parent uint32 // its parent snapshot; 0: none
	ID     [16]byte
	Name   string
	TimeMs int64  // since 1970
	Size   uint64 // the volume's size at that time, in bytes
	Blocks uint64 // blocks allocated since the previous snapshot
	Flags  uint32
	Same   bool // List: the volume has not changed since

	ArrivedS uint32 // when it arrived by replication, in seconds since 1970; 0: it did not

	BlocksAfter uint64 // List: blocks allocated after it, until the next snapshot or until now

	root entry
}

func (s *Snapshot) encode(b []byte) {
	clear(b[:snapshotBytes])
	if s.Gen == 0 {
		return
	}
	le := binary.LittleEndian
	le.PutUint32(b, s.Gen)
	le.PutUint32(b[4:], s.Parent)
	le.PutUint64(b[8:], uint64(s.root))
	copy(b[16:], s.ID[:])
	le.PutUint64(b[32:], uint64(s.TimeMs))
	le.PutUint64(b[40:], s.Size)
	le.PutUint64(b[48:], s.Blocks)
	le.PutUint32(b[56:], s.Flags)
	le.PutUint32(b[60:], s.ArrivedS)
	copy(b[64:snapshotBytes], s.Name)
}

func (s *Snapshot) decode(b []byte) {
	le := binary.LittleEndian
	*s = Snapshot{
		Gen: le.Uint32(b), Parent: le.Uint32(b[4:]), root: entry(le.Uint64(b[8:])), ID: [16]byte(b[16:]),
		TimeMs: int64(le.Uint64(b[32:])), Size: le.Uint64(b[40:]), Flags: le.Uint32(b[56:]),
		ArrivedS: le.Uint32(b[60:]), Name: string(bytes.TrimRight(b[64:snapshotBytes], "\x00")),
		Blocks: le.Uint64(b[48:]) & (1<<56 - 1), // see tableChecksum
	}
}

// isZero reports whether b is all zeros. Most other data shows in its first bytes.
func isZero(b []byte) bool {
	for len(b) >= 8 {
		if binary.LittleEndian.Uint64(b) != 0 {
			return false
		}
		b = b[8:]
	}
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
