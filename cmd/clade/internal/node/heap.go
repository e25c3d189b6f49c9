//go:build linux

package node

import (
	"bytes"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/local/config"
)

const (
	// gcPercent is GOGC of a node. The heap is mostly stripe cache, which has few pointers and is cheap to scan, and memory that is used for the first
	// time costs more than reused memory.
	gcPercent = 50
	// gcPercentNew is GOGC of a new process whose ballast is above ballastMinBytes. It rises to
	// gcPercent by one every gcPercentEach, so that the heap grows slowly: on virtual machines
	// whose host reclaims free memory, touching a MiB first costs as much as writing one.
	gcPercentNew  = 20
	gcPercentEach = 4 * time.Second
	// ballastMinBytes is the least size of the ballast: an allocation that is never touched, but
	// counts as heap in use, so that the collector runs less often. A collection costs about the
	// same however much garbage there is, and a node under write load makes hundreds of MiB of
	// garbage a second.
	ballastMinBytes = 128 << 20
	// profileEachBytes is the sampling rate of heap profiles. With Go's 512 KiB, each copied region would be sampled.
	profileEachBytes = 16 << 20
	// heapRestBytes is the room for everything besides the stripe caches: tables, frames and messages.
	heapRestBytes = 256 << 20
)

// heap holds the ballast of a process.
type heap struct{ spacer, ballast []byte }

// prepareHeap prepares the heap of a process whose stripe caches may take cacheBytes: it asks the kernel for huge pages, and sets how often the
// collector runs. That touches no memory. Call hold when the process ends.
//
// Huge pages are requested for an address range, and Go has no API for that. So the memory that the heap will need is allocated at once, advised, and
// freed again, without being touched. The heap grows from low to high addresses, so it uses this range first, where the advice stays in force.
func prepareHeap(cacheBytes int64, log *slog.Logger) heap {
	if !strings.Contains(os.Getenv("GODEBUG"), "memprofilerate=") {
		runtime.MemProfileRate = profileEachBytes
	}
	asked := debug.SetGCPercent(-1) // a collection could free memory where room will begin: Go would then clear, and so touch, all of room
	setPercent := func(percent int) {
		if os.Getenv("GOGC") != "" {
			percent = asked
		}
		debug.SetGCPercent(percent)
	}
	most := reservableBytes()
	if most < 2*ballastMinBytes {
		setPercent(gcPercent)
		limitHeap(0)
		return heap{}
	}
	// Go clears a whole allocation if its first page was used before. The spacer is as large as the
	// heap so far, so the ballast begins beyond all such pages.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	spacer := make([]byte, stats.HeapSys)
	// At most 1/32 of the machine's memory, which is the default size of the caches.
	ballast := max(ballastMinBytes, min(cacheBytes, most/16))
	h := heap{spacer, make([]byte, ballast)}
	live := cacheBytes + cacheBytes/4 // with blocks that the disks have only in their journals
	room := make([]byte, min(live+heapRestBytes+(live+ballast)*gcPercent/100, most))
	for _, b := range [][]byte{h.ballast, room} {
		if err := unix.Madvise(b, unix.MADV_HUGEPAGE); err != nil {
			log.Debug("no huge pages", "err", err) // this kernel has none
		}
	}
	room = nil //nolint:ineffassign,wastedassign // so that the collector frees it
	setPercent(gcPercent)
	if ballast > ballastMinBytes {
		setPercent(gcPercentNew)
		go func() {
			for p := gcPercentNew; p < gcPercent; {
				time.Sleep(gcPercentEach)
				p++
				setPercent(p)
			}
		}()
	}
	runtime.GC()
	limitHeap(ballast)
	return h
}

// limitHeap makes the collector run early when the process nears the end of its memory. Otherwise
// garbage could add half of the live heap, which is large while journals are replayed.
func limitHeap(ballastBytes int64) {
	if memory := int64(config.MemoryBytes()); memory > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memory/8*7 + ballastBytes)
	}
}

// hold has the ballast allocated until it is called.
func (h heap) hold() { runtime.KeepAlive(h) }

// reservableBytes returns how much memory may be allocated at once without being used. It is 0 if the system counts or limits such memory, because Go
// would end the process if there were too little. Linux refuses an allocation larger than memory and swap, so at most half of that is requested.
func reservableBytes() int64 {
	mode, err := os.ReadFile("/proc/sys/vm/overcommit_memory")
	if err != nil || string(bytes.TrimSpace(mode)) == "2" {
		return 0
	}
	for _, resource := range []int{unix.RLIMIT_AS, unix.RLIMIT_DATA} {
		var limit unix.Rlimit
		if err := unix.Getrlimit(resource, &limit); err != nil || limit.Cur != unix.RLIM_INFINITY {
			return 0
		}
	}
	var machine unix.Sysinfo_t
	if err := unix.Sysinfo(&machine); err != nil {
		return 0
	}
	return int64((machine.Totalram + machine.Totalswap) * uint64(machine.Unit) / 2)
}
