package lab

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe/initiator"
)

var snapshotsFor = flag.Duration("lab.snapshots", 0, "take a snapshot a second for so long while nodes die, as in 10m")

// operator runs commands on one node of a lab.
type operator struct {
	t    testing.TB
	l    *Lab
	node string
}

// besides returns an operator on a node other than the slot's owner, and the owner's name.
func besides(t *testing.T, l *Lab, slot uint8) (o operator, serves string) {
	t.Helper()
	if serves = owner(t, l, slot); serves == l.Nodes[0].Name {
		return operator{t, l, l.Nodes[1].Name}, serves
	}
	return operator{t, l, l.Nodes[0].Name}, serves
}

// command needs no namespace: it talks to the node's socket.
func (o operator) command(format string, args ...any) *exec.Cmd {
	return exec.CommandContext(within(o.t, ample), o.l.Spec.Binary, append(strings.Fields(fmt.Sprintf(format, args...)), o.l.via(o.node)...)...)
}

func (o operator) run(format string, args ...any) string {
	o.t.Helper()
	var said strings.Builder
	cmd := o.command(format, args...)
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		o.t.Fatalf("%v: %v\n%s", cmd.Args[1:], err, &said)
	}
	return strings.TrimSpace(string(out))
}

// read exports a snapshot of slot 1, reads n bytes at the offset at, and unexports it.
func (o operator) read(h *Host, name string, at, n int) []byte {
	o.t.Helper()
	o.run("snapshot show 1@%s --slot 8", name)
	c, data := clientOf(o.t, h, o.l, 8), make([]byte, n)
	must(o.t, c.ReadAt(within(o.t, ample), data, int64(at)))
	must(o.t, c.EndUse(within(o.t, ample)))
	must(o.t, c.Close())
	o.run("snapshot hide 8")
	return data
}

// The counter writes 1, 2, 3 and so on to a ring of blocks, one write at a time. A snapshot's
// contents therefore show when it was taken.
const (
	numbersAt    = 32 * mib
	numberBlocks = 251
)

func count(ctx context.Context, c *initiator.Client, answered *atomic.Uint64) error {
	for n := uint64(1); ctx.Err() == nil; n++ {
		block := bytes.Repeat(binary.BigEndian.AppendUint64(nil, n), 512)
		if err := c.WriteAt(ctx, block, numbersAt+int64(n%numberBlocks)*4096); err != nil && ctx.Err() == nil {
			return err
		}
		answered.Store(n)
	}
	return nil
}

// moment returns the highest number in the counter's blocks, and checks that no earlier write is
// missing.
func moment(t *testing.T, data []byte) (last uint64) {
	t.Helper()
	for i := range numberBlocks {
		last = max(last, binary.BigEndian.Uint64(data[i*4096:]))
	}
	for back := range min(last, numberBlocks) {
		n := last - back
		if !bytes.Equal(data[n%numberBlocks*4096:][:4096], bytes.Repeat(binary.BigEndian.AppendUint64(nil, n), 512)) {
			t.Fatalf("a snapshot has write %d, and not write %d", last, n)
		}
	}
	return last
}

// The test takes a snapshot every second under load, and sometimes kills the owner at the same
// time. Each snapshot must capture one instant during its command, and keep those contents.
func TestSnapshotsWhileNodesDie(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3, VolatileCache: true})
	h := openHost(t, l)
	v := startLoad(t, h, l, 1, nil)
	var answered atomic.Uint64
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	counted, counter := make(chan error, 1), clientOf(t, h, l, 1)
	go func() { counted <- count(ctx, counter, &answered) }()
	v.progress(100)

	var windows [][2]uint64 // by snapshot: the range in which its last write must be
	check := func(o operator, i int) {
		if n := moment(t, o.read(h, fmt.Sprint("s", i), numbersAt, numberBlocks*4096)); n < windows[i][0] || n > windows[i][1] {
			t.Fatalf("snapshot %d ends with write %d, and was taken between %v", i, n, windows[i])
		}
		o.run("snapshot delete 1@s%d --yes", i)
	}
	const kept = 3
	kills, began, tick := 0, time.Now(), time.Tick(time.Second)
	o, victim := besides(t, l, 1)
	for i := 0; kills < 2 || time.Since(began) < *snapshotsFor; i++ {
		s, err := l.AskCluster(ctx)
		dies, dead := i%3 == 1 && err == nil && IsHealthy(l.Spec, s), make(chan error, 1)
		if dies {
			o, victim = besides(t, l, 1)
			fault := []Fault{FaultKill, FaultPowerLoss}[kills%2]
			time.AfterFunc(time.Duration(i*7%60)*time.Millisecond, func() { dead <- l.Do(fault, victim) })
		}
		first := answered.Load()
		o.run("snapshot create 1 s%d", i)
		if windows = append(windows, [2]uint64{first, answered.Load() + 1}); i >= kept {
			check(o, i-kept)
		}
		if dies {
			kills++
			must(t, <-dead)
			must(t, l.Do(FaultRestart, victim))
		}
		if <-tick; time.Since(began) > *snapshotsFor+ample {
			t.Fatal("the cluster does not become healthy")
		}
	}
	healthyAgain(t, l)
	for i := len(windows) - kept; i < len(windows); i++ {
		check(o, i)
	}
	stop()
	must(t, <-counted)
	v.stop()
	t.Logf("%d snapshots and %d deaths in %s", len(windows), kills, time.Since(began).Round(time.Second))
}

// carry pipes a send into a receive. When after bytes have passed, it calls meanwhile, and cuts the
// stream off unless that returns true.
func carry(t *testing.T, send, receive *exec.Cmd, after int64, meanwhile func() bool) (said string, err error) {
	t.Helper()
	var sender, receiver strings.Builder
	send.Stderr, receive.Stderr = &sender, &receiver
	from, err := send.StdoutPipe()
	must(t, err)
	to, err := receive.StdinPipe()
	must(t, err)
	must(t, send.Start())
	must(t, receive.Start())
	if _, err := io.CopyN(to, from, after); err == nil && meanwhile() {
		_, _ = io.Copy(to, from) // the commands report any failure
	}
	_, _, _ = from.Close(), to.Close(), send.Wait()
	err = receive.Wait()
	return sender.String() + receiver.String(), err
}

// The full stream is cut off and resumed, and both owners die during the remainder. An incremental
// stream follows.
func TestSendAndReceiveSurviveFailovers(t *testing.T) {
	t.Parallel()
	const size = 48 * mib
	nearLab, farLab := newLab(t, Spec{Nodes: 3, SizeBytes: size}), newLab(t, Spec{Nodes: 3, Slots: -1, Shelf: 9, VolatileCache: true})
	nearHost, farHost := openHost(t, nearLab), openHost(t, farLab)
	c, image, random := clientOf(t, nearHost, nearLab, 1), make([]byte, size), rand.NewChaCha8([32]byte{})
	change := func(from, n int) {
		_, _ = random.Read(image[from : from+n])
		must(t, c.WriteAt(within(t, ample), image[from:from+n], int64(from)))
	}
	change(mib, 40*mib)
	near, _ := besides(t, nearLab, 1)
	far := operator{t, farLab, farLab.Nodes[0].Name}
	near.run("snapshot create e7.1 monday")
	sums := map[string][32]byte{"monday": sha256.Sum256(image)}
	for i := range 100 {
		change(i*3*i*512*3%(size-mib), 512*(1+i%9))
	}
	near.run("snapshot create e7.1 tuesday")
	sums["tuesday"] = sha256.Sum256(image)

	said, err := carry(t, near.command("snapshot send e7.1@monday"), far.command("snapshot receive e9.1"), 10*mib, func() bool { return false })
	at, _ := strconv.Atoi(far.run("snapshot receive e9.1 --where"))
	if err == nil || at < 9*mib || far.run("snapshot list e9.1 --json") != "[]" {
		t.Fatalf("half a stream: %v, at %d\n%s", err, at, said)
	}
	near, nearOwner := besides(t, nearLab, 1)
	far, farOwner := besides(t, farLab, 1)
	said, err = carry(t, near.command("snapshot send e7.1@monday --at %d", at), far.command("snapshot receive e9.1"), 8*mib, func() bool {
		must(t, farLab.Do(FaultPowerLoss, farOwner))
		must(t, nearLab.Do(FaultKill, nearOwner))
		return true
	})
	if err == nil {
		said, err = carry(t, near.command("snapshot send e7.1@tuesday --from monday"), far.command("snapshot receive e9.1 --keep 30"), mib, nil)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	for name, want := range sums {
		if sha256.Sum256(near.read(nearHost, name, 0, size)) != want || sha256.Sum256(far.read(farHost, name, 0, size)) != want {
			t.Errorf("%s has the wrong contents in one of the clusters", name)
		}
	}
}
