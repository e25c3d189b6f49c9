package sanpaths

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"clade/aoe"
	"clade/raid"
)

// A client whose own port loses large frames finds its volumes and then hangs at the first read: it
// repeats the same read, since no answer arrives, and none of its large writes comes. Only the
// volume's owner can see that, so it watches for this pattern.

// clientPort is a client's port on a SAN path, as the owner of a volume knows it.
type clientPort struct {
	clientKey
	wroteNs int64 // when its last large frame came; at first, when it was first heard
	sinceNs int64 // since when all its large reads repeat earlier ones; 0: they do not
	repeats int   // number of such repeated reads
	eager   bool  // one of them came as soon as a retransmission would
	newest  int64
	places  [64]answeredRead
}

// answeredRead is a large read that was answered.
type answeredRead struct {
	lba uint64
	ns  int64
}

const (
	clientPortsMax     = 256
	clientsReportedMax = 8  // of each volume
	largeSectors       = 3  // more than fit a frame at MTU 1500
	repeatsMin         = 12 // reads in a row that repeat answered ones
	repeatsIfSuspected = 3  // this many suffice if the nodes themselves have lost large frames
	clientAgainNs      = 3 * second
	clientSoonNs       = 60 * ms // no initiator repeats sooner: the answer has arrived, and the same data is read again
	// Initiators retransmit sooner than this at first. A program that polls a block is slower.
	clientPollsNs = 750 * ms
)

// ClientGoneNs is how long a client that says nothing is remembered.
const ClientGoneNs = 20 * second

// Clients holds the ports that have sent large requests to a group of volumes recently.
type Clients struct {
	ports map[clientKey]*clientPort
	last  *clientPort // most frames come from the same port as the one before
}

type clientKey struct {
	mac  aoe.MAC
	path uint8
	vol  raid.VolumeID
}

func (c *Clients) of(nowNs int64, key clientKey) *clientPort {
	if c.last != nil && c.last.clientKey == key {
		return c.last
	}
	p := c.ports[key]
	if p == nil {
		if len(c.ports) >= clientPortsMax {
			maps.DeleteFunc(c.ports, func(_ clientKey, p *clientPort) bool { return nowNs-p.newest > ClientGoneNs })
			c.last = nil
		}
		if len(c.ports) >= clientPortsMax {
			return nil
		}
		if c.ports == nil {
			c.ports = map[clientKey]*clientPort{}
		}
		p = &clientPort{clientKey: key, wroteNs: nowNs}
		c.ports[key] = p
	}
	c.last = p
	return p
}

// Passage says what a client's request shows about large frames on its path.
type Passage int

// What a request can show.
const (
	PassageUnknown Passage = iota
	PassageWrite           // a large write has just arrived
	PassageRead            // large answers seem to arrive, as the client keeps reading
	PassageNone            // large answers do not arrive
)

const (
	evidenceNs = second // how long a request counts as evidence
	// And writes that have stopped: another node has tried by then, and they may have ended by
	// chance.
	stoppedNs = 3 * second
)

// Asked notes a read or write, and returns what it shows.
func (c *Clients) Asked(nowNs int64, path int, mac aoe.MAC, vol raid.VolumeID, act *aoe.Action) Passage {
	if act.Sectors < largeSectors || (act.Kind != aoe.ActionRead && act.Kind != aoe.ActionWrite) {
		return PassageUnknown
	}
	p := c.of(nowNs, clientKey{mac, uint8(path), vol})
	if p == nil {
		return PassageUnknown
	}
	p.newest = nowNs
	if act.Kind == aoe.ActionWrite {
		p.wroteNs, p.sinceNs, p.repeats = nowNs, 0, 0
		return PassageWrite
	}
	at := &p.places[(act.LBA*0x9E3779B97F4A7C15)>>58]
	known := at.ns != 0 && at.lba == act.LBA && nowNs-at.ns < ClientGoneNs && nowNs-at.ns >= clientSoonNs
	p.eager = known && ((p.eager && p.repeats > 0) || nowNs-at.ns < clientPollsNs)
	*at = answeredRead{act.LBA, nowNs}
	switch {
	case !known:
		p.sinceNs, p.repeats = 0, 0
		return PassageRead
	case p.repeats == 0:
		p.sinceNs, p.repeats = nowNs, 1
	default:
		p.repeats++
	}
	if p.repeats >= repeatsIfSuspected {
		return PassageNone
	}
	return PassageUnknown
}

// Showed notes what a client's request has shown about a path.
func (w *Watch) Showed(nowNs int64, path int, p Passage) { w.ports[path].passages[p] = nowNs }

// clientEvidence sums up the evidence of clients for a path: above 0, large frames pass; below 0,
// they do not; 0: unknown. Evidence from before sinceNs, when probes began to be lost, does not
// count. Nor do reads if large writes have stopped at that moment: a client also keeps reading if
// it gets its answers on another path.
func (p *port) clientEvidence(nowNs, sinceNs int64) int {
	young := func(kind Passage) bool { return p.passages[kind] > sinceNs && nowNs-p.passages[kind] < evidenceNs }
	wrote := p.passages[PassageWrite]
	stopped := wrote != 0 && wrote <= sinceNs && sinceNs-wrote < evidenceNs && nowNs-sinceNs < stoppedNs
	switch {
	case young(PassageWrite):
		return 1
	case young(PassageNone):
		return -1
	case young(PassageRead) && !stopped:
		return 1
	}
	return 0
}

// ClientPort is a client's port on a path.
type ClientPort struct {
	MAC  aoe.MAC
	Path int
}

// Narrow returns those ports of a volume's clients that seem to lose large frames.
func (c *Clients) Narrow(nowNs int64, vol raid.VolumeID) (out []ClientPort) {
	for _, p := range c.ports {
		repeatsReads := p.eager && p.repeats >= repeatsMin && nowNs-p.sinceNs >= clientAgainNs
		noLargeWrites := nowNs-p.wroteNs >= clientAgainNs
		if p.vol == vol && repeatsReads && noLargeWrites && nowNs-p.newest < ClientGoneNs {
			out = append(out, ClientPort{p.mac, int(p.path)})
		}
	}
	slices.SortFunc(out, func(a, b ClientPort) int {
		return cmp.Or(bytes.Compare(a.MAC[:], b.MAC[:]), cmp.Compare(a.Path, b.Path))
	})
	return out[:min(len(out), clientsReportedMax)]
}
