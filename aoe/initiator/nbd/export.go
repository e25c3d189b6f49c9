package nbd

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"syscall"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
)

// Image is data that never changes, such as a backup.
type Image interface {
	Size() int64
	ReadAt(ctx context.Context, p []byte, offset int64) error
}

// Export is a volume under the name that clients ask for.
type Export struct {
	Name   string
	Client *initiator.Client
	// Aside is a second session with the volume. It asks which volume that is, also while requests fill the first one's window.
	Aside    *initiator.Client
	ReadOnly bool
	// Image is served instead of a volume, without Client and Aside. It needs Scratch.
	Image Image
	// Scratch takes all writes instead of the volume; nil: there is none.
	Scratch *Scratch
	// Grows lets a connection use what the volume gains later: the volume itself then refuses what lies beyond its end.
	Grows bool
	// AnnounceBytes is the size that clients are told, for those that cannot change theirs. It needs Grows. 0: the volume's.
	AnnounceBytes int64
	// Timeout fails a request that has had no answer for so long. 0: it waits until the volume is back.
	Timeout time.Duration
	// Memory is a file that has the volume's serial number while clients are connected. They may connect again to a server that was started anew, which must
	// not serve them another volume then, nor one that was rolled back. Empty: there is none.
	Memory string
	// Monitor keeps checking that the volume exists while no client is connected. See Err.
	Monitor bool

	order  order
	users  atomic.Int32 // connections that may do I/O
	served atomic.Bool  // the volume has answered a read
	volume volume
}

// A copy of a write may still be on the network when the write was given up because its client is gone, or when another copy was answered
// that took another way. answerWait is how long the answer to a given up write is waited for, strayMax how long after that a copy may still
// reach the volume: no target executes a request that has waited for longer.
const (
	answerWait = 2 * time.Second
	strayMax   = time.Second
)

const sector = initiator.SectorBytes

// traits are what a connection has to know of its export.
type traits struct {
	size   int64
	cached bool // it has a write cache that needs to be flushed
	mapped bool // the client may ask for block status
	aoe.Features
}

// flags returns the transmission flags.
func (t *traits) flags() uint16 {
	const writable = canFlags | canFlush | canFUA | canMultiConn | canWriteZeroes
	switch {
	case t.ReadOnly:
		return canFlags | canFlush | canReadOnly | canMultiConn
	case t.Thin:
		return writable | canTrim | canFastZero
	}
	return writable
}

// identify asks the volume for its traits. It may have grown.
func (e *Export) identify(ctx context.Context) (traits, error) {
	ctx, cancel := e.limit(ctx)
	defer cancel()
	place := e.order.enter(-1, -1, false) // no place: it is only to be seen how long this takes
	defer e.order.leave(place)
	return e.ask(ctx)
}

func (e *Export) ask(ctx context.Context) (t traits, err error) {
	if e.Image != nil {
		return traits{size: e.Image.Size(), Features: aoe.Features{ReadOnly: e.ReadOnly}}, nil
	}
	if err = e.volume.gone(); err != nil {
		return t, err
	}
	op := &initiator.Op{Kind: initiator.OpIdentify, Data: make([]byte, sector)}
	if err = e.Aside.Do(ctx, op); err != nil {
		return t, e.volume.explain(err)
	}
	e.volume.vacancies.Store(0)
	id, err := initiator.ParseIdentity(op.Data)
	if err != nil {
		return t, err
	}
	const word, writeCache = 85, 1 << 5
	t = traits{size: id.Bytes(), Features: aoe.ParseFeatures(op.Data)}
	t.cached = binary.LittleEndian.Uint16(op.Data[2*word:])&writeCache != 0
	rollbacks := t.Rollbacks
	if e.Scratch != nil {
		t = traits{size: t.size}
		id.Serial += scratchMark + e.Scratch.id
	}
	t.ReadOnly = t.ReadOnly || e.ReadOnly
	return t, e.volume.check(e.Name, e.Memory, id.Serial, rollbacks)
}

// Err returns why the export has failed permanently: its volume was deleted or rolled back.
func (e *Export) Err() error { return e.volume.gone() }

// courtesyMax is how long requests may take whose answer is only useful, not needed.
const courtesyMax = 300 * time.Millisecond

// Clade counts a volume as in use by a host from its first read or write on until the host says that it has closed it, and then does not
// delete it. So a connection begins with a read, and the last one that ends closes the volume.
func (e *Export) touch(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, courtesyMax)
	defer cancel()
	if e.Aside.ReadAt(ctx, make([]byte, sector), 0) == nil { // otherwise the requests that follow do the same
		e.served.Store(true)
	}
}

// lookMax is how long a look may take.
const lookMax = time.Second

// look finds out whether the volume is still the same one. While clients are connected, it also
// keeps the volume marked as in use: another program of this host may have closed it.
func (e *Export) look(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	t, err := e.ask(limited)
	switch {
	case errors.Is(err, initiator.ErrTimeout):
		e.checkDeleted(ctx)
	case err != nil || e.users.Load() == 0:
	case !e.served.Load():
		if e.touch(limited); !e.served.Load() {
			// A killed process of this host may have had the slot's previous volume open. Clade
			// then answers no I/O until the host has closed that volume.
			_ = e.Aside.EndUse(limited) // the next look does it again
		}
	case !t.cached: // Clade has no write cache
		// Not a read, for which the cluster would throttle its rebuilds.
		_ = e.Aside.Flush(limited) // the next look does it again
	}
}

// deletedAfter is how many consecutive looks must find the address vacated. A single one may have
// been answered only by a node that is still catching up.
const deletedAfter = 3

// checkDeleted fails the export if the cluster keeps saying that the silent volume does not exist.
func (e *Export) checkDeleted(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, courtesyMax)
	defer cancel()
	if serial := e.volume.expected(e.Memory); serial == "" || !e.Aside.Vacated(ctx, serial) {
		e.volume.vacancies.Store(0)
	} else if e.volume.vacancies.Add(1) >= deletedAfter {
		e.volume.fail(fmt.Errorf("%s: %w", e.Name, errDeleted))
	}
}

// succeed holds back writes if a previous server had clients. That server's last writes may still
// be on the network, and must not land on top of newer ones.
func (e *Export) succeed() {
	if hadClients(e.Memory) {
		e.order.linger(e.order.enter(0, math.MaxInt64, true), strayMax)
	}
}

// open begins a client's use of the volume. done ends it; the client may come back if it is the server that ends. left says that it has
// ended the connection with no request open, and said that it has announced that.
func (e *Export) open(ctx context.Context) (done func(mayReturn, left, said bool)) {
	if e.Image != nil {
		return func(_, _, _ bool) {}
	}
	e.users.Add(1)
	e.volume.remember(e.Memory, &e.users, false)
	e.touch(ctx)
	return func(mayReturn, left, said bool) {
		if e.users.Add(-1) > 0 {
			return
		}
		if !mayReturn {
			if !said { // it may have given up waiting for a volume that was rolled back
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), courtesyMax)
				_, err := e.ask(ctx) // the volume notes the answer
				left = left && err == nil
				cancel()
			}
			e.volume.remember(e.Memory, &e.users, left && e.Scratch == nil)
		}
		// Once the volume is closed, its slot's next volume takes what this host writes: no copy of a write may be on its way any more.
		e.order.settle()
		if e.users.Load() > 0 {
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), courtesyMax)
		defer cancel()
		_ = e.Aside.EndUse(ctx) // without an answer there is nothing to undo
	}
}

// limit returns the context of a request: it ends with its time, and when the volume is gone.
func (e *Export) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	end := func() {}
	if e.Timeout > 0 {
		ctx, end = context.WithTimeout(ctx, e.Timeout)
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(e.volume.life(), cancel)
	return ctx, func() { stop(); cancel(); end() }
}

// do carries out a request that was checked. connected ends when its client is gone. data is what to write, or gets what was read.
func (e *Export) do(connected context.Context, r *request, data []byte, t *traits) error {
	if r.kind == cmdFlush {
		return e.flush(connected, t.cached)
	}
	from, to := int64(r.offset), int64(r.offset)+int64(r.length)
	first, last := from/sector*sector, (to+sector-1)/sector*sector
	write := r.kind != cmdRead
	place := e.order.enter(first, last, write)
	err := e.volume.gone()
	if connected.Err() != nil { // the client is gone, and may have repeated it on a new connection
		err = context.Canceled
	}
	if err != nil {
		e.order.leave(place)
		return err
	}
	ctx, cancel := connected, context.CancelFunc(func() {})
	if write {
		ctx, cancel = outlive(connected, answerWait)
	}
	defer cancel()
	switch {
	case !write:
		err = e.read(ctx, data, from, first, last)
	case r.kind == cmdWriteZeroes || r.kind == cmdTrim:
		err = e.zero(ctx, place, from, to, t.Thin, r.flags&cmdFlagNoHole != 0)
	default:
		err = e.write(ctx, place, data, from)
	}
	switch {
	case write && err != nil:
		time.AfterFunc(strayMax, func() { e.order.leave(place) })
	case place.detours:
		e.order.linger(place, strayMax)
	default:
		e.order.leave(place)
	}
	err = e.volume.explain(err)
	if err == nil && write && r.flags&cmdFlagFUA != 0 {
		return e.flush(ctx, t.cached)
	}
	return err
}

// outlive returns a context that ends some time after another one.
func outlive(parent context.Context, by time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { time.AfterFunc(by, cancel) })
	return ctx, func() { stop(); cancel() }
}

// flush has nothing to do on a volume that answers a write when it is durable.
func (e *Export) flush(ctx context.Context, cached bool) error {
	if !cached {
		return nil
	}
	ctx, cancel := e.limit(ctx)
	defer cancel()
	return e.Client.Flush(ctx)
}

// get and put move whole sectors, within the time that one answer may take.
func (e *Export) get(ctx context.Context, p []byte, at int64) error {
	ctx, cancel := e.limit(ctx)
	defer cancel()
	read := e.Client.ReadAt
	if e.Image != nil {
		read = e.Image.ReadAt
	}
	if err := read(ctx, p, at); err != nil || e.Scratch == nil {
		return err
	}
	return e.Scratch.cover(p, at)
}

func (e *Export) put(ctx context.Context, place *span, p []byte, at int64) error {
	if e.Scratch != nil {
		return e.Scratch.write(p, at)
	}
	return e.change(ctx, place, &initiator.Op{Kind: initiator.OpWrite, LBA: uint64(at) / sector, Data: p})
}

// change writes to the volume, and notes whether a copy of that may still be on its way.
func (e *Export) change(ctx context.Context, place *span, op *initiator.Op) error {
	ctx, cancel := e.limit(ctx)
	defer cancel()
	if err := e.Client.Do(ctx, op); err != nil {
		return fmt.Errorf("%s: write of %d bytes at %d: %w", e.Name, op.Sectors()*sector, op.LBA*sector, err)
	}
	place.detours = place.detours || op.Detours > 0
	return nil
}

func (e *Export) read(ctx context.Context, p []byte, from, first, last int64) error {
	if first == from && last-first == int64(len(p)) {
		return e.get(ctx, p, from)
	}
	whole := make([]byte, last-first)
	err := e.get(ctx, whole, first)
	copy(p, whole[from-first:])
	return err
}

// write also takes parts of sectors, which a client may send that did not ask for block sizes. Other requests of this server wait
// until the rest of such a sector is written back; another host's write to the same sector at the same time may be lost.
func (e *Export) write(ctx context.Context, place *span, p []byte, at int64) error {
	for len(p) > 0 {
		n := int64(len(p)) / sector * sector
		if at%sector == 0 && n > 0 {
			if err := e.put(ctx, place, p[:n], at); err != nil {
				return err
			}
		} else {
			var s [sector]byte
			base := at / sector * sector
			if err := e.get(ctx, s[:], base); err != nil {
				return err
			}
			n = int64(copy(s[at-base:], p))
			if err := e.put(ctx, place, s[:], base); err != nil {
				return err
			}
		}
		p, at = p[n:], at+n
	}
	return nil
}

// errorOf is an initiator's error as NBD tells it, with the reason.
func errorOf(err error) (errno, string) {
	switch {
	case err == nil:
		return 0, ""
	case errors.Is(err, initiator.ErrReserved):
		return errPerm, err.Error()
	case errors.Is(err, initiator.ErrNoSpace), errors.Is(err, syscall.ENOSPC): // the latter: scratch file
		return errNoSpace, err.Error()
	}
	return errIO, fmt.Sprintf("%.200s", err)
}
