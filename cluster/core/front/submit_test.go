package front

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/cluster/core/lease"
	"clade/membership"
	"clade/raid"
)

// submitter uses a volume without building a frame.
type submitter struct {
	*testing.T

	fr    *Front
	v     *Volume
	lease *lease.Lease
	work  func()
}

var web, db = HostNamed("web"), HostNamed("db")

func newSubmitter(t *testing.T) *submitter {
	s := &submitter{T: t, lease: leased(t, 10*second)}
	s.fr, s.v, s.work = servedWithDisk(t, 1, &s.lease.Record)
	s.fr.CopyStep()
	s.attach("web", "db")
	s.pass(ms)
	return s
}

func (s *submitter) change(edit func(*membership.Volume)) {
	conf := *s.v.Conf
	edit(&conf)
	s.fr.Change(s.v, &conf, false)
}

// attach admits only the named hosts.
func (s *submitter) attach(names ...string) {
	s.change(func(c *membership.Volume) {
		c.Access = membership.Access{Restricted: true, ShutOut: c.Access.ShutOut + 1}
		for _, name := range names {
			c.Access.Hosts = append(c.Access.Hosts, membership.Host{Name: name, NVMeIndex: 1})
		}
	})
}

// limit allows one request now, and the next after 60 ms.
func (s *submitter) limit() { s.change(func(c *membership.Volume) { c.Limit.IOPS = 10 }) }

func (s *submitter) pass(ns int64) {
	for end := s.fr.now + ns; s.fr.now < end; {
		s.fr.Tick(s.fr.now + ms)
		s.fr.Step(s.v)
		s.fr.Open(s.v)
		s.work()
	}
}

func filled(value byte) []byte { return bytes.Repeat([]byte{value}, SubmitBytesMax) }

func (s *submitter) write(handle uint64, h Host, value byte) {
	data := filled(value)
	s.fr.Submit(s.v.ID, s.v.Epoch, Request{Host: h, Op: OpWrite, Bytes: len(data), Data: data, Handle: handle})
	clear(data) // the caller may reuse its buffer
}

func (s *submitter) read(handle uint64, h Host) {
	s.fr.Submit(s.v.ID, s.v.Epoch, Request{Host: h, Op: OpRead, Bytes: SubmitBytesMax, Handle: handle})
}

// expect ends a turn, and compares its results.
func (s *submitter) expect(want ...hostio.Result) {
	s.Helper()
	s.fr.Turn(s.fr.now, nil)
	got := s.fr.Results(nil)
	same := func(a, b hostio.Result) bool {
		return a.Handle == b.Handle && a.Status == b.Status && bytes.Equal(a.Data, b.Data)
	}
	if !slices.EqualFunc(got, want, same) {
		for _, r := range got {
			s.Logf("handle %d: status %d, data %.2x", r.Handle, r.Status, r.Data)
		}
		s.Fatalf("these are not the %d expected results", len(want))
	}
}

func TestSubmitReadsAndWrites(t *testing.T) {
	s := newSubmitter(t)
	s.write(1, web, 7)
	s.fr.Submit(s.v.ID, s.v.Epoch, Request{Host: web, Op: OpFlush, Handle: 2})
	s.expect()
	s.pass(5 * ms)
	s.read(3, db)
	s.pass(5 * ms)
	s.expect(hostio.Result{Handle: 1, Status: hostio.Done}, hostio.Result{Handle: 2, Status: hostio.Done},
		hostio.Result{Handle: 3, Status: hostio.Done, Data: filled(7)})
	s.fr.Submit(s.v.ID, s.v.Epoch, Request{Host: web, Op: OpWrite, Zeros: true, Bytes: SubmitBytesMax, Handle: 4})
	s.pass(5 * ms)
	s.read(5, db)
	s.pass(5 * ms)
	s.expect(hostio.Result{Handle: 4, Status: hostio.Done},
		hostio.Result{Handle: 5, Status: hostio.Done, Data: filled(0)})
	if s.v.IO.Read.Ops != 2 || s.v.IO.Write.Ops != 2 {
		t.Errorf("the volume has counted %+v", s.v.IO)
	}
}

func TestSubmitIsLimited(t *testing.T) {
	s := newSubmitter(t)
	s.limit()
	s.write(1, web, 1)
	s.write(2, web, 2)
	s.pass(50 * ms)
	s.expect(hostio.Result{Handle: 1, Status: hostio.Done})
	s.pass(20 * ms)
	s.expect(hostio.Result{Handle: 2, Status: hostio.Done})
	s.change(func(c *membership.Volume) { c.Limit = membership.Limit{} })
	s.read(3, web)
	s.pass(5 * ms)
	s.expect(hostio.Result{Handle: 3, Status: hostio.Done, Data: filled(2)})
}

func TestAWithdrawnWriteNeverRuns(t *testing.T) {
	s := newSubmitter(t)
	s.limit()
	s.write(1, web, 1)
	s.write(2, web, 2)
	s.fr.Withdraw(s.v.ID, 1) // it has been admitted
	s.fr.Withdraw(s.v.ID, 2)
	s.read(3, db)
	s.pass(100 * ms)
	s.expect(hostio.Result{Handle: 2, Status: hostio.Dropped}, hostio.Result{Handle: 1, Status: hostio.Done},
		hostio.Result{Handle: 3, Status: hostio.Done, Data: filled(1)})
}

func TestARequestForAnotherEpochIsDropped(t *testing.T) {
	s := newSubmitter(t)
	s.fr.Submit(s.v.ID, s.v.Epoch+1, Request{Host: web, Op: OpFlush, Handle: 1})
	s.expect(hostio.Result{Handle: 1, Status: hostio.Dropped})
}

func TestSubmitIsFenced(t *testing.T) {
	s := newSubmitter(t)
	s.limit()
	s.write(1, web, 1)
	s.write(2, web, 2) // waits for the limit
	s.attach("web")
	if !s.v.Fenced(s.fr) {
		t.Error("the write of a host that stays attached delays a fence")
	}
	s.attach("db")
	if s.v.Fenced(s.fr) {
		t.Error("a host is fenced while its write is in flight")
	}
	s.write(3, web, 3)
	s.expect(hostio.Result{Handle: 2, Status: hostio.Dropped}, hostio.Result{Handle: 3, Status: hostio.Excluded})
	s.read(4, db)
	s.pass(70 * ms)
	s.expect(hostio.Result{Handle: 1, Status: hostio.Done},
		hostio.Result{Handle: 4, Status: hostio.Done, Data: filled(1)})
	if !s.v.Fenced(s.fr) {
		t.Error("the fence never completes")
	}
	s.change(func(c *membership.Volume) { c.Control.Reserved = []aoe.MAC{{2, 1}} })
	s.read(5, db)
	s.expect(hostio.Result{Handle: 5, Status: hostio.Excluded})
	s.change(func(c *membership.Volume) { c.Strict = true })
	s.read(6, db)
	s.expect() // until the owner has confirmed its epoch
	s.pass(5 * ms)
	s.expect(hostio.Result{Handle: 6, Status: hostio.Excluded})
}

func TestAResultNeedsTheLease(t *testing.T) {
	s := newSubmitter(t)
	s.read(1, web)
	s.pass(5 * ms)
	s.lease.End()
	s.read(2, web)
	s.expect(hostio.Result{Handle: 1, Status: hostio.Dropped}, hostio.Result{Handle: 2, Status: hostio.Dropped})
}

func TestEveryRequestEndsWithItsOwner(t *testing.T) {
	for _, end := range []func(*Front, *Volume){(*Front).Drop, (*Front).Remove} {
		s := newSubmitter(t)
		s.limit()
		s.write(1, web, 1)
		s.write(2, web, 2)
		end(s.fr, s.v)
		s.write(3, web, 3)
		s.expect(hostio.Result{Handle: 1, Status: hostio.Dropped}, hostio.Result{Handle: 2, Status: hostio.Dropped},
			hostio.Result{Handle: 3, Status: hostio.Dropped})
	}
}

func TestSubmitRefusesInvalidRequests(t *testing.T) {
	s := newSubmitter(t)
	for i, r := range []Request{
		{Bytes: 512},
		{Op: OpRead},
		{Op: OpRead, Bytes: -512},
		{Op: OpRead, Bytes: 512, Offset: 1},
		{Op: OpRead, Bytes: SubmitBytesMax + 512},
		{Op: OpRead, Bytes: 1024, Offset: s.v.Conf.SizeBytes() - 512},
		{Op: OpRead, Bytes: 1024, Offset: 1<<64 - 512},
		{Op: OpWrite, Bytes: 512},
	} {
		r.Host = web
		r.Handle = uint64(i)
		s.fr.Submit(s.v.ID, s.v.Epoch, r)
		s.expect(hostio.Result{Handle: r.Handle, Status: hostio.Invalid})
	}
}

func TestTheJournalKnowsTheRangeOfASubmittedWrite(t *testing.T) {
	r := Request{Op: OpWrite, Offset: 1 << 45, Bytes: SubmitBytesMax}
	h := r.journalHeader(0)
	if offset, length := writtenBy(&h); offset != r.Offset || length != r.Bytes || h.Path != raid.NoPath {
		t.Errorf("it has %d bytes at %d, from path %d", length, offset, h.Path)
	}
}

func TestTheOperationsOfSubmit(t *testing.T) {
	for name, c := range map[string]struct {
		options []createOption
		r       Request
		want    hostio.Result
	}{
		"a verify":          {nil, Request{Op: OpVerify, Bytes: 512}, hostio.Result{Status: hostio.Done}},
		"a read of zeros":   {nil, Request{Op: OpRead, Zeros: true, Bytes: 512}, hostio.Result{Status: hostio.Invalid}},
		"a search if thick": {nil, Request{Op: OpFind, Bytes: 512}, hostio.Result{Status: hostio.Invalid}},
		"a search": {[]createOption{thin}, Request{Op: OpFind, Bytes: 512},
			hostio.Result{Status: hostio.Done, Found: hostio.Extent{From: 8192, To: 12288}}},
		"a search beyond the end": {[]createOption{thin}, Request{Op: OpFind, Bytes: 512, Offset: 1 << 40},
			hostio.Result{Status: hostio.Invalid}},
	} {
		n := newNode(t, c.options...)
		n.ask(n.write(16, 8, 1))
		c.want.Handle = n.submit(c.r)
		n.run(10 * ms)
		if got := n.result(c.want.Handle); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
