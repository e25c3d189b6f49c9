package lease

// The volumes of a dead host wait until the promises to it have run out. So a node asks for no
// longer a promise than its machine and its network have recently shown to need. Safety does not
// depend on the choice: each answer says how long its promise lasts.

const (
	needLeastNs  = 250 * ms
	needFactor   = 3 // times the longest wait for a renewal
	needSpareNs  = 50 * ms
	needMemoryNs = 600 * second // a wait counts for at least so long, and at most twice as long
	// A new term opens disks and connections: it asks for the whole promise, and its waits do not
	// count.
	needBeginNs = second

	// pauseNs is longer than a node that runs ever goes without an input, as it sends ten beacons a
	// second.
	pauseNs = 150 * ms
)

// need chooses how long a promise this process asks for.
type need struct {
	mostNs  int64    // the configured promise
	fromNs  int64    // waits count from then on; 0: the term has had no lease yet
	sinceNs int64    // when waits[0] began
	waits   [2]int64 // the longest wait of the present period, and of the one before
}

// waited notes that the lease was not renewed for a time. If the whole promise would not have been
// enough, that was a fault, not the usual delay.
func (n *need) waited(nowNs, ns int64) {
	n.age(nowNs)
	if n.counts(nowNs) && ns <= n.mostNs {
		n.waits[0] = max(n.waits[0], ns)
	}
}

func (n *need) counts(nowNs int64) bool { return n.fromNs != 0 && nowNs >= n.fromNs }

func (n *need) age(nowNs int64) {
	if nowNs-n.sinceNs >= needMemoryNs {
		n.sinceNs, n.waits = nowNs, [2]int64{0, n.waits[0]}
	}
}

// ns returns the promise to ask for; 0: all that the voter gives. An operator who has configured
// more than the default gets all of it.
func (n *need) ns(nowNs int64) int64 {
	n.age(nowNs)
	ns := max(needFactor*max(n.waits[0], n.waits[1])+needSpareNs, needLeastNs)
	if ns >= n.mostNs || n.mostNs > DefaultPromiseNs || !n.counts(nowNs) {
		return 0
	}
	return ns
}

// Passed says that ns have passed since the node's last input. If that is long, the process or its
// machine has stood still.
func (l *Lease) Passed(nowNs, ns int64) {
	l.nowNs = nowNs
	if ns >= pauseNs {
		l.wokeNs = nowNs
		l.need.waited(nowNs, ns)
		l.voter.Woke(nowNs)
	}
}

// WokeNs returns when this process last continued after it had stood still; 0: never. What it has
// not heard before that proves nothing.
func (l *Lease) WokeNs() int64 { return l.wokeNs }

// MostNs returns the configured promise, which a node gets that asks for no shorter one.
func (l *Lease) MostNs() int64 { return l.need.mostNs }
