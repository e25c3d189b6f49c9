package remote

import (
	"context"
	"testing"
	"time"

	"clade/cluster/core/wire"
)

// tooImpatient reports whether a request about replication would time out on a slow volume.
func tooImpatient(ctx context.Context, q *wire.SnapshotRequest) bool {
	deadline, limited := ctx.Deadline()
	return q != nil && q.Replication != nil && limited && time.Until(deadline) <= stepTimeout
}

func TestASlowVolumeIsReplicated(t *testing.T) {
	waitsLong(t)
	prod, dr, vol, _, image := linkedSites(t)
	for _, s := range []*site{prod, dr} {
		s.slow.Store(true)
		prod.write(1, image, 0, append(randomBytes(512, 2), image[:4096]...))
		check(t, prod.any().Sync(prod.ctx(), volume(vol)))
	}
	dr.slow.Store(false)
	dr.expectCurrent(20, image)
}

func TestASwitchedOffVolumeIsNotPolled(t *testing.T) {
	waitsLong(t)
	prod, dr, vol, _, _ := linkedSites(t)
	p := &session{s: prod.any().Service, id: prod.state().Replication.Link(vol).Peer}
	if len(p.served(prod.state())) != 1 {
		t.Fatal("the volume is not polled while it is on")
	}
	prod.switchOff()
	dr.awaitMessage(20, "its site is off")
	if len(p.served(prod.state())) != 0 {
		t.Error("the volume would not answer, and count as slow")
	}
}
