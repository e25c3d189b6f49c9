package eventlog

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/events"
)

// otherNodeSlack is how far a query goes back when its cursor is that of another node. Positions
// differ between nodes, so only the time of the cursor is of use.
const otherNodeSlack = time.Minute

// Cursor says how far a client has read.
type Cursor struct {
	node        string
	seq, timeMs int64
}

// String returns the form that clients see. It consists of letters, digits and dots.
func (c Cursor) String() string { return fmt.Sprintf("%x.%d.%d", c.node, c.seq, c.timeMs) }

// ParseCursor reverses Cursor.String, and reports whether text is valid.
func ParseCursor(text string) (c Cursor, ok bool) {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return c, false
	}
	_, errNode := fmt.Sscanf(parts[0], "%x", &c.node)
	seq, errSeq := strconv.ParseUint(parts[1], 10, 62)
	timeMs, errTime := strconv.ParseUint(parts[2], 10, 62)
	c.seq, c.timeMs = int64(seq), int64(timeMs)
	return c, errNode == nil && errSeq == nil && errTime == nil
}

func (l *Log) cursor(seq int64) string {
	return Cursor{l.opt.Node, seq, time.Now().UnixMilli()}.String()
}

// Newest returns the newest events that f selects. Call Ready first.
func (l *Log) Newest(f events.Filter, limit int) *api.EventList {
	records, _ := l.Records()
	list, more := records.Newest(&f, limit)
	return &api.EventList{Events: list, More: more, Cursor: l.cursor(records.Last())}
}

// Next returns the events that have arrived since a cursor. If there are none, it waits for one
// until ctx ends. Call Ready first.
func (l *Log) Next(ctx context.Context, f events.Filter, after Cursor, limit int) *api.EventList {
	if after.node != l.opt.Node {
		f.SinceMs, after.seq = max(f.SinceMs, after.timeMs-otherNodeSlack.Milliseconds()), 0
	}
	for {
		records, changed := l.Records()
		list, rest := records.After(after.seq).Next(&f, limit)
		after.seq = records[:len(records)-len(rest)].Last()
		if len(list) == 0 {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
			case <-l.running.Done():
			}
		}
		return &api.EventList{Events: list, More: len(rest) > 0, Cursor: l.cursor(after.seq)}
	}
}
