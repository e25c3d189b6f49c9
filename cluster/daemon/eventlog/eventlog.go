package eventlog

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/raid"
)

const (
	// queueMax bounds the events that wait while the files are being read. More are dropped.
	queueMax = 20_000
	// batchPause follows each write and each exchange, so that a burst of events is handled in few.
	batchPause = 100 * time.Millisecond
	// messageBytesMax keeps any event small enough for an exchange.
	messageBytesMax = 1000
)

// Options configures a Log.
type Options struct {
	Dir  string // the node's data directory
	Node string // the node's name
	Log  *slog.Logger
	// Ask sends a request to another node, which passes it to Log.Answer.
	Ask func(ctx context.Context, to raid.NodeID, request json.RawMessage) (json.RawMessage, error)
	// Members returns the nodes of the cluster. Nil means that they are not known yet.
	Members func() []raid.NodeID

	keep    int                    // default: events.Keep
	freeMiB func(dir string) int64 // default: datadir.FreeMiB
}

// Log is a node's event log. It is safe for concurrent use.
type Log struct {
	opt     Options
	running context.Context
	stop    context.CancelFunc
	wg      sync.WaitGroup
	loaded  chan struct{} // closed when the files have been read

	storeErr atomic.Pointer[error]

	// The core takes queueMu, so nothing slow may happen while it is held.
	queueMu sync.Mutex
	queue   []api.Event
	changed chan struct{} // closed and replaced when there are new events
	idBase  string
	ids     uint64
	pokes   map[raid.NodeID]chan struct{} // for the exchange goroutines

	mu       sync.Mutex
	log      *events.Log // nil until the files have been read
	cursors  cursors
	problems events.Problems

	summary atomic.Pointer[summary]
}

// summary is an events.Summary of the records up to a position.
type summary struct {
	*events.Summary
	seq int64
}

// New returns a Log that accepts events, and does nothing else before Start.
func New(opt Options) *Log {
	opt.keep = cmp.Or(opt.keep, events.Keep)
	l := &Log{opt: opt, loaded: make(chan struct{}), changed: make(chan struct{}),
		idBase: strings.ToLower(rand.Text()[:10]), pokes: map[raid.NodeID]chan struct{}{}}
	l.running, l.stop = context.WithCancel(context.Background())
	return l
}

// Start reads the files in the background.
func (l *Log) Start() { l.wg.Go(l.store) }

// Close writes the remaining events, and ends all goroutines.
func (l *Log) Close() {
	l.stop()
	l.wg.Wait()
}

// Record adds an event, and never blocks. An event without an id is an observation of this node: it
// gets an id, and the current time unless it has one, and is sent to the other nodes.
func (l *Log) Record(e api.Event) {
	e.Message = events.OneLine(e.Message, messageBytesMax)
	l.queueMu.Lock()
	defer l.queueMu.Unlock()
	if e.ID == "" {
		l.ids++
		e.ID, e.Reporter = fmt.Sprintf("%s-%06d", l.idBase, l.ids), l.opt.Node
		e.TimeMs = cmp.Or(e.TimeMs, time.Now().UnixMilli())
	}
	if len(l.queue) < queueMax {
		l.queue = append(l.queue, e)
		l.announce()
	}
}

// announce wakes all who wait for events. The caller holds queueMu.
func (l *Log) announce() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Records returns all events, and a channel that is closed when there may be more. It does not wait
// for the files: until they have been read, there are no events.
func (l *Log) Records() (events.Records, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.drain()
}

// drain is Records for a caller that holds mu.
func (l *Log) drain() (events.Records, <-chan struct{}) {
	if l.log == nil {
		return nil, l.loaded
	}
	l.queueMu.Lock()
	queue, changed := l.queue, l.changed
	l.queue = nil
	l.queueMu.Unlock()
	for _, e := range queue {
		l.log.Add(time.Now().UnixMilli(), e)
	}
	return l.log.Records(), changed
}

// Ready waits until the files have been read.
func (l *Log) Ready(ctx context.Context) error {
	select {
	case <-l.loaded:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("this node is still reading its events: %w", ctx.Err())
	}
}

// Summary returns the recent history for the status.
func (l *Log) Summary() *events.Summary {
	records, _ := l.Records()
	s := l.summary.Load()
	if s == nil || s.seq != records.Last() {
		s = &summary{records.Summary(), records.Last()}
		l.summary.Store(s)
	}
	return s.Summary
}

// Observe records the problems that have begun or ended. Call it about once a second.
func (l *Log) Observe(o *events.Observation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drain()
	if l.log == nil {
		return
	}
	for _, e := range l.problems.Step(l.log, l.opt.Node, o) {
		l.Record(e)
	}
}

// sleep waits for d or for a signal, and reports whether the Log is still open.
func (l *Log) sleep(d time.Duration, signal <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-signal:
	case <-l.running.Done():
	}
	return l.running.Err() == nil
}
