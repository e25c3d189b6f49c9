package logging

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

// stoppedReader takes nothing until goOn is closed.
type stoppedReader struct {
	text strings.Builder
	goOn chan struct{}
}

func (s *stoppedReader) Write(p []byte) (int, error) {
	<-s.goOn
	return s.text.Write(p)
}

func (s *stoppedReader) lines(part string) []string {
	lacks := func(line string) bool { return !strings.Contains(line, part) }
	return slices.DeleteFunc(strings.Split(s.text.String(), "\n"), lacks)
}

// TestALogThatNobodyReadsHoldsNobodyUp, and says afterwards what is missing.
func TestALogThatNobodyReadsHoldsNobodyUp(t *testing.T) {
	reader := stoppedReader{goOn: make(chan struct{})}
	w := NewLogWriter(&reader)
	log := slog.New(slog.NewTextHandler(w, nil))
	long := strings.Repeat("x", 1000)
	for i := range 2 * logQueueBytesMax / 1000 {
		log.Info(long, "line", i)
	}
	w.Flush(time.Millisecond) // gives up
	close(reader.goOn)
	w.Flush(time.Minute)
	log.Info("last")
	w.Flush(time.Minute)
	lines, lost := len(reader.lines("line=")), 0
	for _, line := range reader.lines("lines of this log are lost") {
		n := 0
		if _, err := fmt.Sscan(line, &n); err != nil {
			t.Errorf("%q: %v", line, err)
		}
		lost += n
	}
	if want := 2 * logQueueBytesMax / 1000; lines < want/3 || lost == 0 || lines+lost != want {
		t.Errorf("%d lines, and %d are said to be lost, of %d", lines, lost, want)
	}
	if len(reader.lines("msg=last")) != 1 {
		t.Error("nothing follows")
	}
}
