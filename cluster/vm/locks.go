//go:build linux

package vm

import (
	"context"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/poll"
)

const (
	// loginsPerCore limits how many devices connect simultaneously. With dozens on each core, their
	// logins time out, and repeating those adds to the load.
	loginsPerCore = 2
	// turnMax is when a login that waits for its volume lets the next one begin.
	turnMax = 10 * time.Second
)

// Start repeats acquire while its error is temporary, for at most Patience. The time that it waits
// for other guests does not count.
func (h *Host) Start(ctx context.Context, acquire func() error) (err error) {
	began, queued := time.Now(), h.queued
	poll.Until(ctx, poll.Forever, func() bool {
		err = acquire()
		return !Temporary(err) || time.Since(began)-(h.queued-queued) >= h.Patience
	})
	return err
}

// InTurn calls connect when few other devices are connecting on this host. Requests to the admin
// API need no turn: simultaneous attaches share their Raft writes and metadata backups.
func (h *Host) InTurn(ctx context.Context, connect func() error) error {
	turns, began := make([]string, loginsPerCore*runtime.NumCPU()), time.Now()
	for i := range turns {
		turns[i] = fmt.Sprint("turn ", i)
	}
	unlock, err := h.lockAny(ctx, turns...)
	if err != nil {
		return err
	}
	h.queued += time.Since(began)
	defer unlock()
	defer time.AfterFunc(turnMax, unlock).Stop()
	return connect()
}

// withVolume locks one volume only, so that a stuck disconnect delays no other guest.
func (h *Host) withVolume(ctx context.Context, c *Claim, change func() error) error {
	return h.withLock(ctx, fmt.Sprint("volume ", c.ID, " ", c.Serial), change)
}

func (h *Host) withLock(ctx context.Context, name string, change func() error) error {
	unlock, err := h.lockAny(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()
	return change()
}

// lockAny takes the first lock that is free, or else waits for a random one. Each lock is one byte
// of a common file, so that no file remains for a deleted volume. Repeating unlock is harmless.
func (h *Host) lockAny(ctx context.Context, names ...string) (unlock func(), _ error) {
	if err := os.MkdirAll(h.Path(RunDir), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(h.Path(RunDir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = f.Close() } // nothing was written
	for _, name := range names {
		if lockByte(f.Fd(), unix.F_OFD_SETLK, name) == nil {
			return unlock, nil
		}
	}
	name := names[rand.IntN(len(names))] //nolint:gosec // it only spreads the load
	if err := poll.Lock(ctx, f, func(fd uintptr) error { return lockByte(fd, unix.F_OFD_SETLKW, name) }); err != nil {
		return nil, fmt.Errorf("another process has locked %s: %w", name, err)
	}
	return unlock, nil
}

func lockByte(fd uintptr, command int, name string) error {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(name)) // a hash takes everything
	return unix.FcntlFlock(fd, command, &unix.Flock_t{Type: unix.F_WRLCK, Start: int64(hash.Sum32()), Len: 1})
}
