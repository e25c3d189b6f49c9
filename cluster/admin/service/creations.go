package service

import (
	"context"
	"sync"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
)

// proposedCreationsMax bounds the creations that one node has in the Raft log. Applying one takes a
// millisecond in a large cluster, during which no host is served.
const proposedCreationsMax = 8

// creations coordinates the simultaneous requests for new volumes on one node.
type creations struct {
	proposed chan struct{} // a semaphore

	mu sync.Mutex
	// chosen has the slot that each request is trying. Without it, all would try the same slot, and
	// all but one would start over.
	chosen map[*membership.Create]int
	// recent has the slots of the latest creations, for requests that have read the status before.
	recent []usedSlot
}

// usedSlot is a slot that a status with a lower Raft index may show as free.
type usedSlot struct {
	slot    int
	applied uint64
}

// recentSlotsMax is far more than the creations that end while one request chooses its slot.
const recentSlotsMax = 256

func newCreations() *creations {
	return &creations{proposed: make(chan struct{}, proposedCreationsMax), chosen: map[*membership.Create]int{}}
}

// chooseSlot returns a free slot, if possible one that no other request is trying. Call forget when
// the request ends.
func (x *creations) chooseSlot(s *report.Status, request *membership.Create) (int, error) {
	slots := report.SlotsOf(s)
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.chosen, request)
	for _, slot := range x.chosen {
		slots.Take(slot)
	}
	for _, used := range x.recent {
		if s.Applied < used.applied {
			slots.Take(used.slot)
		}
	}
	slot, err := slots.Next()
	if err != nil {
		return FreeSlot(s) // the other requests may fail
	}
	x.chosen[request] = slot
	return slot, nil
}

func (x *creations) forget(request *membership.Create) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.chosen, request)
}

// created notes that a volume has got its slot. Call it before forget.
func (x *creations) created(ctx context.Context, cluster gateway, slot membership.Slot) {
	st, err := cluster.node.Status(ctx, nil)
	if err != nil {
		return // at worst, another request tries the slot and starts over
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.recent = append(x.recent[max(0, len(x.recent)+1-recentSlotsMax):], usedSlot{int(slot), st.Cluster.Applied})
}

func (x *creations) propose(ctx context.Context, cluster gateway, c *membership.Create) (*wire.AdminReply, error) {
	select {
	case x.proposed <- struct{}{}:
		reply, err := cluster.propose(ctx, c)
		if <-x.proposed; err == nil {
			x.created(ctx, cluster, c.Slot)
		}
		return reply, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
