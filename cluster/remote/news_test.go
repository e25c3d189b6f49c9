package remote

import (
	"errors"
	"testing"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/membership"
)

var errInjected = errors.New("injected failure")

// switchOff does what clade site off does, for a site with one volume.
func (s *site) switchOff() {
	s.t.Helper()
	v := s.state().Volumes[0]
	check(s.t, s.any().local.propose(s.ctx(), &membership.Handoff{Vol: v.ID(), Epoch: v.Data.Epoch, Rest: true}))
}

// Steps that need the peer are not repeated while its site is off, so their errors are outdated.
func TestAnOldPollErrorDoesNotHideThatThePeerIsOff(t *testing.T) {
	waitsLong(t)
	prod, dr, _, _, _ := linkedSites(t)
	prod.inject(func(q *wire.SnapshotRequest) error {
		// Only this side's own polls name a generation. Answers to the peer's polls must succeed.
		if r := q.Replication; r != nil && r.Op == replication.OpObserve && r.Gen != 0 {
			return errInjected
		}
		return nil
	})
	prod.awaitMessage(1, errInjected.Error())
	dr.switchOff()
	prod.awaitMessage(1, "its site is off")
}

func TestAnOldTransferErrorDoesNotHideThatThePeerIsOff(t *testing.T) {
	waitsLong(t)
	prod, dr, vol, _, image := linkedSites(t)
	prod.inject(func(q *wire.SnapshotRequest) error {
		if q.Transfer != nil {
			return errInjected
		}
		return nil
	})
	prod.write(1, image, 0, randomBytes(4096, 2))
	_, err := prod.any().local.command(prod.ctx(), vol, replication.Request{Op: replication.OpSync})
	check(t, err)
	dr.awaitMessage(20, "the last transfer failed")
	prod.switchOff()
	dr.awaitMessage(20, "its site is off")
}
