package eventlog

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/raid"
	"clade/raid/backoff"
)

// A node sends its own observations to every peer immediately. That is best effort. What makes the
// logs equal is that each exchange also fetches everything that the peer has learned since the
// previous one, from whichever source. There is an exchange whenever two nodes connect, and
// occasionally in between.

const (
	// idleExchange is how often an idle node has an exchange, with all of its peers together.
	idleExchange    = 10 * time.Second
	exchangeTimeout = 10 * time.Second
	// batchBytes bounds the events in one message. The mesh allows 64 KiB for a request or a reply.
	batchBytes = 40 << 10
)

// request wraps an exchange in a key that earlier releases reject.
type request struct {
	Exchange *batch `json:"events"`
}

// batch is both directions of an exchange.
type batch struct {
	Events []api.Event `json:"events"`
	// Cursor is a position in the log of the node that answers. In the request, it says where to
	// continue. In the reply, it says how far Events go.
	Cursor int64 `json:"cursor"`
	More   bool  `json:"more,omitempty"`
}

// fill returns the first records that fit into a batch, skipping those that want rejects. If there
// are no records, the cursor is end.
func fill(records events.Records, end int64, want func(*api.Event) bool) batch {
	b, size := batch{Cursor: end}, 0
	for i := range records {
		e := &records[i].Event
		if !want(e) {
			continue
		}
		text, _ := json.Marshal(e) // an Event has only strings and numbers
		size += len(text)
		if size > batchBytes && len(b.Events) > 0 {
			b.Cursor, b.More = records[i-1].Seq, true
			break
		}
		b.Events = append(b.Events, *e)
	}
	return b
}

// PeerUp says that a connection to a peer has come up. It never blocks, and must not be called
// after Close.
func (l *Log) PeerUp(id raid.NodeID) {
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	poke := l.pokes[id]
	if poke == nil {
		poke = make(chan struct{}, 1)
		l.pokes[id] = poke
		l.wg.Go(func() { l.exchangeWith(id, poke) })
	}
	select {
	case poke <- struct{}{}:
	default:
	}
}

// exchangeWith is the goroutine of one peer. It ends when the peer has left the cluster.
func (l *Log) exchangeWith(id raid.NodeID, poke <-chan struct{}) {
	if l.Ready(l.running) != nil {
		return
	}
	own := func(e *api.Event) bool { return e.Reporter == l.opt.Node }
	records, _ := l.Records()
	sent := records.Last() // the peer fetches the earlier events
	timer := time.NewTimer(idleExchange)
	defer timer.Stop()
	for due, retry := false, time.Duration(0); ; {
		records, changed := l.Records()
		if !due && retry > 0 {
			changed = nil // the peer is down, so each new event would encode a batch in vain
		}
		out := fill(records.After(sent), records.Last(), own)
		if len(out.Events) == 0 {
			sent = out.Cursor
		}
		if !due && (len(out.Events) == 0 || retry > 0) {
			select {
			case <-changed:
			case <-poke:
				due = true
			case <-timer.C:
				due = true
			case <-l.running.Done():
				return
			}
			continue
		}
		began := time.Now()
		more, err := l.exchange(id, out.Events)
		members := l.opt.Members()
		idle := idleExchange * time.Duration(max(1, len(members)-1))
		switch {
		case err == nil:
			sent, due, retry = out.Cursor, more, 0
			timer.Reset(idle)
		case members != nil && !slices.Contains(members, id) && l.forget(id, poke):
			return
		default:
			due, retry = false, backoff.New(2*batchPause, idle).Next(retry)
			timer.Reset(retry)
		}
		pause := batchPause
		if more || out.More { // a mass failover has thousands of events, and needs the CPU itself
			pause = min(4*time.Since(began), time.Second)
		}
		if !l.sleep(pause, nil) {
			return
		}
	}
}

// forget reports whether the goroutine of a peer may end: the peer has not just connected again.
func (l *Log) forget(id raid.NodeID, poke <-chan struct{}) bool {
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	if len(poke) == 0 {
		delete(l.pokes, id)
	}
	return len(poke) == 0
}

// exchange sends events to a peer, and fetches one batch. It reports whether the peer has more.
func (l *Log) exchange(id raid.NodeID, own []api.Event) (more bool, err error) {
	l.mu.Lock()
	q := request{&batch{Events: own, Cursor: l.cursors[id]}}
	l.mu.Unlock()
	text, err := json.Marshal(q)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(l.running, exchangeTimeout)
	defer cancel()
	if text, err = l.opt.Ask(ctx, id, text); err != nil {
		return false, err
	}
	var reply batch
	if err := json.Unmarshal(text, &reply); err != nil {
		return false, err
	}
	l.receive(reply.Events)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cursors[id] = reply.Cursor
	return reply.More, nil
}

// receive adds events from a peer.
func (l *Log) receive(list []api.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drain() // keeps the order of arrival
	added := false
	for _, e := range list {
		added = l.log.Add(time.Now().UnixMilli(), e) || added
	}
	if added {
		l.queueMu.Lock()
		defer l.queueMu.Unlock()
		l.announce()
	}
}

// Answer answers a request of another node, if it is an exchange of events.
func (l *Log) Answer(ctx context.Context, text json.RawMessage) (reply json.RawMessage, isExchange bool, err error) {
	var q request
	if json.Unmarshal(text, &q) != nil || q.Exchange == nil {
		return nil, false, nil //nolint:nilerr // it is for someone else to judge
	}
	if err := l.Ready(ctx); err != nil {
		return nil, true, err
	}
	l.receive(q.Exchange.Events)
	records, _ := l.Records()
	all := func(*api.Event) bool { return true }
	reply, err = json.Marshal(fill(records.After(q.Exchange.Cursor), records.Last(), all))
	return reply, true, err
}
