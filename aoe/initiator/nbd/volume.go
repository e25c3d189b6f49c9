package nbd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
)

// volume remembers which volume an export has served first. When that is deleted, another one may get its address, and must not get the
// writes of this one's clients.
type volume struct {
	mu     sync.Mutex
	known  bool
	serial string
	alive  context.Context //nolint:containedctx // the requests of all connections end with it
	end    context.CancelCauseFunc
}

var errReplaced = errors.New("the volume was deleted, and another one has its address now: end the clients of the old one, then start this server again")

// scratchMark follows the serial number of an export with a scratch file, and the file's id follows it.
const scratchMark = " with scratch file "

var errScratch = errors.New("what clients had written has ended with the former server's scratch file, or would now be lost in one: end them first")

// life returns a context that ends when the volume is gone.
func (v *volume) life() context.Context {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.alive == nil {
		v.alive, v.end = context.WithCancelCause(context.Background())
	}
	return v.alive
}

// check compares the serial number that the address has now. memory is the file that an earlier server may have left.
func (v *volume) check(name, memory, serial string) error {
	v.life()
	v.mu.Lock()
	first := ""
	if !v.known {
		v.known, v.serial = true, serial
		if old, err := os.ReadFile(memory); err == nil { // otherwise no client waits for a server
			v.serial, first = string(old), " (first remove "+memory+")"
		}
	}
	if serial != v.serial {
		why := errReplaced
		if first != "" && strings.Contains(serial+v.serial, scratchMark) {
			why = errScratch
		}
		v.end(fmt.Errorf("%s: %w%s", name, why, first))
	}
	v.mu.Unlock()
	return v.gone()
}

// remember keeps the serial number in a file as long as there are users.
func (v *volume) remember(memory string, users *atomic.Int32) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case memory == "":
	case users.Load() > 0:
		_ = os.WriteFile(memory, []byte(v.serial), 0o600) // without it only a server that is started anew knows less
	default:
		_ = os.Remove(memory) // it may not be there
	}
}

// gone says that the volume was deleted.
func (v *volume) gone() error { return context.Cause(v.life()) }

// explain gives a request that failed because the volume is gone that reason.
func (v *volume) explain(err error) error {
	if gone := v.gone(); err != nil && gone != nil {
		return gone
	}
	return err
}
