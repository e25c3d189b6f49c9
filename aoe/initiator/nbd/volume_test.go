package nbd

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe"
	aoelink "clade/aoe/link"
	"clade/integration/wait"
)

// No write from a deleted volume's client may reach a new volume in the same slot, whether the
// write was waiting, is sent later, or uses a new connection.
func TestANewVolumeInTheSlotGetsNoOldWrites(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	c := b.open(true)
	if code, _ := c.do(cmdWrite, 0, 512, make([]byte, 512)); code != 0 {
		t.Fatalf("write: error %d", code)
	}
	old := bytes.Repeat([]byte("old "), 128)
	b.idle.Store(true) // Clade ignores a host that still has the deleted volume open
	b.target.Stop()
	b.serve(b.target.Port, "second")
	if code, _ := c.do(cmdWrite, 0, 512, old); code != uint32(errIO) {
		t.Errorf("a write that waited: error %d", code)
	}
	b.idle.Store(false)
	if code, _ := c.do(cmdWrite, 512, 512, old); code != uint32(errIO) {
		t.Errorf("a later write: error %d", code)
	}
	must(t, c.Close())
	if kinds, answers := b.dial().option(optGo, infoOf("")); kinds[0] < repError {
		t.Errorf("a new connection: %x %q", kinds, answers)
	}
	if !bytes.Equal(b.target.Disk(), make([]byte, volumeBytes)) {
		t.Error("something was written into the new volume")
	}
}

// The server accepts the new volume only when no client of the previous volume can reconnect.
func TestARestartedServerRefusesAReplacedVolume(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	c := b.open(true)
	c.do(cmdRead, 0, 512, nil) // the server notes its client after the handshake, before it reads a request
	b.target.Stop()
	b.serve(b.target.Port, "second")
	again := func() error {
		_, err := (&Export{Name: "e7.1", Client: b.export.Client, Aside: b.export.Aside, Memory: b.export.Memory}).identify(t.Context())
		return err
	}
	if err := again(); !errors.Is(err, errReplaced) {
		t.Errorf("while a client may come back: %v", err)
	}
	must(t, c.Close())
	wait.NoError(t, again)
}

// rollBack imitates a rollback: the volume counts it, and ignores I/O until the host has closed it.
func (b *bench) rollBack() {
	b.idle.Store(true)
	b.target.Stop()
	b.features.Rollbacks++
	b.serve(b.target.Port, "first")
}

// The client's cache is stale, so it must not reconnect, even to a restarted server.
func TestAClientThatMissedARollbackIsRefused(t *testing.T) {
	t.Parallel()
	b := newBenchOf(t, aoe.Features{Thin: true}, nil, 0)
	c := b.open(true)
	c.do(cmdRead, 0, 512, nil)
	b.rollBack()
	must(t, c.Close())
	wait.Until(t, "the server closes the volume", func() bool { return !b.idle.Load() })
	if kinds, answers := b.dial().option(optGo, infoOf("")); kinds[0] < repError {
		t.Errorf("a new connection: %x %q", kinds, answers)
	}
	again := func() error {
		_, err := (&Export{Name: "e7.1", Aside: b.export.Aside, Memory: b.export.Memory}).identify(t.Context())
		return err
	}
	if err := again(); !errors.Is(err, errRolledBack) || !strings.Contains(err.Error(), "remove "+b.export.Memory) {
		t.Fatalf("a restarted server: %v", err)
	}
	must(t, os.Remove(b.export.Memory))
	must(t, again())
}

// A rollback between two clients needs no restart of the server.
func TestARollbackFailsOnlyConnectedClients(t *testing.T) {
	t.Parallel()
	b := newBenchOf(t, aoe.Features{Thin: true}, nil, 0)
	c := b.open(true)
	c.send(0, cmdDisconnect, 1, 0, 0, nil)
	_, _ = c.Read(make([]byte, 1)) // until the server has ended the connection
	b.rollBack()
	b.idle.Store(false)
	c = b.open(true)
	if code, _ := c.do(cmdWrite, 0, 512, make([]byte, 512)); code != 0 {
		t.Fatalf("the next client's write: error %d", code)
	}
	b.rollBack()
	if code, _ := c.do(cmdWrite, 0, 512, make([]byte, 512)); code != uint32(errIO) {
		t.Errorf("a write after a rollback: error %d", code)
	}
}

// The host was killed with the slot's previous volume open. The server tells Clade that nothing on
// this host uses the volume yet.
func TestANewServerClearsTheHostsStaleOpenState(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	b.idle.Store(true)
	if code, _ := b.open(true).do(cmdWrite, 0, 512, make([]byte, 512)); code != 0 {
		t.Errorf("write: error %d", code)
	}
}

// lateCopy delays a host's first write, as a stalled queue would.
type lateCopy struct {
	aoelink.Port
	held *atomic.Bool
	by   time.Duration
}

func (p *lateCopy) Send(frames []aoelink.TxFrame) (int, error) {
	for i, f := range frames {
		whole := slices.Concat(append([][]byte{f.Header}, f.Payload...)...)
		if a, ok := aoe.ParseATA(whole); ok && whole[19] == aoe.CommandATA && a.Command == aoe.ATAWriteExt && p.held.CompareAndSwap(false, true) {
			time.AfterFunc(p.by, func() { _, _ = p.Port.Send([]aoelink.TxFrame{{Header: whole}}) })
			continue
		}
		if _, err := p.Port.Send(frames[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(frames), nil
}

func TestADelayedDuplicateDoesNotUndoALaterWrite(t *testing.T) {
	t.Parallel()
	const late = 600 * time.Millisecond
	var held atomic.Bool
	wrap := func(p aoelink.Port) aoelink.Port { return &lateCopy{p, &held, late} }
	b := newBench(t, 0, wrap, wrap)
	c := b.open(true)
	// A beacon reaches both interfaces; the switch sends answers to one.
	beacon := aoe.AppendConfigRequest(nil, aoe.Header{Dst: aoe.Broadcast, Src: b.target.MAC, Shelf: 7, Slot: 1}, aoe.ConfigRead, nil)
	beacon[14] |= 8                                   // an answer
	beacon[25], beacon[28] = 32, b.target.SectorCount // buffers, sectors
	_, err := b.target.Port.Send([]aoelink.TxFrame{{Header: beacon}})
	must(t, err)
	wait.Until(t, "the client has two paths", func() bool { return len(b.export.Client.Paths()) >= 2 })
	for _, text := range []string{"old ", "new "} {
		if code, _ := c.do(cmdWrite, 0, 512, bytes.Repeat([]byte(text), 128)); code != 0 {
			t.Fatalf("write: error %d", code)
		}
		if code, got := c.do(cmdRead, 0, 512, nil); code != 0 || string(got[:4]) != text {
			t.Errorf("read %.4q (error %d) behind a write of %q", got, code, text)
		}
	}
	time.Sleep(late + 100*time.Millisecond)
	if _, got := c.do(cmdRead, 0, 4, nil); string(got) != "new " {
		t.Errorf("the volume holds %q", got)
	}
}

// This holds even if the volume does not answer for a long time.
func TestWritesBeforeADisconnectAreCompleted(t *testing.T) {
	t.Parallel()
	b := newBench(t, 0)
	c := b.open(true)
	b.silent.Store(true)
	data := bytes.Repeat([]byte("last"), 128)
	c.send(0, cmdWrite, 1, 0, 512, data)
	c.send(0, cmdDisconnect, 2, 0, 0, nil)
	must(t, c.Close())
	time.Sleep(answerWait + 300*time.Millisecond)
	b.silent.Store(false)
	wait.Until(t, "the last write arrives", func() bool { return bytes.Equal(b.target.Disk()[:512], data) })
}
