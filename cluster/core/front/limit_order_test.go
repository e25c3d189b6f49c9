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

func TestWhichRequestsGoAheadOfAWaitingOne(t *testing.T) {
	read, write := Request{Op: OpRead, Bytes: 512}, Request{Op: OpWrite, Bytes: 512}
	find, nextFind := Request{Op: OpFind, Bytes: 512}, Request{Op: OpFind, Bytes: 512, Continues: true}
	farRead, farWrite := Request{Op: OpRead, Bytes: 512, Offset: 512}, Request{Op: OpWrite, Bytes: 512, Offset: 512}
	ofDB := func(r Request) Request {
		r.Host = db
		return r
	}
	for name, c := range map[string]struct {
		withdrawn, waiting, next Request
		ahead                    bool
	}{
		"a retry passes a read":               {write, ofDB(read), write, true},
		"a retry passes a write elsewhere":    {write, ofDB(farWrite), write, true},
		"a read follows its own host's write": {read, write, read, false},
		"a discard follows any write":         {find, ofDB(farWrite), find, false},
		"a discard's next step goes first":    {read, ofDB(farWrite), nextFind, true},
		"that step leaves no position":        {nextFind, farRead, find, false},
		"another host is no retry":            {read, farRead, ofDB(read), false},
		"another operation is no retry":       {read, farRead, write, false},
		"another range is no retry":           {read, read, farRead, false},
	} {
		n := newNode(t, thin)
		n.limit()
		n.send(n.read(100))
		withdrawn := n.submit(c.withdrawn)
		n.run(5 * ms)
		n.submit(c.waiting)
		n.fr.Withdraw(n.v.ID, withdrawn)
		n.run(5 * ms)
		next := n.submit(c.next)
		n.run(70 * ms)
		if ahead := n.result(next).Status == hostio.Done; ahead != c.ahead {
			t.Errorf("%s: results: %+v", name, n.results)
		}
	}
}

func TestThePositionsOfWithdrawnRequestsTakeBoundedMemory(t *testing.T) {
	n := newNode(t)
	n.limit()
	n.send(n.read(0))
	for i := range uint64(reservationsMax + 10) {
		n.fr.Withdraw(n.v.ID, n.submit(Request{Op: OpRead, Offset: i * 512, Bytes: 512}))
	}
	if got := len(n.v.limiter.reserved); got != reservationsMax {
		t.Errorf("%d positions are kept", got)
	}
}
