package nbd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// volume remembers which volume an export has served first. When that is deleted, another one may get its address, and must not get the
// writes of this one's clients. Nor must the same volume after a rollback: they have its former state in their caches.
type volume struct {
	mu        sync.Mutex
	known     bool
	serial    string
	rollbacks string          // their number
	cached    bool            // a client may have data of the volume as it was with that number
	alive     context.Context //nolint:containedctx // the requests of all connections end with it
	end       context.CancelCauseFunc
	vacancies atomic.Int32 // see deletedAfter
}

var errReplaced = errors.New("the volume was deleted, and another one has its address now: " +
	"disconnect the clients of the old volume, then start this server again")

var errDeleted = errors.New("the volume was deleted, or the snapshot unexported")

// scratchMark follows the serial number of an export with a scratch file, and the file's id follows it.
const scratchMark = " with scratch file "

var errScratch = errors.New("the clients' writes were lost with the previous server's scratch file, " +
	"or would now go to one: disconnect them first")

// rollbackMark comes before the number of rollbacks in the memory. Without it the memory names a volume of which no client has data.
const rollbackMark = "\nrollbacks "

var errRolledBack = errors.New("the volume was rolled back, and clients may have cached its previous contents: " +
	"disconnect them, then start this server again")

// life returns a context that ends when the volume is gone.
func (v *volume) life() context.Context {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.alive == nil {
		v.alive, v.end = context.WithCancelCause(context.Background())
	}
	return v.alive
}

// check compares the serial number and the number of rollbacks that the address has now. memory is the file that an earlier server may have left.
func (v *volume) check(name, memory, serial string, rollbacks uint32) error {
	v.life()
	v.mu.Lock()
	first := ""
	if !v.known {
		v.known, v.serial = true, serial
		if old, err := os.ReadFile(memory); err == nil { // otherwise no client waits for a server
			v.serial, v.rollbacks, v.cached = strings.Cut(string(old), rollbackMark)
			first = " (first remove " + memory + ")"
		}
	}
	if serial != v.serial {
		why := errReplaced
		if first != "" && strings.Contains(serial+v.serial, scratchMark) {
			why = errScratch
		}
		v.end(fmt.Errorf("%s: %w%s", name, why, first))
	} else if now := strconv.FormatUint(uint64(rollbacks), 10); !v.cached {
		v.rollbacks = now
	} else if now != v.rollbacks {
		if memory != "" {
			first = " (first remove " + memory + ")"
		}
		v.end(fmt.Errorf("%s: %w%s", name, errRolledBack, first))
	}
	v.mu.Unlock()
	return v.gone()
}

// remember keeps what check compares in a file as long as there are users, and after a rollback until an operator removes it. left says that the last
// user has taken its leave: it does not come back with a cache, as one may whose connection broke.
func (v *volume) remember(memory string, users *atomic.Int32, left bool) {
	rolledBack := errors.Is(v.gone(), errRolledBack)
	v.mu.Lock()
	defer v.mu.Unlock()
	used := users.Load() > 0
	v.cached = used || !left
	switch {
	case memory == "":
	case used || rolledBack:
		_ = os.WriteFile(memory, []byte(v.serial+rollbackMark+v.rollbacks), 0o600) // without it only a server that is started anew knows less
	default:
		_ = os.Remove(memory) // it may not be there
	}
}

// hadClients reports whether the memory is that of a server whose clients were still connected.
func hadClients(memory string) bool {
	old, _ := os.ReadFile(memory) // usually there is none
	return strings.Contains(string(old), rollbackMark)
}

// expected returns the serial number of the export's volume, or "" if it is not known yet.
func (v *volume) expected(memory string) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	serial := v.serial
	if !v.known {
		old, _ := os.ReadFile(memory) // usually there is none
		serial, _, _ = strings.Cut(string(old), rollbackMark)
	}
	serial, _, _ = strings.Cut(serial, scratchMark)
	return serial
}

// fail ends all requests, now and in future.
func (v *volume) fail(why error) {
	v.life()
	v.end(why)
}

// gone says that the volume was deleted, or rolled back.
func (v *volume) gone() error { return context.Cause(v.life()) }

// explain gives a request that failed because the volume is gone that reason.
func (v *volume) explain(err error) error {
	if gone := v.gone(); err != nil && gone != nil {
		return gone
	}
	return err
}
