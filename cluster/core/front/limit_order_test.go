package front

import (
	"testing"

	"clade/cluster/core/hostio"
)

// withdrawnBefore returns a submitter whose second write was withdrawn ahead of a third.
func withdrawnBefore(t *testing.T, third Host) *submitter {
	s := newSubmitter(t)
	s.limit()
	s.write(1, web, 1)
	s.write(2, web, 2)
	s.pass(5 * ms)
	s.write(3, third, 3)
	s.fr.Withdraw(s.v.ID, 2)
	s.expect(hostio.Result{Handle: 1, Status: hostio.Done}, hostio.Result{Handle: 2, Status: hostio.Dropped})
	return s
}

func TestARetryKeepsItsPosition(t *testing.T) {
	s := withdrawnBefore(t, web)
	s.write(4, web, 2)
	s.pass(70 * ms)
	s.expect(hostio.Result{Handle: 4, Status: hostio.Done})
}

func TestARetryOvertakesNoOverlappingWriteOfAnotherHost(t *testing.T) {
	s := withdrawnBefore(t, db)
	s.write(4, web, 2)
	s.pass(70 * ms)
	s.expect(hostio.Result{Handle: 3, Status: hostio.Done})
}
