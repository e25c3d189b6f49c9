package front

import (
	"crypto/sha256"
	"encoding/binary"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/raid"
	"clade/raid/blockmap"
)

// Host identifies the sender of a request, for fencing and for its share of the queues.
type Host uint64

// hostIsNamed distinguishes the hash of a name from a MAC, which fills the low 48 bits.
const hostIsNamed Host = 1 << 63

// HostAt returns the host that sends from a MAC.
func HostAt(mac aoe.MAC) Host {
	return Host(binary.BigEndian.Uint16(mac[:]))<<32 | Host(binary.BigEndian.Uint32(mac[2:]))
}

// HostNamed returns the registered host with a name, for a protocol that authenticates its hosts.
func HostNamed(name string) Host {
	sum := sha256.Sum256([]byte(name))
	return Host(binary.BigEndian.Uint64(sum[:])) | hostIsNamed
}

// mac is the reverse of HostAt.
func (h Host) mac() aoe.MAC {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(h))
	return aoe.MAC(b[2:])
}

// Op is what a request does.
type Op uint8

// The operations. They have the values of AoE's actions, so that frames need no translation.
const (
	OpRead   = Op(aoe.ActionRead)
	OpWrite  = Op(aoe.ActionWrite)
	OpFlush  = Op(aoe.ActionFlush)
	OpVerify = Op(aoe.ActionVerify) // a read that returns no data
	OpFind   = Op(aoe.ActionFind)   // the next data of a thin volume: see aoe.ATAFindData
)

func (op Op) reads() bool { return op == OpRead || op == OpVerify || op == OpFind }

// SubmitBytesMax is the longest range that Submit accepts. A write has to fit into one batch.
const SubmitBytesMax = 64 << 10

// Request is a host's I/O request, whichever protocol has carried it.
type Request struct {
	Host     Host
	Op       Op
	Zeros    bool // a write of zeros, which the host has not sent
	Allocate bool // these zeros take space in a thin volume

	Continues bool // a further step of a discard, whose first has passed the limiter

	Offset uint64 // in bytes; the range consists of whole sectors
	Bytes  int
	Data   []byte // of a write; only needed during the call

	Handle uint64 // returned in the Result

	rxNs  int64       // when it arrived, or was last repeated
	frame frameHandle // replaces Handle if the request came in a frame
}

// statusOf translates the way in which an owner or block map has ended a request.
func statusOf(kind raid.DoneKind) hostio.Status {
	switch kind {
	case raid.DoneRead, raid.DoneWrite, raid.DoneBarrier:
		return hostio.Done
	case raid.DoneUnreadable:
		return hostio.Unreadable
	case blockmap.DoneNoSpace:
		return hostio.NoSpace
	case blockmap.DoneIncomplete:
		return hostio.Incomplete
	}
	return hostio.Dropped
}
