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

// A paused owner may not know that the settings or the size have changed.
func TestWhichAnswersOfAStrictVolumeWaitForTheDisks(t *testing.T) {
	n := newNode(t, strict)
	n.change(func(c *membership.Volume) { c.Control.Reserved = []aoe.MAC{aoeHost} })
	for _, c := range []struct {
		name    string
		request frame
		waits   bool
		want    string
	}{
		{"the mask", n.readMask(), true, success},
		{"the reservation", aoe.AppendReserveRequest(nil, n.header(), aoe.ReserveRead, nil), true, success},
		{"a reserved volume", n.read(0).from(otherAoEHost), true, failure},
		{"a read beyond the end", n.read(1 << 30), true, failure},
		{"the config string", n.query(), false, success},
		{"IDENTIFY", n.identify(), false, success},
		{"the power mode", n.ata(aoe.ATACheckPower, 0, 0), false, success},
		{"an unknown command", n.ata(0x01, 0, 0), false, failure},
	} {
		n.diskStuck = true
		early := n.ask(c.request)
		n.diskStuck = false
		n.run(10 * ms)
		if (early == silence) != c.waits {
			t.Errorf("%s: %s without the disks", c.name, early)
		}
		n.expect(c.name, c.request, c.want)
	}
}

// A paused owner may not know that the host has been attached.
func TestAStrictVolumeConfirmsThatItRefusesAConfigString(t *testing.T) {
	n := newNode(t, strict)
	n.change(func(c *membership.Volume) { c.Access = membership.Access{Restricted: true} })
	set := frame(aoe.AppendConfigRequest(nil, n.header(), aoe.ConfigSet, []byte("mine")))
	n.diskStuck = true
	if got := n.ask(set); got != silence {
		t.Errorf("%s without the disks", got)
	}
	n.diskStuck = false
	n.run(10 * ms)
	n.expect("with the disks", set, failure)
}

func TestUnconfirmedAnswersAreDropped(t *testing.T) {
	n := newIdleNode(t, strict)
	n.diskStuck = true
	for range submittedMax + 1 {
		n.send(n.readMask())
		n.submit(Request{Op: OpRead})
	}
	n.turn()
	if got, want := n.fr.Stats.DropInitiator, uint64(submittedMax+1-n.v.framesMax()+1); got != want {
		t.Errorf("%d requests exceed their host's share, want %d", got, want)
	}
	n.skip(second)
	n.sent = nil
	n.v.DropQueued()
	n.run(10 * ms)
	if got := n.fr.Latencies.Expired; got > 0 {
		t.Errorf("%d refusals count as expired I/O", got)
	}
	if len(n.sent) > 0 || n.count(hostio.Dropped) != submittedMax+1 {
		t.Errorf("%d frames are sent, and %d commands dropped", len(n.sent), n.count(hostio.Dropped))
	}
}

func TestOtherVolumesSendTheirErrorsImmediately(t *testing.T) {
	s := newSubmitter(t)
	s.write(1, web, 1)
	s.fr.finish(s.v, raid.Completion{Kind: blockmap.DoneNoSpace})
	s.expect(hostio.Result{Handle: 1, Status: hostio.NoSpace})
}
