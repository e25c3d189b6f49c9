package initiator_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/initiator/initiatortest"
	"clade/aoe/initiator/load"
	"clade/aoe/link"
	"clade/integration/wait"
)

var hostMAC = aoe.MAC{2, 1, 0, 0, 0, 1}

// newSAN makes a switch with a target e7.1 of 4 MiB and a host. fault may be nil.
func newSAN(t *testing.T, fault func(frame []byte, answer bool) int) (*initiator.Host, *initiatortest.Target) {
	t.Helper()
	return newSANOf(t, false, fault)
}

// newSANOf is newSAN with the choice between the naive target and aoe.Target.
func newSANOf(t *testing.T, real bool, fault func(frame []byte, answer bool) int) (*initiator.Host, *initiatortest.Target) {
	t.Helper()
	sw := link.NewSwitch(link.SwitchConfig{MTU: 9000})
	target := &initiatortest.Target{MAC: aoe.MAC{2, 0xae, 0, 0, 0, 1}, Fault: fault, Real: real}
	startTarget(t, newPort(t, sw, aoe.MAC{2, 2, 0, 0, 0, 1}), target)
	return newHost(t, newPort(t, sw, hostMAC)), target
}

func newPort(t *testing.T, sw *link.Switch, mac aoe.MAC) link.Port {
	t.Helper()
	p, err := sw.NewPort(link.SwitchPortConfig{MAC: mac})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

// startTarget serves a target as e7.1, with 4 MiB, until the test ends.
func startTarget(t *testing.T, port link.Port, target *initiatortest.Target) {
	t.Helper()
	target.Port, target.Shelf, target.Slot = port, 7, 1
	target.Sectors, target.BufferCount, target.SectorCount = 8192, 32, 16
	if err := target.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(target.Stop)
}

func newHost(t *testing.T, port link.Port) *initiator.Host {
	t.Helper()
	host, err := initiator.NewHost(initiator.HostConfig{Ports: []link.Port{port}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(host.Close)
	return host
}

// steady is for tests that count requests, on networks that lose nothing: however late answers come on a busy machine, no request is sent again.
var steady = initiator.Config{RTOMinNs: int64(time.Hour), RTOStartNs: int64(time.Hour), RTOMaxNs: int64(time.Hour)}

func newClient(t *testing.T, h *initiator.Host, cfg initiator.Config) *initiator.Client {
	t.Helper()
	if cfg.MAC == (aoe.MAC{}) {
		cfg.MAC = initiator.NewMAC()
	}
	cfg.Shelf, cfg.Slot = 7, 1
	c, err := h.NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// lossy loses and duplicates in both directions.
func lossy(seed uint64, loss, dup int) func([]byte, bool) int {
	rng := rand.New(rand.NewPCG(seed, 1))
	return func([]byte, bool) int {
		switch n := rng.IntN(100); {
		case n < loss:
			return 0
		case n < loss+dup:
			return 2
		}
		return 1
	}
}

func timeout(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestClientReadsBackWhatItWrote(t *testing.T) {
	for name, cfg := range map[string]initiator.Config{"library": {}, "iPXE": {Mode: initiator.ModeIPXE}, "Linux": {Mode: initiator.ModeLinux}} {
		for _, real := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, aoe.Target %v", name, real), func(t *testing.T) { readBack(t, cfg, real) })
		}
	}
}

func readBack(t *testing.T, cfg initiator.Config, real bool) {
	h, target := newSANOf(t, real, nil)
	c := newClient(t, h, cfg)
	ctx := timeout(t, time.Minute)
	id, err := c.Identify(ctx)
	if err != nil || id.Sectors != 8192 || id.Model != "initiatortest" || id.Serial != "serial-1" || id.Firmware != "1.0" || !id.LBA48 {
		t.Fatalf("identify: %+v, %v", id, err)
	}
	data := make([]byte, 100*512)
	rand.NewChaCha8([32]byte{1}).Read(data)
	if err := c.WriteAt(ctx, data, 33*512); err != nil {
		t.Fatal(err)
	}
	if err := c.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(target.Disk()[33*512:][:len(data)], data) {
		t.Fatal("the target holds other data")
	}
	got := make([]byte, len(data))
	if err := c.ReadAt(ctx, got, 33*512); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("read back: %v, equal %v", err, bytes.Equal(got, data))
	}
	if err := c.ReadAt(ctx, got, 3); !errors.Is(err, initiator.ErrRange) {
		t.Errorf("an unaligned read gives %v", err)
	}
	var ata *initiator.ATAError
	if err := c.ReadAt(ctx, got, 8190*512); !errors.As(err, &ata) {
		t.Errorf("a read beyond the end gives %v", err)
	}
}

func TestClientSurvivesLossAndDuplication(t *testing.T) {
	h, target := newSAN(t, lossy(1, 5, 5))
	c := newClient(t, h, initiator.Config{})
	ctx := timeout(t, time.Minute)
	want := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{2}).Read(want)
	var wait sync.WaitGroup
	for i := range 16 {
		wait.Go(func() {
			off := int64(i) << 16
			if err := c.WriteAt(ctx, want[off:off+1<<16], off); err != nil {
				t.Errorf("write at %d: %v", off, err)
			}
		})
	}
	wait.Wait()
	if !bytes.Equal(target.Disk()[:len(want)], want) {
		t.Fatal("the target holds other data")
	}
	got := make([]byte, len(want))
	if err := c.ReadAt(ctx, got, 0); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("read back: %v", err)
	}
	if st := c.Stats(); st.Resent == 0 || st.Failed != 0 || st.LongestStallNs == 0 || st.Latency.Count != st.Ops {
		t.Errorf("statistics: %+v", st)
	}
}

func TestClientTimesOutAndCancels(t *testing.T) {
	h, _ := newSAN(t, func([]byte, bool) int { return 0 })
	c := newClient(t, h, initiator.Config{})
	if err := c.WriteAt(timeout(t, 30*time.Millisecond), make([]byte, 512), 0); !errors.Is(err, initiator.ErrTimeout) {
		t.Errorf("silence gives %v", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- c.ReadAt(ctx, make([]byte, 512), 0) }()
	cancel()
	if err := <-ended; !errors.Is(err, initiator.ErrCanceled) {
		t.Errorf("cancellation gives %v", err)
	}
	before := c.Stats().Discoveries
	go func() { ended <- c.ReadAt(context.Background(), make([]byte, 512), 0) }()
	wait.Until(t, "the read waits for a target", func() bool { return c.Stats().Discoveries != before })
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	if err := <-ended; !errors.Is(err, initiator.ErrDown) {
		t.Errorf("closing gives %v", err)
	}
	if err := c.ReadAt(context.Background(), make([]byte, 512), 0); !errors.Is(err, initiator.ErrDown) {
		t.Errorf("a closed client gives %v", err)
	}
}

func TestDiscover(t *testing.T) {
	h, target := newSAN(t, nil)
	c := newClient(t, h, initiator.Config{})
	if _, err := c.Config(timeout(t, time.Minute), initiator.ConfigSet, []byte("hello")); err != nil {
		t.Fatal(err)
	}
	var found []initiator.Found
	var err error
	for wait := 100 * time.Millisecond; len(found) == 0 && wait < time.Minute; wait *= 2 { // a busy machine answers late
		if found, err = h.Discover(timeout(t, wait), hostMAC, 0xFFFF, 0xFF); err != nil {
			t.Fatal(err)
		}
	}
	if len(found) != 1 {
		t.Fatalf("found %+v", found)
	}
	if f := found[0]; f.Shelf != 7 || f.Slot != 1 || f.MAC != target.MAC || f.BufferCount != 32 || f.SectorCount != 16 || string(f.Config) != "hello" {
		t.Errorf("found %+v", f)
	}
	if found, err = h.Discover(timeout(t, 30*time.Millisecond), hostMAC, 8, 1); err != nil || len(found) != 0 {
		t.Errorf("another shelf: found %+v, %v", found, err)
	}
}

// A volume that is asked for by its address is found with all its MACs, not only with that whose answer came first.
func TestDiscoverFindsAllMACsOfAVolume(t *testing.T) {
	sw := link.NewSwitch(link.SwitchConfig{MTU: 9000})
	for i := range byte(8) {
		target := &initiatortest.Target{MAC: aoe.MAC{2, 0xae, 0, 0, 0, i}}
		startTarget(t, newPort(t, sw, aoe.MAC{2, 2, 0, 0, 0, i}), target)
	}
	host := newHost(t, newPort(t, sw, aoe.MAC{2, 2, 0, 0, 0, 100}))
	most, shortest := 0, time.Hour // on a busy machine some answer late
	for try := 0; try < 100 && (most < 8 || shortest > 10*time.Second); try++ {
		began := time.Now()
		found, err := host.Discover(timeout(t, time.Minute), hostMAC, 7, 1)
		if err != nil {
			t.Fatal(err)
		}
		most, shortest = max(most, len(found)), min(shortest, time.Since(began))
	}
	if most != 8 || shortest > 10*time.Second {
		t.Errorf("%d MACs, after %v", most, shortest)
	}
}

func TestConfigMaskReserve(t *testing.T) {
	for _, real := range []bool{false, true} {
		t.Run(fmt.Sprintf("aoe.Target %v", real), func(t *testing.T) { configMaskReserve(t, real) })
	}
}

func configMaskReserve(t *testing.T, real bool) {
	h, _ := newSANOf(t, real, lossy(3, 15, 10))
	a, b := newClient(t, h, initiator.Config{}), newClient(t, h, initiator.Config{})
	ctx := timeout(t, time.Minute)

	if text, err := a.Config(ctx, initiator.ConfigSet, []byte("a's")); err != nil || string(text) != "a's" {
		t.Fatalf("set: %q, %v", text, err)
	}
	if text, err := b.Config(ctx, initiator.ConfigSet, []byte("b's")); !errors.Is(err, initiator.ErrConfigPresent) || string(text) != "a's" {
		t.Fatalf("second set: %q, %v", text, err)
	}
	for _, tc := range []struct {
		text   string
		prefix bool
		want   bool
	}{{"a's", false, true}, {"a", false, false}, {"a", true, true}, {"b", true, false}} {
		if got, err := b.TestConfig(ctx, tc.prefix, []byte(tc.text)); err != nil || got != tc.want {
			t.Errorf("test %q (prefix %v): %v, %v", tc.text, tc.prefix, got, err)
		}
	}
	if text, err := b.Config(ctx, initiator.ConfigForceSet, []byte("b's")); err != nil || string(text) != "b's" {
		t.Errorf("force set: %q, %v", text, err)
	}

	if list, err := a.Reserve(ctx, initiator.ReserveSet, a.MAC()); err != nil || len(list) != 1 || list[0] != a.MAC() {
		t.Fatalf("reserve: %v, %v", list, err)
	}
	if list, err := b.Reserve(ctx, initiator.ReserveSet, b.MAC()); !errors.Is(err, initiator.ErrReserved) || len(list) != 1 || list[0] != a.MAC() {
		t.Errorf("second reserve: %v, %v", list, err)
	}
	if err := b.WriteAt(ctx, make([]byte, 512), 0); !errors.Is(err, initiator.ErrReserved) {
		t.Errorf("a write of the excluded gives %v", err)
	}
	if list, err := b.Reserve(ctx, initiator.ReserveForceSet, b.MAC()); err != nil || list[0] != b.MAC() {
		t.Errorf("force: %v, %v", list, err)
	}
	if list, err := b.Reserve(ctx, initiator.ReserveSet); err != nil || len(list) != 0 {
		t.Errorf("release: %v, %v", list, err)
	}

	if list, err := a.Mask(ctx, initiator.MaskDirective{MAC: a.MAC()}); err != nil || len(list) != 1 || list[0] != a.MAC() {
		t.Errorf("mask: %v, %v", list, err)
	}
	if err := b.ReadAt(timeout(t, 50*time.Millisecond), make([]byte, 512), 0); !errors.Is(err, initiator.ErrTimeout) {
		t.Errorf("the volume talks to somebody it must not: %v", err)
	}
	if list, err := a.Mask(ctx, initiator.MaskDirective{Delete: true, MAC: a.MAC()}); err != nil || len(list) != 0 {
		t.Errorf("mask: %v, %v", list, err)
	}
}

func TestRaceHasOneWinner(t *testing.T) {
	for seed := uint64(1); seed <= 3; seed++ {
		h, _ := newSANOf(t, seed > 1, lossy(seed, 15, 15))
		res, err := h.Race(timeout(t, time.Minute), 7, 1, 8, "host-")
		if err != nil {
			t.Fatal(err)
		}
		if err := res.Check(); err != nil || len(res.Contenders) != 8 {
			t.Fatalf("seed %d: %v: %+v", seed, err, res)
		}
		again, err := h.Race(timeout(t, time.Minute), 7, 1, 3, "later-")
		if err != nil || again.Winners != 0 || again.Final != res.Final || again.Check() == nil {
			t.Errorf("a race for a string that is set: %+v, %v", again, err)
		}
	}
}

func TestVolumeReaderAndWriter(t *testing.T) {
	h, target := newSAN(t, nil)
	v, err := newClient(t, h, initiator.Config{}).Volume(timeout(t, time.Minute))
	if err != nil || v.Size() != 8192*512 {
		t.Fatalf("size %d, %v", v.Size(), err)
	}
	data := make([]byte, 4096)
	rand.NewChaCha8([32]byte{3}).Read(data)
	if n, err := v.WriteAt(data, v.Size()-4096); n != 4096 || err != nil {
		t.Fatal(n, err)
	}
	whole, err := io.ReadAll(io.NewSectionReader(v, v.Size()-4096+7, 1<<20))
	if err != nil || !bytes.Equal(whole, data[7:]) {
		t.Errorf("an unaligned read to the end: %d bytes, %v", len(whole), err)
	}
	if n, err := v.ReadAt(make([]byte, 10), v.Size()); n != 0 || !errors.Is(err, io.EOF) {
		t.Errorf("a read at the end: %d, %v", n, err)
	}
	for _, off := range []int64{-512, 7, v.Size() - 512} {
		if _, err := v.WriteAt(data[:1024], off); !errors.Is(err, initiator.ErrRange) {
			t.Errorf("a write at %d gives %v", off, err)
		}
	}
	if !bytes.Equal(target.Disk()[v.Size()-4096:], data) {
		t.Error("the target holds other data")
	}
}

func TestLoadRunIsLinearizable(t *testing.T) {
	h, _ := newSAN(t, lossy(4, 3, 3))
	sum, err := load.Run(timeout(t, time.Minute), load.RunConfig{Host: h, Shelf: 7, Slot: 1, Clients: 3, Depth: 3,
		Operations: 1500, Seed: 1, Workload: load.WorkloadConfig{Sectors: 128, MaxSectors: 24, HotSectors: 8}})
	if err != nil {
		t.Fatal(err)
	}
	if sum.Reads+sum.Writes != 1500 || sum.Failed+sum.Open != 0 || sum.Resent == 0 || sum.DamagedRead != 0 {
		t.Errorf("%+v", sum)
	}
	if res := load.Check(sum.Recorder.Records(), load.Options{}); res.Err() != nil || res.Sectors == 0 {
		t.Fatalf("%v after %d sectors: %v", res.Verdict, res.Sectors, res.Err())
	}
}

func TestLoadRunFindsCorruption(t *testing.T) {
	var target *initiatortest.Target
	writes := 0
	h, target := newSAN(t, func(frame []byte, answer bool) int {
		if writes++; writes == 400 {
			target.Corrupt(3 * 512)
		}
		return 1
	})
	sum, err := load.Run(timeout(t, time.Minute), load.RunConfig{Host: h, Shelf: 7, Slot: 1, Clients: 1, Client: steady, Operations: 1000, Seed: 1,
		Workload: load.WorkloadConfig{Sectors: 16, MaxSectors: 8, ReadPercent: 80}})
	if err != nil {
		t.Fatal(err)
	}
	if res := load.Check(sum.Recorder.Records(), load.Options{}); res.Verdict != load.Violated || sum.DamagedRead == 0 {
		t.Fatalf("a damaged sector was found %v, %d damaged", res.Verdict, sum.DamagedRead)
	}
}

// A history without a read of it says nothing of a write: also the last ones have to be read.
func TestLoadRunReadsWhatItWrote(t *testing.T) {
	var target *initiatortest.Target
	written := false
	h, target := newSAN(t, func(frame []byte, answer bool) int {
		switch first, n := frame[28], frame[26]; {
		case !answer:
			written = frame[19] == 0 && frame[27] == 0x34 && first <= 3 && first+n > 3
		case written:
			target.Corrupt(3 * 512)
		}
		return 1
	})
	sum, err := load.Run(timeout(t, time.Minute), load.RunConfig{Host: h, Shelf: 7, Slot: 1, Clients: 1, Client: steady, Operations: 100, Seed: 1,
		Workload: load.WorkloadConfig{Sectors: 16, MaxSectors: 8, ReadPercent: -1}})
	if err != nil {
		t.Fatal(err)
	}
	if res := load.Check(sum.Recorder.Records(), load.Options{}); res.Verdict != load.Violated || sum.DamagedRead == 0 || sum.Writes != 100 {
		t.Fatalf("a sector that was damaged after each write was found %v, %d damaged, %d writes", res.Verdict, sum.DamagedRead, sum.Writes)
	}
}

// Whoever gets an operation back may do with it what he likes, at once.
func TestOperationIsTheCallersAgain(t *testing.T) {
	h, _ := newSAN(t, nil)
	clients := []*initiator.Client{newClient(t, h, initiator.Config{}), newClient(t, h, initiator.Config{})}
	op := &initiator.Op{}
	for i := range 2000 {
		*op = initiator.Op{Kind: initiator.OpRead, Data: make([]byte, 512)}
		if err := clients[i%2].Do(timeout(t, time.Minute), op); err != nil {
			t.Fatal(err)
		}
	}
}

// What Discover has returned does not change, however late answers come.
func TestDiscoveredIsTheCallers(t *testing.T) {
	h, _ := newSAN(t, func(_ []byte, answer bool) int {
		if answer {
			return 300
		}
		return 1
	})
	for range 10 {
		found, err := h.Discover(timeout(t, time.Minute), hostMAC, 7, 1)
		if err != nil || len(found) != 1 {
			t.Fatalf("found %+v, %v", found, err)
		}
		for range 100 {
			found[0].Config = append(found[0].Config[:0], 'x')
		}
	}
}

// A client that begins while the host is closed is refused or closed, too: nobody would answer it any more.
func TestCloseOfHostAndNewClients(t *testing.T) {
	for range 200 {
		h, _ := newSAN(t, nil)
		for range 20 { // so that closing takes a while
			newClient(t, h, initiator.Config{})
		}
		got := make(chan *initiator.Client)
		go func() {
			var last *initiator.Client
			for {
				c, err := h.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: 7, Slot: 1})
				if err != nil {
					got <- last
					return
				}
				last = c
			}
		}()
		h.Close()
		if c := <-got; c != nil {
			if err := c.ReadAt(timeout(t, 100*time.Millisecond), make([]byte, 512), 0); !errors.Is(err, initiator.ErrDown) {
				t.Fatalf("a client of a closed host: %v", err)
			}
		}
	}
}

// countedPort counts how often it is asked for frames.
type countedPort struct {
	link.Port
	asked atomic.Int64
}

func (p *countedPort) Receive(frames []link.RxFrame) (int, error) {
	p.asked.Add(1)
	return p.Port.Receive(frames)
}

// A host whose port was closed before it waits for its own end.
func TestHostOfAClosedPortDoesNotSpin(t *testing.T) {
	port := newPort(t, link.NewSwitch(link.SwitchConfig{}), initiator.NewMAC())
	p := &countedPort{Port: port}
	newHost(t, p)
	if err := port.Close(); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	time.Sleep(200 * time.Millisecond)
	if n, took := p.asked.Load(), time.Since(began); n > int64(took/(2*time.Millisecond)) {
		t.Errorf("asked %d times in %v", n, took)
	}
}

// What is begun for somebody who has given up already does not leave.
func TestEndedContextWritesNothing(t *testing.T) {
	h, target := newSAN(t, nil)
	c := newClient(t, h, initiator.Config{})
	if err := c.ReadAt(timeout(t, time.Minute), make([]byte, 512), 0); err != nil { // the path is known
		t.Fatal(err)
	}
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	for want, ctx := range map[error]context.Context{initiator.ErrCanceled: canceled, initiator.ErrTimeout: timeout(t, 0)} {
		if err := c.WriteAt(ctx, bytes.Repeat([]byte{1}, 512), 0); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	if err := c.ReadAt(timeout(t, time.Minute), make([]byte, 512), 0); err != nil { // whatever has left was executed before
		t.Fatal(err)
	}
	if target.Disk()[0] != 0 {
		t.Error("a write whose context had ended was executed")
	}
}

// A scan does not use up its context, and finds what answers only after a lost frame.
func TestScan(t *testing.T) {
	asked := 0
	h, target := newSAN(t, func(_ []byte, answer bool) int {
		if answer {
			return 1
		}
		asked++
		return min(asked-1, 1) // the first question is lost
	})
	ctx := timeout(t, time.Hour)
	found, err := h.Scan(ctx, hostMAC, 0xFFFF, 0xFF)
	if err != nil || len(found) != 1 || found[0].MAC != target.MAC || found[0].Slot != 1 {
		t.Errorf("found %+v, %v", found, err)
	}
	if found, err := h.Scan(timeout(t, 10*time.Millisecond), hostMAC, 8, 1); err != nil || len(found) != 0 {
		t.Errorf("another shelf: %+v, %v", found, err)
	}
}

// TestCloseEndsTheUseOfAVolume with an IDENTIFY behind the last read or write, and does not wait long for a target that is gone.
func TestCloseEndsTheUseOfAVolume(t *testing.T) {
	use := map[string]func(c *initiator.Client) error{
		"nothing":  func(c *initiator.Client) error { return nil },
		"identify": func(c *initiator.Client) error { _, err := c.Identify(timeout(t, time.Minute)); return err },
		"read":     func(c *initiator.Client) error { return c.ReadAt(timeout(t, time.Minute), make([]byte, 512), 0) },
		"write":    func(c *initiator.Client) error { return c.WriteAt(timeout(t, time.Minute), make([]byte, 64<<10), 0) },
	}
	for name, want := range map[string]int{"nothing": 0, "identify": 1, "read": 1, "write": 1} {
		var identifies atomic.Int32
		var last atomic.Uint32
		h, _ := newSAN(t, func(frame []byte, answer bool) int {
			if a, ok := aoe.ParseATA(frame); ok && !answer && frame[19] == aoe.CommandATA {
				if last.Store(uint32(a.Command)); a.Command == aoe.ATAIdentify {
					identifies.Add(1)
				}
			}
			return 1
		})
		c := newClient(t, h, steady)
		if err := use[name](c); err != nil {
			t.Fatal(err)
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		// Close does not wait long.
		wait.Until(t, "the target has the IDENTIFY", func() bool { return int(identifies.Load()) >= want })
		if got := int(identifies.Load()); got != want || got > 0 && last.Load() != aoe.ATAIdentify {
			t.Errorf("%s: %d IDENTIFYs, the last command is %#x", name, got, last.Load())
		}
	}
}

// TestOnlyClosingIdentifiesAreShort: a target takes a short one for the end of the host's use, as the Linux driver sends it.
func TestOnlyClosingIdentifiesAreShort(t *testing.T) {
	var short atomic.Int32
	h, _ := newSANOf(t, true, func(frame []byte, answer bool) int {
		if a, ok := aoe.ParseATA(frame); ok && !answer && frame[19] == aoe.CommandATA && a.Command == aoe.ATAIdentify && len(frame) <= 60 {
			short.Add(1)
		}
		return 1
	})
	c, ctx := newClient(t, h, steady), timeout(t, time.Minute)
	_, err := c.Identify(ctx)
	err = errors.Join(err, c.ReadAt(ctx, make([]byte, 512), 0))
	_, again := c.Identify(ctx)
	if err = errors.Join(err, again); err != nil || short.Load() != 0 {
		t.Fatalf("a session that asks has closed the volume %d times; %v", short.Load(), err)
	}
	if err := c.EndUse(ctx); err != nil || short.Load() != 1 {
		t.Errorf("EndUse: %v, %d short ones", err, short.Load())
	}
	if err := c.Close(); err != nil || short.Load() != 1 {
		t.Errorf("Close after EndUse: %v, %d short ones", err, short.Load())
	}
	c = newClient(t, h, initiator.Config{Mode: initiator.ModeLinux})
	if _, err := c.Identify(ctx); err != nil || short.Load() != 2 {
		t.Errorf("the driver: %v, %d short ones", err, short.Load())
	}
}

// TestCloseOfAClientWhoseTargetIsGone ends what is under way, and gives up.
func TestCloseOfAClientWhoseTargetIsGone(t *testing.T) {
	h, target := newSAN(t, nil)
	c := newClient(t, h, initiator.Config{})
	if err := c.ReadAt(timeout(t, time.Minute), make([]byte, 512), 0); err != nil {
		t.Fatal(err)
	}
	target.Stop()
	sent, pending := c.Stats().FramesSent, make(chan error)
	go func() { pending <- c.ReadAt(timeout(t, time.Minute), make([]byte, 512), 0) }()
	wait.Until(t, "the read is sent", func() bool { return c.Stats().FramesSent != sent })
	go func() { pending <- c.Close() }()
	if err := <-pending; !errors.Is(err, initiator.ErrDown) {
		t.Errorf("an operation of a client that is closed: %v", err)
	}
	if err := <-pending; err != nil {
		t.Error(err)
	}
}
