package front

import (
	"testing"

	"clade/aoe"
)

func TestOnlyANodeThatKnowsNamesTheOccupant(t *testing.T) {
	l := leased(t, 10*second)
	fr, v := served(t, 1, &l.Record)
	fr.cfg.PathMACs, fr.Known.NextVolume = []aoe.MAC{{2, 9}}, v.ID+1
	host, stranger := aoe.MAC{2, 1}, aoe.MAC{2, 2}
	fr.Clients.mayUse(v, &aoe.Request{Src: host}, 0, true, fr.now)
	check := func(when string, from aoe.MAC, want string) {
		t.Helper()
		request := aoe.AppendOccupantRequest(nil, aoe.Header{Dst: aoe.Broadcast, Src: from, Shelf: 7, Slot: 1})
		fr.Frame(&SANFrame{RxNs: fr.now, Data: request})
		got := silence
		for _, f := range fr.Turn(fr.now, nil) {
			var r aoe.Response
			if aoe.ParseResponse(f.Header, &r) == nil && r.Command == aoe.CommandOccupant {
				got, _ = aoe.ParseOccupantReply(&r)
			}
		}
		if got != want {
			t.Errorf("%s: the answer is %q, want %q", when, got, want)
		}
	}
	fr.Drop(v)
	check("without an owner", host, v.Conf.Identity.Serial)
	check("to a host that never used the slot", stranger, silence)
	fr.Remove(v)
	check("after the deletion", host, "")
	fr.Known.NextVolume = v.ID
	check("before the creation has applied", host, silence)
	fr.Known.NextVolume = v.ID + 1
	fr.Tick(fr.now + 60*second)
	check("without a lease", host, silence)
}

func TestWhoIsToldTheOccupantOfASlot(t *testing.T) {
	for name, c := range map[string]struct {
		script string
		shelf  uint16
		want   string
	}{
		"a host that has closed the volume": {"write close", 7, success},
		"not after its deletion":            {"write close delete", 7, silence},
		"not for another target's shelf":    {"write", 8, silence},
	} {
		n := newEmptyNode(t)
		n.v = n.serve(0)
		n.play(c.script)
		if got := n.ask(frame(aoe.AppendOccupantRequest(nil, n.header())).broadcast(c.shelf, 0)); got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}
