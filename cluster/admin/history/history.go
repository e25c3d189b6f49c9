package history

import (
	"errors"
	"maps"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"

	"clade/cluster/core/wire"
)

// SampleEvery is how often Sample is to be called. A much longer pause is a gap.
const SampleEvery = 10 * time.Second

// Name identifies a volume for people.
type Name struct{ Name, Address string }

// Inventory is what the cluster has now.
type Inventory struct {
	Volumes map[uint32]Name
	Space   map[string]Space // as in Summary
	Sizes   map[uint32]Space // of the volumes
}

// History is the history that one node keeps. It is safe for concurrent use.
type History struct {
	mu        sync.Mutex
	file      file
	counters  counters
	sampledAt time.Time
	names     map[uint32]Name // of the volumes that exist, or have existed in the current minute

	// The current minute is in memory, so a power cut loses no more than that.
	minuteS int64
	minute  *totals

	storedS  int64 // the last minute that was stored
	sizedS   int64 // the last hour in which the volumes' sizes were stored
	gapEnded bool  // see TakeGap
}

// New returns the history in a file, which is created or opened when it is first needed.
func New(path string) *History {
	return &History{file: file{path: path}, counters: counters{}, names: map[uint32]Name{}, minute: newTotals()}
}

// Sample records the load since the previous sample, from the counters of all nodes. If that
// completes a minute, it stores the minute, and returns true with the outcome.
func (h *History) Sample(now time.Time, loads []wire.Load) (stored bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if minuteS := tiers[0].floor(now.Unix()); minuteS != h.minuteS {
		stored, err = h.minute.Seconds > 0, h.store()
		h.minuteS = minuteS
	}
	pause := now.Sub(h.sampledAt)
	if pause < 0 || pause > 3*SampleEvery {
		pause = 0
	}
	h.sampledAt = now
	h.counters.advance(loads, pause.Seconds(), h.minute)
	return stored, err
}

// NeedsInventory reports whether the current minute lacks the used space, or a volume's name.
func (h *History) NeedsInventory() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.minute.Seconds == 0 { // a node that has just started, or is cut off, knows too little
		return false
	}
	for id := range h.minute.volumes {
		if _, known := h.names[id]; !known {
			return true
		}
	}
	return h.minute.Space == nil
}

// SetInventory records the used space, and the names of the volumes.
func (h *History) SetInventory(x Inventory) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.names, func(id uint32, _ Name) bool { return h.minute.volumes[id] == nil })
	maps.Copy(h.names, x.Volumes)
	h.minute.Space, h.minute.sizes = x.Space, byID{}
	for id, size := range x.Sizes {
		h.minute.sizes.add(id, Figures{AllocatedMiB: float64(size.Allocated), WrittenMiB: float64(size.Written)},
			1.0/(1<<20))
	}
}

// store writes the current minute in one transaction, and empties it even if that fails.
func (h *History) store() error {
	minute := h.minute
	if h.minute = newTotals(); minute.Seconds == 0 {
		return nil
	}
	h.gapEnded = h.gapEnded || h.storedS != h.minuteS-minuteS || !tiers[0].isComplete(minute.Seconds)
	h.storedS = h.minuteS
	if hour := tiers[1].floor(h.minuteS); hour == h.sizedS {
		minute.sizes = nil
	} else if len(minute.sizes) > 0 {
		h.sizedS = hour
	}
	return h.file.use(true, func(tx *bolt.Tx) error {
		whole := minute
		tiers[0].each(tx, h.minuteS, h.minuteS+1, func(beforeRestart *record) {
			whole = newTotals()
			whole.add(beforeRestart)
			whole.add(decode(minute.encode(0), 0, 0))
		})
		return errors.Join(put(tx, 0, h.minuteS, whole, h.minuteS), putNames(tx, minute.volumes, h.names))
	})
}

// Close stores the current minute, and closes the file.
func (h *History) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	err := errors.Join(h.store(), h.file.close())
	h.file.path = "" // a late request must not open the file again
	return err
}
