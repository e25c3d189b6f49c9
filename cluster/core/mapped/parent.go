package mapped

import (
	"bytes"
	"errors"
	"slices"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/blockmap"
)

// FetchServer reads a volume's snapshots for the owners of its clones. It takes no write and no
// lock, and waits only for the volume's own parent, so no two owners can wait for each other.
//
// Each clone has a bounded queue and a share of the reads in progress. So neither a busy clone nor
// a silent grandparent can lock out the other clones, or the volume's own hosts.
type FetchServer struct {
	node *Node
	v    *Volume

	queues  []*fetchQueue
	running int // fetches that the map has
}

// fetchQueue holds the fetches of one clone.
type fetchQueue struct {
	clone   raid.VolumeID
	node    raid.NodeID // that sent the last fetch
	waiting []wire.Fetch
	open    map[wire.Fetch]bool // waiting or running
	blocks  uint64              // of the running ones
}

const (
	fetchesMax     = 1024 // open fetches of one clone
	fetchBlocksMax = 4096 // blocks being read for all clones
	fetchBlocksMin = 32   // each clone may have this many, however many clones there are
)

// FetchOut is a message about inherited blocks for another node.
type FetchOut struct {
	To  raid.NodeID
	Msg *wire.PeerMessage
}

// Take queues a fetch, unless it repeats an open one or the clone's queue is full.
func (s *FetchServer) Take(from raid.NodeID, f wire.Fetch) {
	forLaterOwner := f.Epoch > s.v.Epoch
	badRange := !f.Ranges && (f.To < f.From || f.To-f.From > blockmap.FetchBlocksMax)
	if forLaterOwner || badRange || f.Snapshot == [16]byte{} {
		return
	}
	i := slices.IndexFunc(s.queues, func(q *fetchQueue) bool { return q.clone == f.Clone })
	if i < 0 {
		i, s.queues = len(s.queues), append(s.queues, &fetchQueue{clone: f.Clone, open: map[wire.Fetch]bool{}})
	}
	q := s.queues[i]
	q.node = from
	if !q.open[f] && len(q.open) < fetchesMax {
		q.open[f], q.waiting = true, append(q.waiting, f)
		s.v.Map.wake()
	}
}

// Open returns how many fetches are queued or running.
func (s *FetchServer) Open() (n int) {
	for _, q := range s.queues {
		n += len(q.open)
	}
	return n
}

// start gives the map the fetches whose turn has come. A suspended volume still serves reads.
func (s *FetchServer) start() {
	v := s.v
	if len(s.queues) == 0 || !v.Serving() || v.front.HandingOff() || !v.Owner.AdmittingReads() {
		return
	}
	share := uint64(max(fetchBlocksMax/len(s.queues), fetchBlocksMin))
	for _, q := range s.queues {
		for len(q.waiting) > 0 && q.blocks < share {
			f := q.waiting[0]
			q.waiting = q.waiting[1:]
			s.serve(q, f)
		}
	}
}

// forgetIdle removes the queues of clones that fetch nothing at the moment.
func (s *FetchServer) forgetIdle() {
	s.queues = slices.DeleteFunc(s.queues, func(q *fetchQueue) bool { return len(q.open) == 0 })
}

func (s *FetchServer) serve(q *fetchQueue, f wire.Fetch) {
	m, blocks := s.v.Map, f.To-f.From
	if f.Ranges {
		blocks = 1
	}
	s.running, q.blocks = s.running+1, q.blocks+blocks
	end := func(reply *wire.Fetched) { // nil: the clone has to repeat the fetch
		s.running, q.blocks = s.running-1, q.blocks-blocks
		delete(q.open, f)
		m.more = m.more || len(q.waiting) > 0
		if reply != nil {
			reply.Fetch = f
			s.reply(q.node, reply)
		}
	}
	if f.Ranges || blocks == 0 {
		s.look(f, end)
		return
	}
	io := raid.IO{Offset: f.From * raid.BlockBytes, Bytes: int(blocks) * raid.BlockBytes, Background: f.Background}
	io.Token = m.tokenFor(func(c raid.Completion) {
		switch {
		case c.Kind == raid.DoneRead:
			end(s.withData(q.node, c.Data, io.Bytes))
		case c.Kind != raid.DoneUnreadable:
			end(nil)
		case m.has(f.Snapshot):
			end(&wire.Fetched{Outcome: wire.FetchUnreadable})
		default:
			end(&wire.Fetched{Outcome: wire.FetchMissing})
		}
	})
	m.Blocks.ReadOf(&io, f.Snapshot)
}

// withData returns a reply with a copy of the data, or without data if it is all zeros. The copy is
// pooled only if it goes to another node, because a local clone keeps it for an unknown time.
func (s *FetchServer) withData(to raid.NodeID, data [][]byte, size int) *wire.Fetched {
	switch {
	case !slices.ContainsFunc(data, func(b []byte) bool { return !bytes.HasPrefix(zeroPiece[:], b) }):
		return &wire.Fetched{}
	case to == s.node.ID || s.node.Lend == nil:
		return &wire.Fetched{Data: bytes.Join(data, nil)}
	}
	loan := s.node.Lend(size)
	reply := &wire.Fetched{Data: loan.Bytes[:0], Done: loan.Done}
	for _, b := range data {
		reply.Data = append(reply.Data, b...)
	}
	return reply
}

// look answers whether a snapshot exists, and where it has data if the fetch asks for that.
func (s *FetchServer) look(f wire.Fetch, end func(*wire.Fetched)) {
	m := s.v.Map
	have, known := m.Blocks.Snapshots.Have()
	i := slices.IndexFunc(have.Snapshots, func(x blockmap.Snapshot) bool { return x.ID == f.Snapshot })
	switch {
	case !known: // Changes reads the snapshot table even while the volume is suspended
		m.Ask(func(k *blockmap.Keeper, token uint64) { k.Changes(token, 0, 0, 0) }, func(blockmap.Result) { end(nil) })
		return
	case i < 0:
		end(&wire.Fetched{Outcome: wire.FetchMissing})
		return
	case !f.Ranges:
		end(&wire.Fetched{})
		return
	}
	gen := have.Snapshots[i].Gen
	m.Ask(func(k *blockmap.Keeper, token uint64) { k.Changes(token, 0, gen, f.From) }, func(r blockmap.Result) {
		out := &wire.Fetched{Next: r.Next}
		switch {
		case errors.Is(r.Err, blockmap.ErrBusy):
			out = nil
		case errors.Is(r.Err, blockmap.ErrNone):
			out.Outcome = wire.FetchMissing
		case r.Err != nil:
			out.Outcome = wire.FetchUnreadable
		default:
			for _, x := range r.Ranges {
				out.Allocated = append(out.Allocated,
					wire.Span{Offset: x.From * raid.BlockBytes, Bytes: (x.To - x.From) * raid.BlockBytes})
			}
		}
		end(out)
	})
}

func (s *FetchServer) reply(to raid.NodeID, r *wire.Fetched) {
	if to != s.node.ID {
		s.node.Wants.Fetches = append(s.node.Wants.Fetches, FetchOut{to, &wire.PeerMessage{Fetched: r}})
	} else if m := s.node.MapOf(r.Clone); m != nil {
		m.Origin.Fetched(r)
	}
}
