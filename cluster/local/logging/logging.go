// Package logging builds a node's logger, and a writer for it that never blocks.
package logging

import (
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"clade/cluster/local/config"
)

// NewLogger returns the logger that a configuration asks for.
func NewLogger(w io.Writer, c config.Log) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.Level)); err != nil {
		return nil, fmt.Errorf("log.level %q: choose debug, info, warn or error", c.Level)
	}
	opt := &slog.HandlerOptions{Level: level}
	switch c.Format {
	case "json":
		return slog.New(slog.NewJSONHandler(w, opt)), nil
	case "text", "":
		return slog.New(slog.NewTextHandler(w, opt)), nil
	}
	return nil, fmt.Errorf("log.format %q: choose text or json", c.Format)
}

// logQueueBytesMax bounds the queued lines.
const logQueueBytesMax = 1 << 20

// LogWriter writes lines without ever blocking the caller. The core logs too, and if the log's reader stands still (a stopped terminal, a container's
// log driver) blocking would cost it its lease. Lines that do not fit the queue are dropped and counted.
type LogWriter struct {
	w io.Writer

	mu      sync.Mutex
	queued  []byte
	lost    int
	writing bool
	idle    chan struct{} // closed while nothing is queued or being written
}

// NewLogWriter returns a LogWriter to w.
func NewLogWriter(w io.Writer) *LogWriter {
	l := &LogWriter{w: w, idle: make(chan struct{})}
	close(l.idle)
	return l
}

// Write queues one or more whole lines. It never returns an error.
func (l *LogWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queued)+len(p) > logQueueBytesMax {
		l.lost++
		return len(p), nil
	}
	l.queued = append(l.queued, p...)
	if !l.writing {
		l.writing, l.idle = true, make(chan struct{})
		go l.run()
	}
	return len(p), nil
}

// run writes until nothing is queued.
func (l *LogWriter) run() {
	var p []byte
	for {
		l.mu.Lock()
		p, l.queued = l.queued, p[:0]
		if l.lost > 0 {
			p = fmt.Appendf(p, "%d lines of this log are lost here, because its reader was too slow\n", l.lost)
			l.lost = 0
		}
		if len(p) == 0 {
			l.writing = false
			close(l.idle)
			l.mu.Unlock()
			return
		}
		l.mu.Unlock()
		_, _ = l.w.Write(p) // a reader that is gone is no reason to stop
	}
}

// Flush waits until everything is written, for at most patience.
func (l *LogWriter) Flush(patience time.Duration) {
	l.mu.Lock()
	idle := l.idle
	l.mu.Unlock()
	select {
	case <-idle:
	case <-time.After(patience):
	}
}
