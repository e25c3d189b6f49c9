package eventlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/cluster/local/datadir"
	"clade/raid"
)

// network is the logs of three nodes, which ask each other directly.
type network struct {
	t       *testing.T
	keep    int
	dirs    [4]string
	freeMiB atomic.Int64
	fetched atomic.Int64 // bytes of all replies

	mu   sync.Mutex
	logs [4]*Log // by node id; nil: it is down
}

// onNetwork runs a test in virtual time.
func onNetwork(t *testing.T, keep int, test func(*network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{t: t, keep: keep, dirs: [4]string{"", t.TempDir(), t.TempDir(), t.TempDir()}}
		n.freeMiB.Store(1000)
		defer n.stop(1, 2, 3)
		test(n)
	})
}

func (n *network) log(id raid.NodeID) *Log {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.logs[id]
}

func (n *network) ask(ctx context.Context, to raid.NodeID, q json.RawMessage) (json.RawMessage, error) {
	peer := n.log(to)
	if peer == nil {
		return nil, errors.New("down")
	}
	reply, _, err := peer.Answer(ctx, q)
	if n.fetched.Add(int64(len(reply))); max(len(q), len(reply)) > 60<<10 {
		n.t.Errorf("a request of %d bytes, a reply of %d", len(q), len(reply))
	}
	return reply, err
}

func (n *network) start(ids ...raid.NodeID) {
	for _, id := range ids {
		l := New(Options{Dir: n.dirs[id], Node: fmt.Sprint("n", id), Log: slog.New(slog.DiscardHandler), Ask: n.ask,
			Members: func() []raid.NodeID { return nil }, keep: n.keep,
			freeMiB: func(string) int64 { return n.freeMiB.Load() }})
		l.Start()
		n.mu.Lock()
		n.logs[id] = l
		n.mu.Unlock()
		for other := range raid.NodeID(4) {
			if peer := n.log(other); peer != nil && other != id {
				l.PeerUp(other)
				peer.PeerUp(id)
			}
		}
	}
	time.Sleep(time.Second)
}

func (n *network) stop(ids ...raid.NodeID) {
	for _, id := range ids {
		n.mu.Lock()
		l := n.logs[id]
		n.logs[id] = nil
		n.mu.Unlock()
		if l != nil {
			l.Close()
		}
	}
}

// record records the numbered events from first to last on a node.
func (n *network) record(id raid.NodeID, first, last int) {
	for i := first; i <= last; i++ {
		n.log(id).Record(api.Event{Message: fmt.Sprint(i, " ", strings.Repeat("<", 200))})
	}
	time.Sleep(time.Second)
}

// has checks that the newest events of some nodes are those from first to last.
func (n *network) has(first, last int, ids ...raid.NodeID) {
	n.t.Helper()
	for _, id := range ids {
		list := n.log(id).Newest(events.Filter{}, last-first+1).Events
		for i := first; i <= last; i++ {
			if i-first >= len(list) || !strings.HasPrefix(list[i-first].Message, fmt.Sprint(i, " ")) {
				n.t.Fatalf("node %d has %d events, and lacks number %d", id, len(list), i)
			}
		}
	}
}

func TestEventsOutliveTheirNodeAndRestarts(t *testing.T) {
	onNetwork(t, 0, func(n *network) {
		n.start(1, 2)
		n.record(1, 1, 500)
		n.stop(1)
		n.start(3) // it has never met n1
		n.has(1, 500, 2, 3)
		time.Sleep(time.Minute)
		n.record(3, 501, 501)
		n.stop(2, 3)
		n.fetched.Store(0)
		n.start(3)
		n.has(1, 501, 3)
		n.start(2)
		if bytes := n.fetched.Load(); bytes > 10_000 {
			n.t.Errorf("%d bytes were fetched again after a restart", bytes)
		}
	})
}

func TestFilesAreBoundedAndKeepTheNewest(t *testing.T) {
	onNetwork(t, 20, func(n *network) {
		for i := 0; i < 200; i += 5 {
			n.start(1)
			n.has(max(1, i-19), i, 1)
			n.record(1, i+1, i+5)
			n.stop(1)
		}
		lines := 0
		for _, name := range []string{datadir.EventsFile, datadir.OldEventsFile} {
			text, _ := os.ReadFile(filepath.Join(n.dirs[1], name))
			lines += strings.Count(string(text), "\n")
		}
		if lines < 20 || lines > 40 {
			n.t.Errorf("the files have %d lines", lines)
		}
	})
}

func TestAFullFileSystemOnlyDelaysStoring(t *testing.T) {
	onNetwork(t, 0, func(n *network) {
		n.freeMiB.Store(reserveMiB - 1)
		n.start(1, 2)
		n.record(1, 1, 10)
		n.has(1, 10, 1, 2)
		if files, _ := os.ReadDir(n.dirs[1]); len(files) > 0 {
			n.t.Errorf("the last free space went to %v", files)
		}
		n.freeMiB.Store(reserveMiB)
		time.Sleep(2 * retryWrite)
		n.freeMiB.Store(0)
		n.stop(1, 2)
		n.start(1)
		n.has(1, 10, 1)
	})
}

func TestDamagedFilesAreCompletedByOtherNodes(t *testing.T) {
	for name, damage := range map[string]func(text []byte) []byte{
		"cut":     func(text []byte) []byte { return text[:len(text)/2+3] },
		"garbled": func(text []byte) []byte { return slices.Concat(text[:100], make([]byte, 4096), text[4196:]) },
	} {
		t.Run(name, func(t *testing.T) {
			onNetwork(t, 0, func(n *network) {
				n.start(1, 2)
				n.record(2, 1, 20)
				time.Sleep(time.Minute)
				n.record(1, 21, 21) // stores the cursor
				n.stop(1)
				path := filepath.Join(n.dirs[1], datadir.EventsFile)
				text, err := os.ReadFile(path)
				if err = errors.Join(err, os.WriteFile(path, damage(text), 0o600)); err != nil {
					n.t.Fatal(err)
				}
				n.start(1)
				n.stop(1, 2)
				n.start(1)
				n.has(1, 21, 1)
			})
		})
	}
}

func TestACursorContinuesOnAnyNode(t *testing.T) {
	onNetwork(t, 0, func(n *network) {
		n.start(1, 2)
		n.record(1, 1, 3)
		time.Sleep(time.Hour)
		start := n.log(1).Newest(events.Filter{}, 1).Cursor
		next := func(id raid.NodeID, text string, limit, want int) *api.EventList {
			ctx, cancel := context.WithTimeout(n.t.Context(), 5*time.Second)
			defer cancel()
			after, valid := ParseCursor(text)
			list := n.log(id).Next(ctx, events.Filter{}, after, limit)
			if !valid || len(list.Events) != want {
				n.t.Fatalf("after %s, node %d has %d events, not %d", text, id, len(list.Events), want)
			}
			return list
		}
		next(1, start, 9, 0)
		time.AfterFunc(time.Second, func() { n.log(2).Record(api.Event{Message: "awaited"}) })
		list := next(1, start, 9, 1)
		n.record(2, 4, 6)
		if list = next(1, list.Cursor, 2, 2); !list.More {
			n.t.Error("the limit has left out an event, but More is not set")
		}
		next(1, list.Cursor, 2, 1)
		next(2, start, 9, 4)
	})
}
