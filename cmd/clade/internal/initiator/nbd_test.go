package initiator

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/refusal"
	"clade/integration/need"
)

// serveNBD runs clade initiator nbd until the test ends, and returns what it printed first.
func (b *initiatorBench) serveNBD(args ...string) string {
	b.t.Helper()
	o := &Options{IsTerminal: func(any) bool { return false }, OpenPort: b.openPort}
	cmd := newCommand(o)
	r, w := io.Pipe()
	cmd.SetOut(w)
	cmd.SetErr(io.Discard)
	cmd.SetArgs(append([]string{"nbd", "-i", "san"}, args...))
	ctx, stop := context.WithCancel(b.t.Context())
	ended := make(chan error, 1)
	go func() {
		err := cmd.ExecuteContext(ctx)
		_ = w.CloseWithError(io.EOF)
		ended <- err
	}()
	b.t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			b.t.Error(err)
		}
	})
	line := make([]byte, 200)
	n, err := r.Read(line)
	if err != nil {
		b.t.Fatalf("nothing printed: %v", err)
	}
	return strings.TrimSpace(string(line[:n]))
}

// other runs a third-party program, and returns its output.
func other(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// nbdinfo, nbdcopy and qemu-img find the volume, and read back what was written.
func TestNBDClients(t *testing.T) {
	for program, pkg := range map[string]string{"nbdinfo": "libnbd-bin", "nbdcopy": "libnbd-bin", "qemu-img": "qemu-utils", "qemu-io": "qemu-utils"} {
		need.Program(t, program, pkg)
	}
	b := newInitiatorBench(t)
	dir := t.TempDir()
	socket := filepath.Join(dir, "new", "e7.1.sock")
	uri := b.serveNBD("e7.1", "--socket", socket)
	if want := "nbd+unix:///e7.1?socket=" + socket; uri != want {
		t.Fatalf("%s, want %s", uri, want)
	}
	if st, err := os.Stat(socket); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode of the socket: %v %v", st.Mode(), err)
	}
	var info struct {
		Exports []map[string]any
	}
	if err := json.Unmarshal([]byte(other(t, "nbdinfo", "--json", "--list", uri)), &info); err != nil || len(info.Exports) != 1 {
		t.Fatalf("nbdinfo: %v %v", info, err)
	}
	for key, want := range map[string]any{"export-name": "e7.1", "export-size": 1048576., "can_multi_conn": true, "can_flush": true, "can_fua": true,
		"can_zero": true, "can_df": true, "can_trim": false, "is_read_only": false, "block_size_minimum": 512., "block_size_maximum": 33554432.} {
		if got := info.Exports[0][key]; got != want {
			t.Errorf("nbdinfo: %s is %v, want %v", key, got, want)
		}
	}

	data := make([]byte, 1<<20)
	for i := range data {
		data[i] = byte(rand.Uint32())
	}
	clear(data[100<<10 : 300<<10]) // a hole, which clients write as zeroes
	image, back := filepath.Join(dir, "image"), filepath.Join(dir, "back")
	same := func(what string) {
		t.Helper()
		if got, err := os.ReadFile(back); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: read back the wrong data (%v)", what, err)
		}
	}
	writeFile(t, image, data)
	other(t, "nbdcopy", "--connections=4", "--flush", image, uri)
	other(t, "nbdcopy", "--connections=4", uri, back)
	same("nbdcopy")
	data[5000]++
	writeFile(t, image, data)
	other(t, "qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", image, uri)
	other(t, "qemu-img", "convert", "-f", "raw", "-O", "raw", uri, back)
	same("qemu-img")
	other(t, "qemu-io", "-f", "raw", "-t", "none", "-c", "write -P 7 -f 1000 5000", "-c", "write -z -f 10000 777", "-c", "read -P 7 1001 4000",
		"-c", "flush", uri)
	copy(data[1000:], bytes.Repeat([]byte{7}, 5000))
	clear(data[10000:10777])
	other(t, "nbdcopy", uri, back)
	same("qemu-io")

	// A second server must not take over a socket that is in use.
	b.want(refusal.Failed, "nbd", "-i", "san", "e7.1", "--socket", socket)
	if got := b.serveNBD("e7.1", "--listen", "localhost:0", "--read-only"); !strings.HasPrefix(got, "nbd://127.0.0.1:") &&
		!strings.HasPrefix(got, "nbd://[::1]:") {
		t.Errorf("--listen: %s", got)
	} else if out := other(t, "nbdinfo", got); !strings.Contains(out, "is_read_only: true") {
		t.Errorf("--read-only: %s", out)
	}
}

func TestNBDIsPrivateByDefault(t *testing.T) {
	b := newInitiatorBench(t)
	_, socket, _ := strings.Cut(strings.TrimSpace(b.serveNBD("e7.1")), "nbd+unix:///e7.1?socket=")
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm()&0o077 != 0 {
		t.Errorf("the socket %q: %v, %v", socket, info, err)
	}
}

func TestNBDWrongUsage(t *testing.T) {
	b := newInitiatorBench(t)
	file := filepath.Join(t.TempDir(), "file")
	writeFile(t, file, []byte("precious"))
	for _, tc := range []struct {
		code int
		args string
	}{
		{refusal.Usage, ""}, {refusal.Usage, "7.1"}, {refusal.Usage, "e7.1 --listen localhost:99999"}, {refusal.Usage, "e7.1 --socket s --listen localhost"},
		{refusal.Usage, "e7.1 --group root"}, {refusal.Usage, "e7.1 --socket s --group nobody-has-this"}, {refusal.Usage, "e7.1 --timeout -1s"},
		{refusal.Failed, "e7.1 --socket " + file},
	} {
		b.want(tc.code, append([]string{"nbd", "-i", "san"}, strings.Fields(tc.args)...)...)
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != "precious" {
		t.Errorf("the file holds %q, %v", got, err)
	}
}

func TestSocketURIsAreEscaped(t *testing.T) {
	const want = "nbd+unix:///e7.1?socket=/run/a%20b%26c%2B/e7.1.sock"
	if got := socketURI("e7.1", "/run/a b&c+/e7.1.sock"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
