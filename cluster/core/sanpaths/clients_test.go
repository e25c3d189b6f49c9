package sanpaths

import (
	"testing"

	"clade/aoe"
)

// Such a client is recognized by its pattern of retransmissions.
func TestAClientThatGetsNoLargeFrame(t *testing.T) {
	mac := aoe.MAC{2, 1}
	read := func(lba uint64) *aoe.Action { return &aoe.Action{Kind: aoe.ActionRead, LBA: lba, Sectors: 16} }
	for name, c := range map[string]struct {
		ask  func(i int) (*aoe.Action, int64) // returns request i and the delay before it
		lost bool
	}{
		"four reads again and again": {func(i int) (*aoe.Action, int64) { return read(uint64(i % 4 * 16)), 100 * ms }, true},
		"one read again and again":   {func(int) (*aoe.Action, int64) { return read(0), 300 * ms }, true},
		"always something new":       {func(i int) (*aoe.Action, int64) { return read(uint64(i * 16)), 100 * ms }, false},
		"something new now and then": {func(i int) (*aoe.Action, int64) {
			if i%8 == 0 {
				return read(uint64(10_000 + 16*i)), 100 * ms
			}
			return read(uint64(i % 4 * 16)), 100 * ms
		}, false},
		"a small file in a loop":         {func(i int) (*aoe.Action, int64) { return read(uint64(i % 4 * 16)), ms }, false},
		"small reads of the same blocks": {func(int) (*aoe.Action, int64) { return &aoe.Action{Kind: aoe.ActionRead, Sectors: 2}, 100 * ms }, false},
		"it writes, too": {func(i int) (*aoe.Action, int64) {
			if i%16 == 15 {
				return &aoe.Action{Kind: aoe.ActionWrite, Sectors: 16}, 100 * ms
			}
			return read(0), 100 * ms
		}, false},
	} {
		var ports Clients
		now := second
		for i := range 200 {
			act, after := c.ask(i)
			now += after
			ports.Asked(now, 0, mac, 1, act)
		}
		if got := ports.Narrow(now, 1); (len(got) == 1) != c.lost {
			t.Errorf("%s: %+v", name, got)
		}
		if got := ports.Narrow(now+ClientGoneNs, 1); len(got) > 0 {
			t.Errorf("%s: after the client has left: %+v", name, got)
		}
	}
}

// If two nodes lose each other's jumbo frames, either port may be faulty. The requests that clients
// send to a volume's owner show whether its port works.
func TestClientsShowWhetherLargeFramesPass(t *testing.T) {
	read := func(lba uint64) *aoe.Action { return &aoe.Action{Kind: aoe.ActionRead, LBA: lba, Sectors: 8} }
	write := &aoe.Action{Kind: aoe.ActionWrite, Sectors: 8}
	for name, c := range map[string]struct {
		ask  func(i int) *aoe.Action
		want int
	}{
		"reads continue":       {func(i int) *aoe.Action { return read(uint64(i * 8)) }, 1},
		"writes come":          {func(i int) *aoe.Action { return []*aoe.Action{read(0), write}[i%2] }, 1},
		"reads are sent again": {func(int) *aoe.Action { return read(0) }, -1},
		"small requests alone": {func(i int) *aoe.Action { return &aoe.Action{Kind: aoe.ActionRead, LBA: uint64(i), Sectors: 2} }, 0},
	} {
		var ports Clients
		var p port
		now := second
		for i := range 20 {
			now += 100 * ms
			p.passages[ports.Asked(now, 0, aoe.MAC{2, 1}, 1, c.ask(i))] = now
		}
		if got := p.clientEvidence(now, 0); got != c.want {
			t.Errorf("%s: %d", name, got)
		}
		if got := p.clientEvidence(now+evidenceNs, 0); got != 0 {
			t.Errorf("%s: a second later: %d", name, got)
		}
	}
}

func TestReadsProveNothingWhereWritesHaveStopped(t *testing.T) {
	const lostNs, nowNs = 10 * second, 12 * second
	for name, c := range map[string]struct {
		wroteNs int64
		want    int
	}{
		"no host writes":                   {0, 1},
		"the last write is long ago":       {lostNs - 5*second, 1},
		"writes stop when probes are lost": {lostNs - 200*ms, 0},
		"a write has come since":           {lostNs + 200*ms, 1},
	} {
		var p port
		p.passages[PassageWrite], p.passages[PassageRead] = c.wroteNs, nowNs
		if got := p.clientEvidence(nowNs, lostNs); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
		p.passages[PassageRead] += stoppedNs
		if got := p.clientEvidence(nowNs+stoppedNs, lostNs); got != 1 {
			t.Errorf("%s: reads do not count later on", name)
		}
	}
}

// repeatRead sends the same large read to a volume several times, and returns the time afterwards.
func repeatRead(ports *Clients, nowNs int64, mac aoe.MAC, times int, apartNs int64) int64 {
	for range times {
		nowNs += apartNs
		ports.Asked(nowNs, 0, mac, 1, &aoe.Action{Kind: aoe.ActionRead, Sectors: 16})
	}
	return nowNs
}

func TestAClientIsBlamedOnlyAfterManyRepeatsOverSeconds(t *testing.T) {
	for name, c := range map[string]struct {
		times   int
		apartNs int64
		blamed  bool
	}{
		"many repeats over seconds":      {20, 300 * ms, true},
		"a short burst":                  {20, 100 * ms, false},
		"a program that rereads a block": {100, 50 * ms, false},
		"a few repeats":                  {5, second, false},
		"a read every second":            {100, second, false},
		"a periodic check":               {20, 30 * second, false},
	} {
		var ports Clients
		ports.Asked(second, 0, aoe.MAC{2}, 1, &aoe.Action{Kind: aoe.ActionWrite, Sectors: 16})
		nowNs := repeatRead(&ports, 10*second, aoe.MAC{2}, c.times, c.apartNs)
		if got := ports.Narrow(nowNs, 1); (len(got) == 1) != c.blamed || len(ports.Narrow(nowNs, 2)) > 0 {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestAVerifyShowsNothingAboutLargeFrames(t *testing.T) {
	var ports Clients
	verify := &aoe.Action{Kind: aoe.ActionVerify, Sectors: 16}
	if got := ports.Asked(second, 0, aoe.MAC{2}, 1, verify); got != PassageUnknown {
		t.Errorf("it shows %d", got)
	}
}

func TestNewClientsReplaceThoseThatHaveLeft(t *testing.T) {
	var ports Clients
	for i := range clientPortsMax {
		repeatRead(&ports, second, aoe.MAC{2, 1, byte(i)}, 1, 0)
	}
	nowNs := repeatRead(&ports, second, aoe.MAC{2}, 20, 300*ms)
	if got := ports.Narrow(nowNs, 1); len(got) > 0 {
		t.Errorf("the full table has grown: %v", got)
	}
	nowNs = repeatRead(&ports, nowNs+ClientGoneNs, aoe.MAC{2}, 20, 300*ms)
	if got := ports.Narrow(nowNs, 1); len(got) != 1 {
		t.Errorf("after the other clients have left: %v", got)
	}
}

func TestScatteredReadsAreNoRepeats(t *testing.T) {
	var ports Clients
	for i := range int64(500) {
		read := &aoe.Action{Kind: aoe.ActionRead, LBA: uint64(i * i * 16), Sectors: 16}
		if got := ports.Asked(second+i*10*ms, 0, aoe.MAC{2}, 1, read); got != PassageRead {
			t.Fatalf("read %d shows %d", i, got)
		}
	}
}
