package front

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// play runs the words of a script: requests of aoeHost, and events of the cluster. It returns the
// outcome of the last request. A driver closes a volume with IDENTIFY.
func (n *node) play(script string) (outcome string) {
	requests := map[string]func() frame{
		"write": func() frame { return n.write(0, 1, 1) },
		"read":  func() frame { return n.read(0) },
		"close": n.identify,
		"query": func() frame { return n.query().with(27, aoe.ATAIdentify) }, // the field is unused here
		"power": func() frame { return n.ata(aoe.ATACheckPower, 0, 0) },
	}
	clients := &n.fr.Clients
	events := map[string]func(){
		"delete":    func() { n.delete(n.v) },
		"create":    func() { n.v = n.serve(1) },
		"move":      func() { n.moveTo(n.v, 2) },
		"rollback":  func() { n.change(func(c *membership.Volume) { c.Data.Rewinds++ }) },
		"rewinding": func() { n.change(func(c *membership.Volume) { c.Data.RewindTo = raid.DiskSet{1} }) },
		"later":     func() { n.skip(sanpaths.ClientGoneNs) },
		"restart": func() {
			known := clients.Known(n.State.Cluster)
			*clients = Clients{vols: clients.vols}
			clients.Load(&known, n.State.NextVolume, n.State.Cluster)
		},
	}
	for word := range strings.FieldsSeq(script) {
		if event := events[word]; event != nil {
			event()
			continue
		}
		f := requests[word[strings.LastIndex(word, "-")+1:]]()
		if strings.Contains(word, "tool-") {
			f = f.byTool()
		}
		if strings.Contains(word, "long-") {
			f = f.padded()
		}
		outcome = n.ask(f)
	}
	return outcome
}

// status returns what the status says of the volume's only client.
func (n *node) status() string {
	var known report.KnownVolume
	n.fr.Clients.Look(n.fr.now, n.v, &known)
	switch clients := n.fr.Clients.Of(n.fr.now, n.v); {
	case len(known.Former) > 0:
		return "refused"
	case len(clients) == 0:
		return "unused"
	case clients[0].Former:
		return "stale"
	case clients[0].Open:
		return "open"
	}
	return "closed"
}

func TestWhenAHostHasAVolumeOpen(t *testing.T) {
	for script, want := range map[string]string{
		"close":                            "unused",
		"long-tool-read":                   "unused", // clade host check
		"write":                            "open",
		"long-read":                        "open",
		"tool-write":                       "open",
		"write close":                      "closed",
		"write close read":                 "open",
		"write long-close query power":     "open",
		"write tool-close":                 "open",
		"tool-read close":                  "open",
		"tool-read tool-close":             "closed",
		"write tool-read close":            "open",
		"write tool-read tool-close":       "open",
		"tool-read write close":            "open",
		"tool-read write tool-close":       "open",
		"write tool-read close tool-close": "closed",
		"write restart":                    "open",
		"write close restart":              "unused",
		"write delete create":              "stale",
		"write close delete create":        "unused",
	} {
		n := newNode(t)
		n.play(script)
		inUse, named := n.fr.InUse(n.v.ID), len(n.fr.Clients.open(n.v)) > 0
		if got := n.status(); got != want || inUse != (want == "open") || named != inUse {
			t.Errorf("%s: %s, want %s; in use: %v, named in refusals: %v", script, got, want, inUse, named)
		}
	}
}

// Its cached writes would corrupt the next volume of the slot.
func TestAHostWithAStaleDeviceGetsNoAnswers(t *testing.T) {
	for script, want := range map[string][2]string{
		"write delete create write":                            {silence, "refused"},
		"write delete create read":                             {silence, "refused"},
		"write delete create tool-write":                       {silence, "refused"},
		"write delete create tool-read":                        {success, "stale"},
		"tool-read delete create tool-read":                    {silence, "refused"},
		"write delete create write later":                      {silence, "stale"},
		"write delete create write close":                      {success, "closed"},
		"write delete create write close write":                {success, "open"},
		"write delete create tool-close write":                 {silence, "refused"},
		"write tool-read delete create close write":            {silence, "refused"},
		"write tool-read delete create tool-close write":       {silence, "refused"},
		"write tool-read delete create close tool-close write": {success, "open"},
		"write delete create write close delete create":        {success, "unused"},
		"write close delete create write":                      {success, "open"},
		"write restart delete create write":                    {silence, "refused"},
		"write rollback write":                                 {silence, "refused"},
		"write rollback close write":                           {success, "open"},
	} {
		n := newNode(t)
		outcome := n.play(script)
		if got := [2]string{outcome, n.status()}; got != want {
			t.Errorf("%s: %v, want %v", script, got, want)
		}
	}
}

// Each change rewrites the file of clients. The next owner must know immediately that a host has
// closed a stale device, or it would refuse that host.
func TestWhichRequestsAreSavedOrToldImmediately(t *testing.T) {
	for script, want := range map[string]struct{ changes, tells int }{
		"write write read":                {1, 0},
		"tool-write tool-read":            {1, 0},
		"write tool-read write tool-read": {2, 0},
		"write close close":               {2, 0},
		"close":                           {1, 0},
		"write delete create close":       {2, 1},
		"write delete create tool-close":  {1, 0},
		"write close delete create close": {3, 0},
	} {
		n := newNode(t)
		n.play(script)
		if changes := int(n.fr.Clients.Changes()); changes != want.changes || n.tells != want.tells {
			t.Errorf("%s: %d changes, %d extra heartbeats", script, changes, n.tells)
		}
	}
}

// Linux queries on all interfaces when it closes a device, and then sends IDENTIFY on one.
func TestWhenAClosingIdentifyCountsForAnotherMAC(t *testing.T) {
	n := newNode(t)
	for _, c := range []struct {
		name   string
		other  []frame
		waitNs int64
		open   bool
	}{
		{"it has just queried", []frame{n.query()}, 0, false},
		{"it queried a second ago", []frame{n.query()}, second, true},
		{"it has written since", []frame{n.query(), n.write(0, 1, 1)}, 0, true},
		{"a routine discovery", []frame{n.query().toAll()}, 0, true},
		{"a tool's query", []frame{n.query().byTool()}, 0, true},
		{"another command", []frame{n.readMask()}, 0, true},
	} {
		n.ask(n.write(0, 1, 1).from(otherAoEHost))
		for _, f := range c.other {
			n.ask(f.from(otherAoEHost))
		}
		n.skip(c.waitNs)
		n.ask(n.identify().byTool().feature(aoe.FeatureForDriver))
		afterTool := n.fr.InUse(n.v.ID)
		n.ask(n.identify())
		if open := n.fr.InUse(n.v.ID); open != c.open || !afterTool {
			t.Errorf("%s: open after a tool's IDENTIFY: %v, after a driver's: %v", c.name, afterTool, open)
		}
	}
}

// reports counts the reports on clients in the heartbeats of some time.
func (n *node) reports(forNs int64) (count int) {
	for range forNs / (100 * ms) {
		n.skip(100 * ms)
		count += len(n.fr.Clients.Reports(n.fr.now))
	}
	return count
}

func TestWhichClientsANodeKeepsReporting(t *testing.T) {
	for script, want := range map[string]struct{ reports, reminds bool }{
		"write":                      {true, false},
		"write close":                {true, false},
		"close":                      {false, false},
		"write move":                 {false, false},
		"write move rewinding":       {true, false},
		"write close move rewinding": {false, false},
		"write move restart":         {true, false},
		"write delete":               {true, true},
		"write delete create move":   {true, true},
		"write close delete":         {false, false},
	} {
		n := newNode(t)
		n.play(script)
		n.reports(second)
		if got := n.reports(2 * clientTellNs); got != map[bool]int{true: 2}[want.reports] {
			t.Errorf("%s: %d reports in 4 s", script, got)
		}
		if got := n.fr.Clients.Remind(n.fr.now); got != want.reminds || (got && n.reports(100*ms) != 1) {
			t.Errorf("%s: a new node is told immediately: %v", script, got)
		}
	}
}

// A heartbeat may be lost.
func TestAChangeIsRepeatedInSeveralHeartbeats(t *testing.T) {
	n := newNode(t)
	for _, script := range []string{"write", "close", "write delete create later write"} {
		n.play(script)
		if got := n.reports(second); got != 4 {
			t.Errorf("%s: %d reports", script, got)
		}
	}
}

func TestOtherNodesLearnWhatTheOwnerKnowsOfAClient(t *testing.T) {
	n := newNode(t)
	n.play("read read")
	n.diskStuck = true
	n.play("write write")
	wroteNs := n.fr.now - 10*ms
	n.fr.Frame(&SANFrame{Path: 1, RxNs: n.fr.now, Data: n.query().toAll().to(n.v.MACs()[1][0])})
	n.fr.Tick(n.fr.now + second)
	want := []report.ClientStatus{{MAC: aoeHost, Open: true, IOAgeNs: n.fr.now - wroteNs, HeardAgeNs: second,
		Paths: []int{0}, Reads: 2, Writes: 2, Resends: 1}}
	peer := Clients{vols: &n.fr.slots}
	peer.Reported(n.fr.now, n.fr.Clients.Reports(n.fr.now))
	for _, clients := range []*Clients{&n.fr.Clients, &peer} {
		if got := clients.Of(n.fr.now, n.v); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v\nwant %+v", got, want)
		}
	}
}

func TestWhichReportOnAClientPrevails(t *testing.T) {
	for name, c := range map[string]struct {
		script   string
		turn     uint32
		want     string
		corrects bool
	}{
		"a later one":                 {"write", 9, "closed", false},
		"one of a node that was away": {"write", 0, "open", true},
	} {
		n := newNode(t)
		n.play(c.script)
		n.reports(second)
		use := wire.ClientUse{Vol: n.v.ID, Epoch: n.v.Epoch, Turn: c.turn}
		n.fr.Clients.Reported(n.fr.now, []wire.ClientReport{{Slot: 1, MAC: aoeHost, Use: use, IO: -1}})
		if got, corrects := n.status(), n.reports(100*ms) > 0; got != c.want || corrects != c.corrects {
			t.Errorf("%s: %s, the sender is corrected: %v", name, got, corrects)
		}
	}
}

func TestADriverAndAToolWithUnrelatedTagsStayApart(t *testing.T) {
	n := newNode(t)
	n.play(strings.Join(slices.Repeat([]string{"write tool-read"}, countFits), " ") + " close")
	if got := n.status(); got != "open" {
		t.Errorf("after the driver's IDENTIFY, the tool's volume is %s", got)
	}
}

func TestEveryNodeHearsThatAHostIsAlive(t *testing.T) {
	n := newNode(t)
	n.play("write move later")
	n.send(n.query().toAll())
	if got := n.fr.Clients.Of(n.fr.now, n.v)[0]; got.HeardAgeNs != 0 {
		t.Errorf("after its discovery: %+v", got)
	}
}

func TestAStaleDeviceThatIsClosedOnTwoInterfacesIsToldImmediately(t *testing.T) {
	n := newNode(t)
	n.play("write")
	n.ask(n.identify().from(otherAoEHost))
	n.play("delete create query")
	n.ask(n.identify().from(otherAoEHost))
	if got := n.status(); got != "closed" || n.tells != 1 {
		t.Errorf("the volume is %s, after %d extra heartbeats", got, n.tells)
	}
}
