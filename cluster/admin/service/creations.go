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
}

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

func (x *creations) propose(ctx context.Context, cluster gateway, c *membership.Create) (*wire.AdminReply, error) {
	select {
	case x.proposed <- struct{}{}:
		defer func() { <-x.proposed }()
		return cluster.propose(ctx, c)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
