package front

import (
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// failStrictly ends a request to a strict volume as a block map can: without asking any disk.
func (s *submitter) failStrictly(r Request, kind raid.DoneKind) {
	s.change(func(c *membership.Volume) { c.Strict = true })
	row := s.fr.tokens.take()
	r.rxNs = s.fr.now
	s.fr.tokens.rows[row] = token{Request: r, v: s.v, admittedNs: s.fr.now}
	s.v.queued[r.Host]++
	s.fr.finish(s.v, raid.Completion{Token: uint64(row), Kind: kind})
}

func TestAStrictVolumeConfirmsItsErrors(t *testing.T) {
	for _, kind := range []raid.DoneKind{raid.DoneUnreadable, blockmap.DoneNoSpace, blockmap.DoneIncomplete} {
		s := newSubmitter(t)
		s.failStrictly(Request{Host: web, Op: OpWrite, Handle: 1}, kind)
		s.expect()
		s.work()
		s.expect(hostio.Result{Handle: 1, Status: statusOf(kind)})
		if got := s.fr.Latencies.Write.Counts; got != [len(got)]uint64{1} {
			t.Errorf("the latencies of writes are %v, want one request", got)
		}
	}
}

func TestAStrictVolumeConfirmsItsATAErrors(t *testing.T) {
	s := newSubmitter(t)
	s.expect() // sends the announcements
	frame := s.v.request(0, aoe.ATAReadExt)
	handle := frameHandle{bytes: len(frame), header: aoe.ATAHeader(frame)}
	s.failStrictly(Request{Host: HostAt(aoe.MAC{2, 1}), Op: OpRead, frame: handle}, raid.DoneUnreadable)
	if early := s.fr.Turn(s.fr.now, nil); len(early) > 0 {
		t.Fatal("the error is sent before the disks have confirmed the epoch")
	}
	s.work()
	sent := s.fr.Turn(s.fr.now, nil)
	if len(sent) != 1 {
		t.Fatalf("%d frames are sent, want 1", len(sent))
	}
	reply, _ := aoe.ParseATA(sent[0].Header)
	if reply.Command != aoe.StatusError || reply.Feature != errorRegisters[hostio.Unreadable] {
		t.Errorf("the reply is %+v, want a read error", reply)
	}
}
