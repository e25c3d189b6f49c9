package kubernetes

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"clade/cluster/host/nvmehost"
	"clade/cluster/poll"
)

const blockBytes, loadBlocks = 4096, 2048

// load is an NVMe/TCP host that keeps overwriting random blocks, and checks each one first.
type load struct {
	host *nvmehost.Host

	mu       sync.Mutex
	versions [loadBlocks]uint64 // the last write of each block; 0: none
	writes   uint64
	longest  time.Duration // of a step, since the last call of verify
	err      error
}

const loadNQN = "nqn.2026-01.test.clade:load"

func startLoad(m *machines) *load {
	m.clade("host add load --no-auth --from 10.96.0.1/32 --nqn " + loadNQN)
	m.clade(fmt.Sprint("volume create load --attach load --size ", loadBlocks*blockBytes))
	m.awaitHealthy()
	l := &load{}
	l.connect(m)
	m.Cleanup(func() { l.host.Close() })
	go func(ctx context.Context) {
		for random := rand.New(rand.NewPCG(1, 1)); poll.Sleep(ctx, 50*time.Millisecond); {
			l.step(ctx, random.Uint64N(loadBlocks))
		}
	}(m.Context())
	return l
}

func (l *load) connect(m *machines) {
	opt := nvmehost.Options{NQN: loadNQN}
	ctx, cancel := context.WithTimeout(m.Context(), ample)
	defer cancel()
	volumes, err := nvmehost.Discover(ctx, opt, netip.MustParseAddrPort("10.96.1.1:4420"))
	if err != nil || len(volumes) != 1 {
		m.Fatalf("discovered %v: %v", volumes, err)
	}
	ports := append(volumes[0].Ports, netip.MustParseAddrPort("10.96.1.4:4420")) // it is added later
	host, err := nvmehost.Connect(ctx, opt, volumes[0].NQN, ports)
	m.must(err)
	l.host = host
}

// reconnectAfter keeps the host disconnected during an outage.
func (l *load) reconnectAfter(m *machines, outage func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.host.Close()
	outage()
	l.connect(m)
}

// stop disconnects the host permanently.
func (l *load) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = context.Canceled
	l.host.Close()
}

func contents(version uint64) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, version), blockBytes/8)
}

func (l *load) check(ctx context.Context, first, count uint64) error {
	data := make([]byte, count*blockBytes)
	if err := l.host.Read(ctx, first*blockBytes, data); err != nil {
		return err
	}
	for i, version := range l.versions[first : first+count] {
		if block := data[i*blockBytes:][:blockBytes]; !bytes.Equal(block, contents(version)) {
			return fmt.Errorf("block %d is not write %#x: it begins with %#x", int(first)+i, version, block[:8])
		}
	}
	return nil
}

// locked runs requests, unless earlier ones have failed.
func (l *load) locked(ctx context.Context, requests func(context.Context) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, ample)
	defer cancel()
	if l.err == nil {
		l.err = requests(ctx)
	}
	return l.err
}

func (l *load) step(ctx context.Context, block uint64) error {
	return l.locked(ctx, func(ctx context.Context) error {
		began := time.Now()
		defer func() { l.longest = max(l.longest, time.Since(began)) }()
		if err := l.check(ctx, block, 1); err != nil {
			return err
		}
		l.writes++
		l.versions[block] = l.writes
		return l.host.Write(ctx, block*blockBytes, contents(l.writes))
	})
}

// verify requires that the volume is writable now, and holds every acknowledged write.
func (l *load) verify(m *machines) {
	m.Helper()
	l.step(m.Context(), 0) // locked returns its error again
	err := l.locked(m.Context(), func(ctx context.Context) error {
		m.Logf("%d writes so far; the longest wait was %s", l.writes, l.longest.Round(10*time.Millisecond))
		l.longest = 0
		return l.check(ctx, 0, loadBlocks)
	})
	if err != nil {
		m.Fatal(err)
	}
}
