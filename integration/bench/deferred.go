package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"time"

	"clade/cluster/poll"
)

// A node acknowledges a write from its journal, and writes it in place later. A measurement that
// ended with the last acknowledgment would miss that cost, and the next one would pay it.

const (
	figWrittenInAll = "disk writes per byte, with deferred ones"

	writebackQuiet = 150 * time.Millisecond // longer than an idle SSD delays its writeback
	writebackNoise = 256 << 10              // bytes of logs and metadata
)

var writtenPattern = regexp.MustCompile(`(?m)^write_bytes: (\d+)`)

// writtenBytes returns what the site's processes have written to disks, or NaN.
func (s *site) writtenBytes() (sum float64) {
	for _, pid := range s.pids {
		counts, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
		sum += sumOf(writtenPattern, string(counts))
	}
	return sum
}

// awaitWriteback waits until the site has stopped writing, and returns for how long it still wrote.
func (s *site) awaitWriteback(ctx context.Context) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	began, written := time.Now(), s.writtenBytes()
	lastWrite := began
	for time.Since(lastWrite) < writebackQuiet && poll.Sleep(ctx, 20*time.Millisecond) {
		if now := s.writtenBytes(); now > written+writebackNoise {
			written, lastWrite = now, time.Now()
		}
	}
	return lastWrite.Sub(began)
}
