package lab

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe/initiator"
	"clade/cluster/poll"
	"clade/integration/wait"
)

// operate runs a command of clade on the first node.
func operate(t testing.TB, l *Lab, line string) string {
	t.Helper()
	out, err := l.Run(within(t, ample), 0, append(strings.Fields(line), "--dir", l.DataDir(l.Nodes[0].Name)))
	must(t, err)
	return out
}

// agentDir returns a directory that has the program under the name of the fence agent.
func agentDir(t testing.TB, l *Lab) string {
	dir := t.TempDir()
	must(t, os.Symlink(l.Spec.Binary, filepath.Join(dir, "fence_clade")))
	return dir
}

// exitOf runs a command, and returns its exit code and all that it has printed.
func exitOf(t testing.TB, cmd *exec.Cmd) (int, string) {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// counter is a host that writes increasing numbers to the first blocks of a volume, several at a
// time, and ignores errors.
type counter struct{ done, refused atomic.Int64 }

const hostBlocks = 4

func startCounter(t testing.TB, c *initiator.Client) *counter {
	n := &counter{}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{}, hostBlocks)
	for i := range int64(hostBlocks) {
		go func() {
			defer func() { ended <- struct{}{} }()
			block := make([]byte, 4096)
			for x := uint64(1); ctx.Err() == nil; x++ {
				binary.BigEndian.PutUint64(block, x)
				if err := c.WriteAt(ctx, block, i*4096); err == nil {
					n.done.Add(1)
				} else if errors.Is(err, initiator.ErrReserved) {
					n.refused.Add(1)
					pause(ctx)
				}
			}
		}()
	}
	t.Cleanup(func() {
		cancel()
		for range hostBlocks {
			<-ended
		}
	})
	return n
}

func pause(ctx context.Context) {
	poll.Sleep(ctx, 10*time.Millisecond)
}

// grows waits until a count has grown by 20.
func grows(t testing.TB, what string, n *atomic.Int64) {
	t.Helper()
	to := n.Load() + 20
	wait.Until(t, what, func() bool { return n.Load() >= to })
}

func firstBlocks(t testing.TB, c *initiator.Client) []byte {
	t.Helper()
	b := make([]byte, hostBlocks*4096)
	must(t, c.ReadAt(within(t, ample), b, 0))
	return b
}

// The host keeps writing while the volume's owner runs, pauses or dies. The watchdog's script
// detects the fence, and the fence survives a recovery from the disks.
func TestTheFenceAgentFencesAWritingHost(t *testing.T) {
	l := newLab(t, Spec{})
	h := openHost(t, l)
	victim, survivor := clientOf(t, h, l, 1), clientOf(t, h, l, 1)
	operate(t, l, "host add victim --mac "+victim.MAC().String())
	operate(t, l, "host add survivor --mac "+survivor.MAC().String())
	bin, state := agentDir(t, l), t.TempDir()
	agent := func(node, self, action, host string, want int) {
		t.Helper()
		cmd := exec.Command(filepath.Join(bin, "fence_clade"))
		cmd.Stdin = strings.NewReader(fmt.Sprintf("agent=fence_clade\naction=%s\nnodename=%s\nself=%s\nvolumes=e7.1\ndir=%s\nstate_dir=%s/%s\npower_timeout=200\n",
			action, host, self, l.DataDir(node), state, self))
		if code, out := exitOf(t, cmd); code != want {
			t.Fatalf("%s %s, by %s: exit %d, want %d\n%s", action, host, self, code, want, out)
		}
	}
	resets := func(host string) bool { // runs the script as the watchdog daemon would
		cmd := exec.Command("../../cmd/clade/package/fence_clade_check", "test")
		cmd.Env = []string{"PATH=" + bin, "FENCE_CLADE_STATE_DIR=" + filepath.Join(state, host)}
		code, out := exitOf(t, cmd)
		if code != 0 && code != 254 {
			t.Fatalf("the watchdog's script: exit %d\n%s", code, out)
		}
		return code == 254
	}
	writer := startCounter(t, victim)
	grows(t, "the volume is open", &writer.done)
	agent("n1", "survivor", "on", "survivor", 1) // refused: it would fence the other host
	operate(t, l, "volume attach e7.1 victim")
	agent("n1", "survivor", "on", "survivor", 0)

	for _, fault := range []Fault{FaultHeal, FaultStop, FaultKillAll} {
		hit := owner(t, l, 1)
		asked := l.Nodes[slices.IndexFunc(l.Nodes, func(n Member) bool { return n.Name != hit })].Name
		agent(asked, "victim", "on", "victim", 0)
		grows(t, "the host writes", &writer.done)
		if resets("victim") {
			t.Fatal("the watchdog resets a host that is attached")
		}
		must(t, l.Do(fault, hit))
		agent(asked, "survivor", "off", "victim", 0)
		before := firstBlocks(t, survivor)
		must(t, l.Do(map[Fault]Fault{FaultHeal: FaultHeal, FaultStop: FaultCont, FaultKillAll: FaultRestart}[fault], hit))
		healthyAgain(t, l)
		grows(t, "its writes are refused", &writer.refused)
		if !bytes.Equal(before, firstBlocks(t, survivor)) {
			t.Fatalf("%s: a write of the fenced host has landed", fault)
		}
		agent(asked, "victim", "off", "survivor", 1)
		wait.Until(t, "the watchdog resets the fenced host", func() bool { return resets("victim") })
		if resets("survivor") {
			t.Fatal("the watchdog resets the other host")
		}
		agent(asked, "victim", "on", "victim", 1)
		must(t, os.RemoveAll(filepath.Join(state, "victim"))) // as its reset does
	}

	before := firstBlocks(t, survivor)
	_, err := l.LoseAndRecover(within(t, ample), 0)
	must(t, err)
	grows(t, "its writes are still refused", &writer.refused)
	if !bytes.Equal(before, firstBlocks(t, survivor)) {
		t.Fatal("a write of the fenced host has landed after the recovery")
	}
}
