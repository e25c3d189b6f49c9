package replication

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"clade/raid"
	"clade/raid/blockmap"
)

// blocksMax is the size to which the simulated volumes can grow.
const blocksMax = 12

// contents has one number for each block. The block starts with it, and is otherwise zeros.
type contents [blocksMax]uint32

func blockOf(value uint32) []byte {
	b := make([]byte, raid.BlockBytes)
	binary.LittleEndian.PutUint32(b, value)
	return b
}

var zeros = blockOf(0)

// machine is a real block map over a model of a volume's owner. Writes commit whole, in any order
// unless they share a block. Reads and barriers wait for earlier writes. A crash loses the rest.
type machine struct {
	m     *blockmap.Map
	disk  map[uint64][]byte // committed blocks, which are never modified
	queue []queued

	token   uint64
	results map[uint64]blockmap.Result
	done    map[uint64]raid.Completion

	committed func() // called after each commit that has changed the link or the snapshots
	pending   func() // notes the end of a host's write; nil: none is under way
	home      uint64
}

type queued struct {
	blockmap.Request
	blocks []uint64
}

func newMachine(cfg blockmap.Config, disk map[uint64][]byte) *machine {
	return &machine{m: blockmap.New(cfg), disk: disk, home: cfg.Home, committed: func() {},
		results: map[uint64]blockmap.Result{}, done: map[uint64]raid.Completion{}}
}

func (x *machine) nextToken() uint64 {
	x.token++
	return x.token
}

// pump takes the map's effects.
func (x *machine) pump() {
	fx := x.m.Take(0, true)
	for _, r := range fx.Requests {
		q := queued{Request: r}
		q.IO.Data, q.IO.Pieces = slices.Clone(r.IO.Data), slices.Clone(r.IO.Pieces)
		if len(q.IO.Pieces) == 0 {
			q.IO.Pieces = []raid.Piece{{Offset: r.IO.Offset, Bytes: r.IO.Bytes}}
		}
		for _, p := range q.IO.Pieces {
			for at := p.Offset; at < p.Offset+uint64(p.Bytes); at += raid.BlockBytes {
				q.blocks = append(q.blocks, at/raid.BlockBytes)
			}
		}
		x.queue = append(x.queue, q)
	}
	for _, c := range fx.Done {
		x.done[c.Token] = c
	}
	for _, r := range fx.Results {
		x.results[r.Token] = r
	}
	if x.pending != nil {
		x.pending()
	}
	if fetches := slices.Clone(fx.Fetches); len(fetches) > 0 {
		for _, f := range fetches {
			x.m.Clone.Fetched(parentReply(f))
		}
		x.pump()
	}
}

// parentImage is the snapshot from which a primary that is a clone inherits.
var parentImage = contents{1: 1 << 30, 2: 1<<30 + 1, 4: 1<<30 + 2}

func parentReply(f blockmap.Fetch) blockmap.Reply {
	r := blockmap.Reply{Fetch: f}
	for i := f.From; i < blocksMax; i++ {
		switch {
		case f.Ranges && parentImage[i] != 0:
			r.Allocated = append(r.Allocated, blockmap.Range{From: i, To: i + 1})
		case !f.Ranges && i < f.To:
			r.Data = append(r.Data, blockOf(parentImage[i])...)
		}
	}
	r.Next = blockmap.HomeMax
	return r
}

// waits reports whether the queued request at index i has to wait for an earlier write.
func (x *machine) waits(i int) bool {
	q := &x.queue[i]
	return slices.ContainsFunc(x.queue[:i], func(earlier queued) bool {
		return earlier.Kind == blockmap.Write && (q.Kind == blockmap.Barrier ||
			slices.ContainsFunc(q.blocks, func(b uint64) bool { return slices.Contains(earlier.blocks, b) }))
	})
}

func (x *machine) block(n uint64) []byte {
	if b := x.disk[n]; b != nil {
		return b
	}
	return zeros
}

// execute completes the queued request at index i.
func (x *machine) execute(i int) {
	q := x.queue[i]
	x.queue = slices.Delete(x.queue, i, i+1)
	c := raid.Completion{Token: q.IO.Token, Kind: raid.DoneBarrier}
	switch q.Kind {
	case blockmap.Read:
		c.Kind = raid.DoneRead
		for _, n := range q.blocks {
			c.Data = append(c.Data, x.block(n))
		}
	case blockmap.Write:
		c.Kind = raid.DoneWrite
		const linkFrom, linkTo = 512, 1024
		link := x.block(x.home)[linkFrom:linkTo]
		for i, n := range q.blocks {
			x.disk[n] = q.IO.Data[i*raid.BlockBytes:][:raid.BlockBytes]
		}
		if !bytes.Equal(link, x.block(x.home)[linkFrom:linkTo]) || slices.Contains(q.blocks, x.home+1) {
			x.committed()
		}
	}
	x.m.Ended(&c)
}

// step completes one request, chosen at random.
func (x *machine) step(rnd *rand.Rand) {
	if x.pump(); len(x.queue) > 0 {
		if i := rnd.IntN(len(x.queue)); !x.waits(i) {
			x.execute(i)
		}
		x.pump()
	}
}

// drain completes all requests.
func (x *machine) drain() {
	for x.pump(); len(x.queue) > 0; x.pump() {
		x.execute(0)
	}
}

// suspend drops all requests, as an owner does when it loses too many disks for a while. Unlike
// after a crash, the map continues, and has to forget the changes that did not commit.
func (x *machine) suspend() {
	x.pump()
	dropped := x.queue
	x.queue = nil
	for i := range dropped {
		x.m.Ended(&raid.Completion{Token: dropped[i].IO.Token, Kind: raid.DoneDropped})
	}
	x.pump()
}

// list returns the volume's snapshots and link immediately.
func (x *machine) list() blockmap.Result {
	token := x.nextToken()
	x.m.Snapshots.List(token)
	x.drain()
	return x.results[token]
}

// startRead begins to read a snapshot, or the present contents without an id.
func (x *machine) startRead(id ID) uint64 {
	io := &raid.IO{Token: x.nextToken(), Bytes: blocksMax * raid.BlockBytes}
	if id == none {
		x.m.Read(io, 0)
	} else {
		x.m.ReadOf(io, id)
	}
	return io.Token
}

// read is startRead, and waits for the result.
func (x *machine) read(id ID) (contents, bool) {
	token := x.startRead(id)
	x.drain()
	return contentsOf(x.done[token])
}

func contentsOf(c raid.Completion) (out contents, ok bool) {
	if c.Kind != raid.DoneRead {
		return out, false
	}
	for i := range out {
		out[i] = binary.LittleEndian.Uint32(c.Data[i])
	}
	return out, true
}

// side is one cluster's volume.
type side struct {
	*machine // of the present owner
	stored

	name   string
	cfg    blockmap.Config
	peer   *side
	skewMs int64 // of its clock
	fences int   // calls that keep hosts out

	newest Newest      // of its leaders
	lost   map[ID]bool // points that cannot be sent, nor be the base of a stream

	observed *View // in the last reply to OpObserve

	tight, overCapacity, yield bool
	backup                     *backup
	restores                   int
	rewinds                    uint32
}

// stored is what a machine backup restores besides the disk: the size, and what the checks know.
type stored struct {
	blocks  uint64
	seen    blockmap.Result // the last committed state
	present contents        // primary: what hosts have written
	tip     *point          // the newest point from which the contents descend
	cloned  ID              // a snapshot that a clone pins
	final   *point          // of a demotion, until its contents are safe elsewhere
}

type backup struct {
	stored
	disk map[uint64][]byte
}

func (s *side) takeBackup() { s.backup = &backup{s.stored, maps.Clone(s.disk)} }

// offline returns another map over the committed blocks, for looking at them.
func (s *side) offline() *machine { return newMachine(s.cfg, s.disk) }

func uniqueName(have []blockmap.Snapshot, prefix string, nowMs int64) string {
	name := fmt.Sprint(prefix, nowMs)
	for slices.ContainsFunc(have, func(s blockmap.Snapshot) bool { return s.Name == name }) {
		name += "+"
	}
	return name
}
