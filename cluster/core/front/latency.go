package front

import "clade/cluster/core/wire"

// Latency counts requests by how long they took inside this node: from the kernel's time of receipt
// to handing the answer to the port. Requests without an answer are not counted.
type Latency struct {
	Counts [wire.LatencyBuckets]uint64 // not cumulative
	SumNs  int64
}

func (l *Latency) observe(ns int64) {
	l.Counts[wire.LatencyBucket(ns)]++
	l.SumNs += ns
}

// Latencies are the latencies of answered requests by kind.
type Latencies struct {
	Read, Write, Flush Latency
	// Expired counts the requests that were dropped after a second or longer. Their hosts repeat
	// them, and so wait longer than any latency shows.
	Expired uint64
}

func (l *Latencies) of(kind Op) *Latency {
	switch kind {
	case OpWrite:
		return &l.Write
	case OpFlush:
		return &l.Flush
	}
	return &l.Read // also for verify
}

// counters returns where a volume's requests of one kind are counted. Those to an exported snapshot
// count for its volume, whose owner and disks do the work.
func (v *Volume) counters(kind Op) *wire.OpCounters {
	if v.shown.of != nil {
		v = v.shown.of
	}
	switch kind {
	case OpWrite:
		return &v.IO.Write
	case OpFlush:
		return &v.IO.Flush
	}
	return &v.IO.Read
}

// observe counts an answer that leaves now, for the node and for its volume.
func (a *answer) observe(nowNs int64, node *Latencies) {
	ns := max(nowNs-a.rxNs, 0)
	node.of(a.counted).observe(ns)
	a.v.counters(a.counted).Answer(ns)
}
