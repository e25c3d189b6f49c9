package lab

import (
	"bufio"
	"bytes"
	native "encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"clade/integration/need"
	"clade/integration/wait"
)

// capture records a namespace's traffic in a file until stop is called.
func capture(t *testing.T, netns, file string) (stop func()) {
	t.Helper()
	need.Program(t, "tcpdump", "tcpdump")
	need.Namespaces(t)
	cmd := exec.Command("ip", "netns", "exec", netns, "tcpdump", "-i", "any", "-s", "0", "-B", "65536", "-U", "-Z", "root", "-w", file)
	said, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // it has ended, or the test has failed
	r := bufio.NewReader(said)
	for line := ""; !strings.Contains(line, "listening on"); {
		if line, err = r.ReadString('\n'); err != nil {
			t.Fatalf("tcpdump: %v", err)
		}
	}
	return func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_, _ = io.ReadAll(r) // drain the final statistics
		_ = cmd.Wait()       // the exit status does not matter
	}
}

// A marker that hosts write is visible on the unencrypted SAN, but never on the cluster network.
// That network carries two thirds of all blocks, and the reconstruction reads after a node crashes.
func TestTheClusterNetworkIsEncrypted(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3})
	h := openHost(t, l)
	dir := t.TempDir()
	san, between := filepath.Join(dir, "san"), filepath.Join(dir, "between")
	stopSAN, stopBetween := capture(t, l.SANNamespace(), san), capture(t, l.clusterNamespace(), between)
	marker := []byte("A secret that only hosts may read")
	block := bytes.Repeat(marker, 4096/len(marker)+1)[:4096]
	c := clientOf(t, h, l, 1)
	ctx := within(t, ample)
	const blocks = 300
	for i := range int64(blocks) {
		must(t, c.WriteAt(ctx, block, i*4096))
	}
	must(t, l.Do(FaultKillAll, owner(t, l, 1)))
	got := make([]byte, len(block))
	for i := range int64(blocks) {
		if must(t, c.ReadAt(ctx, got, i*4096)); !bytes.Equal(got, block) {
			t.Fatalf("block %d has the wrong data", i)
		}
	}
	seen := func(file string) (found, size int) {
		raw, err := os.ReadFile(file)
		must(t, err)
		return bytes.Count(raw, marker), len(raw)
	}
	// The kernel delivers frames to tcpdump with a delay, so wait before stopping it.
	must(t, patiently(ctx, func() error {
		n, _ := seen(san)
		if _, size := seen(between); n < blocks || size < blocks*4096 {
			return fmt.Errorf("the marker was seen %d times on the SAN, and %d bytes between the nodes: this test finds nothing", n, size)
		}
		return nil
	}))
	stopSAN()
	stopBetween()
	if n, size := seen(between); n != 0 {
		t.Errorf("the marker was seen %d times between the nodes, in %d bytes", n, size)
	}
}

// alterProgram loads a program that flips a bit in long frames, with probability share/2^32. The
// kernel does not notice, because TCP skips checksums between namespaces.
func alterProgram(share uint32) func() (int, error) {
	const (
		at           = 700 // an offset beyond all headers
		helperLoad   = 26  // bpf_skb_load_bytes
		helperStore  = 9   // bpf_skb_store_bytes
		frame, stack = 6, 10
	)
	var code []byte
	add := func(op, dst, src byte, off int16, imm int32) {
		code = append(code, op, dst|src<<4)
		code = native.NativeEndian.AppendUint32(native.NativeEndian.AppendUint16(code, uint16(off)), uint32(imm))
	}
	place := func() { // sets the arguments that both helpers share
		add(0xbf, 1, frame, 0, 0)
		add(0xb7, 2, 0, 0, at)
		add(0xbf, 3, stack, 0, 0)
		add(0x07, 3, 0, 0, -8)
		add(0xb7, 4, 0, 0, 1)
	}
	add(0xbf, frame, 1, 0, 0) // the frame is the argument
	add(0x61, 0, 1, 0, 0)     // its length
	add(0xa5, 0, 0, 18, 1000) // skip short frames
	add(opCall, 0, 0, 0, helperRand)
	add(opJge32, 0, 0, 16, int32(share))
	place()
	add(opCall, 0, 0, 0, helperLoad)
	add(0x71, 1, stack, -8, 0)
	add(0xa7, 1, 0, 0, 1) // flip the bit
	add(0x73, stack, 1, -8, 0)
	place()
	add(0xb7, 5, 0, 0, 0)
	add(opCall, 0, 0, 0, helperStore)
	add(opMov, 0, 0, 0, actUnspec)
	add(opExit, 0, 0, 0, 0)
	return func() (int, error) { return loadProgram(code) }
}

// A switch between the nodes flips bits during I/O. The nodes detect each flip, and no data is
// corrupted.
func TestTamperedTrafficIsRejected(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3})
	h := openHost(t, l)
	v := startLoad(t, h, l, 1, nil)
	v.progress(300)
	alter := func(s *space, link netlink.Link) error { return dropBy(s, link, alterProgram(1<<32/100), nil) }
	for i := range l.Nodes {
		must(t, l.eachCable(i, false, true, alter))
	}
	noticed := func() (n int) {
		for _, node := range l.Nodes {
			log, err := os.ReadFile(l.path(node.Name, "log"))
			must(t, err)
			n += bytes.Count(log, []byte("a record was altered"))
		}
		return n
	}
	wait.Until(t, "three altered records are noticed", func() bool { return noticed() >= 3 })
	must(t, l.Do(FaultHeal, AllNodes))
	v.progress(300)
	healthyAgain(t, l)
	v.stop()
	t.Logf("altered records were noticed %d times", noticed())
}

// strangerIP is the address of an outsider on the cluster network.
const strangerIP = "10.77.0.250"

// A machine opens 20,000 connections to the nodes' cluster ports, and sends nothing, half a hello,
// or garbage. Meanwhile the owner is killed and restarted, and writes continue.
func TestAFloodOnTheClusterPort(t *testing.T) {
	l := newLab(t, Spec{Nodes: 3})
	h := openHost(t, l)
	s, err := openSpace(l.clusterNamespace())
	must(t, err)
	defer s.close()
	bridge, err := s.handle.LinkByName(clusterBridge)
	must(t, err)
	addr, err := netlink.ParseAddr(strangerIP + "/24")
	must(t, err)
	must(t, s.handle.AddrAdd(bridge, addr))
	p, err := StartLinuxProber(t.Context(), h, l.Spec.Shelf, 1, 0)
	must(t, err)
	defer p.Close()
	must(t, p.Await(within(t, ample), WarmUpWrites))
	p.Reset()

	const connections, workers, heldEach = 20_000, 8, 100
	said := []string{"", "\x16\x03\x01\x02\x00\x01", "\x00\x00\x10\x00\x00\x00\x00\x00{", "\x16\x03\x01\x00\x04ABCD", "GET / HTTP/1.1\r\n\r\n", strings.Repeat("\xff", 2000)}
	var made atomic.Int64
	var back atomic.Bool
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			err := inside(l.clusterNamespace(), func() error {
				var held [heldEach]net.Conn
				for i := int(made.Add(1)); i <= connections || !back.Load(); i = int(made.Add(1)) {
					c, err := net.DialTimeout("tcp4", l.clusterAddr(i%len(l.Nodes)), time.Second)
					if err != nil {
						time.Sleep(time.Millisecond) // that node is down just now
						continue
					}
					_, _ = c.Write([]byte(said[i%len(said)])) // the node may have closed the connection
					if old := held[i%heldEach]; old != nil {
						_ = old.Close()
					}
					held[i%heldEach] = c
				}
				for _, c := range held {
					if c != nil {
						_ = c.Close()
					}
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wait.Until(t, "the flood has begun", func() bool { return made.Load() >= connections/10 })
	away := owner(t, l, 1)
	must(t, l.Do(FaultKillAll, away))
	must(t, l.Do(FaultRestart, away))
	healthyAgain(t, l)
	back.Store(true)
	wg.Wait()
	must(t, p.Await(within(t, ample), 100))
	t.Logf("%d connections; the longest write took %s", made.Load(), p.Longest().Round(time.Millisecond))
}
