package service

import (
	"context"
	"sync"
	"time"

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

// usedSlot is a slot that a status from before its creation shows as free.
type usedSlot struct {
	slot    int
	created time.Time
}

// recentSlotsMax is far more than the creations that end while one request chooses its slot.
const recentSlotsMax = 256

func newCreations() *creations {
	return &creations{proposed: make(chan struct{}, proposedCreationsMax), chosen: map[*membership.Create]int{}}
}

// chooseSlot returns a free slot, if possible one that no other request is trying. s has all
// changes from before asOf. Call forget when the request ends.
func (x *creations) chooseSlot(s *report.Status, asOf time.Time, request *membership.Create) (int, error) {
	slots := report.SlotsOf(s)
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.chosen, request)
	for _, slot := range x.chosen {
		slots.Take(slot)
	}
	for _, used := range x.recent {
		if used.created.After(asOf) {
			slots.Take(used.slot)
		}
	}
	slot, err := slots.Next()
	if err != nil {
		return report.SlotsOf(s).Next() // the other requests may fail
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
func (x *creations) created(slot membership.Slot) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.recent = append(x.recent[max(0, len(x.recent)+1-recentSlotsMax):], usedSlot{int(slot), time.Now()})
}

func (x *creations) propose(ctx context.Context, cluster gateway, c *membership.Create) (*wire.AdminReply, error) {
	select {
	case x.proposed <- struct{}{}:
		defer func() { <-x.proposed }()
		return cluster.propose(ctx, c)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
