package initiator

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator/initiatortest"
	"clade/aoe/link"
	"clade/cluster/refusal"
)

// initiatorBench is a volume e7.1 of 1 MiB and the initiator commands before it.
type initiatorBench struct {
	t      *testing.T
	sw     *link.Switch
	target *initiatortest.Target
	stdin  io.Reader
	ports  atomic.Int32 // that commands have opened
}

// openPort gives a command an interface with a MAC of its own.
func (b *initiatorBench) openPort(cfg link.Config) (link.Port, error) {
	if cfg.Interface != "san" {
		return nil, fmt.Errorf("no interface %s", cfg.Interface)
	}
	return b.sw.NewPort(link.SwitchPortConfig{Name: cfg.Interface, MAC: aoe.MAC{2, 1, 0, 0, 0, byte(b.ports.Add(1))}})
}

func newInitiatorBench(t *testing.T) *initiatorBench { return newBenchWith(t, &initiatortest.Target{}) }

// newBenchWith serves target as the volume. It has the usual size unless target sets another.
func newBenchWith(t *testing.T, target *initiatortest.Target) *initiatorBench {
	b := &initiatorBench{t: t, sw: link.NewSwitch(link.SwitchConfig{MTU: 9000}), target: target}
	port, err := b.sw.NewPort(link.SwitchPortConfig{MAC: aoe.MAC{2, 2, 0, 0, 0, 1}})
	if err != nil {
		t.Fatal(err)
	}
	target.Port, target.MAC, target.Shelf, target.Slot = port, aoe.MAC{2, 0xae, 0, 0, 0, 1}, 7, 1
	target.Sectors, target.BufferCount, target.SectorCount = cmp.Or(target.Sectors, 2048), 32, 16
	if err := target.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(target.Stop)
	return b
}

func writeFile(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// run runs a command as a process would and returns its output and exit code.
func (b *initiatorBench) run(args ...string) (string, int, error) {
	b.t.Helper()
	o := &Options{IsTerminal: func(any) bool { return false }, OpenPort: b.openPort}
	cmd := newCommand(o)
	var out bytes.Buffer
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	if b.stdin != nil {
		cmd.SetIn(b.stdin)
	}
	cmd.SetArgs(args)
	err := cmd.Execute()
	code := 0
	if err != nil {
		code = refusal.Failed
		var e interface{ ExitCode() int }
		if errors.As(err, &e) {
			code = e.ExitCode()
		}
	}
	return out.String(), code, err
}

// want runs a command that has to end with a code.
func (b *initiatorBench) want(code int, args ...string) string {
	b.t.Helper()
	out, got, err := b.run(args...)
	if got != code {
		b.t.Fatalf("%s: exit code %d, want %d (%v)\n%s", strings.Join(args, " "), got, code, err, out)
	}
	return out
}

func TestInitiatorExitCodes(t *testing.T) {
	b := newInitiatorBench(t)
	for _, tc := range []struct {
		code int
		args string
	}{
		{0, "discover -i san --duration 2s"},
		{0, "discover -i san --shelf 7 --slot 1"},
		{3, "discover -i san --shelf 9 --duration 50ms"},
		{0, "identify -i san e7.1"},
		{0, "identify -i san --shelf 7 --slot 1"},
		{3, "identify -i san e7.2 --timeout 50ms"},
		{0, "identify -i san /dev/etherd/e7.1"},
		{2, "identify -i san"},
		{2, "identify e7.1"},
		{2, "identify -i san e7.1 --slot 1"},
		{2, "identify -i san 7.1"},
		{2, "identify -i san e7.255"},
		{2, "identify -i san e4095.1"},
		{2, "identify -i san e7.1 --nonsense"},
		{2, "identify -i san e7.1 --source-mac 12"},
		{2, "identify -i san e7.1 --timeout 0"},
		{2, "discover -i san --duration -1s"},
		{1, "identify -i other e7.1"},
		{0, "config -i san e7.1 --set mine"},
		{0, "config -i san e7.1 --set mine"},
		{4, "config -i san e7.1 --set yours"},
		{0, "config -i san e7.1 --prefix mi"},
		{1, "config -i san e7.1 --test other"},
		{2, "config -i san e7.1 --set a --clear"},
		{4, "config -i san e7.1 --race 3"},
		{0, "config -i san e7.1 --race 3 --reset"},
		{0, "config -i san e7.1 --clear"},
		{0, "reserve -i san e7.1 --set --source-mac 02:00:00:00:00:07"},
		{4, "reserve -i san e7.1 --set"},
		{4, "read -i san e7.1 --length 512"},
		{0, "reserve -i san e7.1 --set --force --mac 02:00:00:00:00:08"},
		{4, "reserve -i san e7.1 --release"},
		{0, "reserve -i san e7.1 --release --force"},
		{2, "reserve -i san e7.1 --set --release"},
		{0, "mask -i san e7.1 --add 02:00:00:00:00:07 --add 02:00:00:00:00:09"},
		{3, "mask -i san e7.1 --timeout 50ms --source-mac 02:00:00:00:00:08"},
		{0, "mask -i san e7.1 --source-mac 02:00:00:00:00:07 --delete 02:00:00:00:00:07 --delete 02:00:00:00:00:09"},
		{2, "copy -i san e7.1 e7.2"},
		{1, "copy -i san /nonexistent e7.1"},
		{2, "copy -i san / e7.1"},
		{2, "write -i san e7.1 --input /"},
		{2, "read -i san e7.1 --offset 1MiB --length 512"},
		{2, "read -i san e7.1 --chunk 100"},
	} {
		b.want(tc.code, strings.Fields(tc.args)...)
	}
}

// TestARefusedTransferSaysWhatToDo: to do it again would not help.
func TestARefusedTransferSaysWhatToDo(t *testing.T) {
	b := newInitiatorBench(t)
	b.want(0, "reserve", "-i", "san", "e7.1", "--set", "--mac", "02:00:00:00:00:07")
	b.stdin = strings.NewReader("data")
	if _, code, err := b.run("write", "-i", "san", "e7.1"); code != refusal.Refused || !strings.Contains(err.Error(), "To take it over: --set --force") {
		t.Errorf("code %d: %v", code, err)
	}
}

func TestInitiatorCopiesAndVerifies(t *testing.T) {
	b := newInitiatorBench(t)
	dir := t.TempDir()
	image, back := filepath.Join(dir, "image"), filepath.Join(dir, "back")
	data := make([]byte, 700_001) // not a whole number of sectors
	rand.NewChaCha8([32]byte{1}).Read(data)
	writeFile(t, image, data)
	var r transferred
	out := b.want(0, "copy", "-i", "san", image, "e7.1", "--verify", "--json", "--chunk", "64KiB")
	if err := json.Unmarshal([]byte(out), &r); err != nil || !r.Verified || r.Bytes != int64(len(data)) || len(r.SHA256) != 64 || r.LongestStallMs <= 0 {
		t.Fatalf("%v: %s", err, out)
	}
	if !bytes.Equal(b.target.Disk()[:len(data)], data) {
		t.Fatal("the volume holds other data")
	}
	b.want(0, "copy", "-i", "san", "e7.1", back, "--verify")
	if got, err := os.ReadFile(back); err != nil || !bytes.Equal(got, b.target.Disk()) {
		t.Fatalf("the copy back differs: %d bytes, %v", len(got), err)
	}
	if out := b.want(0, "read", "-i", "san", "e7.1", "--offset", "1KiB", "--length", "1000"); out != string(data[1024:2024]) {
		t.Errorf("read gives %d other bytes", len(out))
	}
	b.stdin = bytes.NewReader(data[:5000])
	b.want(0, "write", "-i", "san", "e7.1", "--offset", "512KiB", "--chunk", "1KiB")
	if !bytes.Equal(b.target.Disk()[512<<10:][:5000], data[:5000]) {
		t.Error("write from a pipe wrote something else")
	}
	writeFile(t, image, make([]byte, 2<<20))
	b.want(2, "copy", "-i", "san", image, "e7.1")
	b.stdin = bytes.NewReader(bytes.Repeat([]byte{7}, 2<<20))
	b.want(1, "write", "-i", "san", "e7.1", "--chunk", "300KiB") // of which the last one fits in part
	if n := bytes.Count(b.target.Disk(), []byte{7}); n != 1<<20 {
		t.Errorf("%d bytes of what fits were written", n)
	}
	b.stdin = bytes.NewReader(make([]byte, 2<<20))
	b.want(1, "write", "-i", "san", "e7.1") // nothing of the last one fits
}

func TestInitiatorCopyFindsCorruption(t *testing.T) {
	image := filepath.Join(t.TempDir(), "image")
	writeFile(t, image, make([]byte, 8192))
	written, corrupted := false, false
	fresh := &initiatortest.Target{}
	fresh.Fault = func(frame []byte, answer bool) int {
		if !answer && frame[19] == 0 {
			written = written || frame[27] == 0x34
			if written && frame[27] == 0x24 && !corrupted { // the first read after the copy
				corrupted = true
				fresh.Corrupt(100)
			}
		}
		return 1
	}
	b := newBenchWith(t, fresh)
	_, code, err := b.run("copy", "-i", "san", image, "e7.1", "--verify")
	if code != refusal.Failed || !strings.Contains(fmt.Sprint(err), "differ") {
		t.Fatalf("exit code %d: %v", code, err)
	}
}

// TestAnInterruptedTransferSaysHowFarItCame, and what it has left.
func TestAnInterruptedTransferSaysHowFarItCame(t *testing.T) {
	image := filepath.Join(t.TempDir(), "image")
	writeFile(t, image, make([]byte, 1<<20))
	back := filepath.Join(t.TempDir(), "back")
	for _, c := range []struct {
		ata  byte // its command
		args []string
		left string
	}{
		{0x24, []string{"copy", "-i", "san", "e7.1", back}, "only a part of e7.1"},
		{0x24, []string{"read", "-i", "san", "e7.1", "-o", back}, "The output is incomplete"},
		{0x34, []string{"write", "-i", "san", "e7.1", "--input", image}, "e7.1 holds a part"},
	} {
		t.Run(c.args[0], func(t *testing.T) {
			var interrupt sync.Once
			fresh := &initiatortest.Target{}
			first := map[string]bool{} // by LBA; a busy machine may have frames repeated
			fresh.Fault = func(frame []byte, answer bool) int {
				if answer || frame[19] != 0 || frame[27] != c.ata || frame[26] == 1 { // one sector: it looks whether it gets answers
					return 1
				}
				lba := string(frame[28:34])
				if first[lba] {
					return 1
				}
				if len(first) < 5*8 { // five chunks of eight frames
					first[lba] = true
					return 1
				}
				interrupt.Do(func() {
					if err := syscall.Kill(os.Getpid(), syscall.SIGINT); err != nil {
						t.Error(err)
					}
				})
				return 0
			}
			b := newBenchWith(t, fresh)
			_, code, err := b.run(append(c.args, "--chunk", "64KiB", "--depth", "1")...)
			for _, want := range []string{"interrupted", "320 KiB of 1.0 MiB", c.left} {
				if code != refusal.Failed || !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("exit code %d, no %q: %v", code, want, err)
				}
			}
		})
	}
}

func TestATransferIsInterruptedBeforeTheVolumeAnswers(t *testing.T) {
	b := newInitiatorBench(t)
	b.target.Stop()
	hears, err := b.sw.NewPort(link.SwitchPortConfig{MAC: aoe.MAC{2, 2, 0, 0, 0, 2}})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for n := 0; n == 0; time.Sleep(time.Millisecond) { // until it looks for the volume
			n, _ = hears.Receive(make([]link.RxFrame, 1))
		}
		_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
	}()
	_, code, err := b.run("read", "-i", "san", "e7.1")
	if code != refusal.Failed || !strings.Contains(fmt.Sprint(err), "e7.1 had not answered yet") {
		t.Errorf("exit code %d: %v", code, err)
	}
}

func TestInitiatorRaceTellsEverybody(t *testing.T) {
	b := newInitiatorBench(t)
	var r raced
	if err := json.Unmarshal([]byte(b.want(0, "config", "-i", "san", "e7.1", "--race", "5", "--json")), &r); err != nil {
		t.Fatal(err)
	}
	won := 0
	for _, c := range r.Contenders {
		if c.Outcome == "won" {
			won++
		}
		if c.Told != r.Final {
			t.Errorf("%s was told %q, in force is %q", c.MAC, c.Told, r.Final)
		}
	}
	if won != 1 || r.Winners != 1 || len(r.Contenders) != 5 || r.Winner == "" {
		t.Errorf("%+v", r)
	}
}
