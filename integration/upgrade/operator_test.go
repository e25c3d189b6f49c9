package upgrade

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	"clade/integration/need"
	"clade/raid/blockmap/transfer"
)

// operator follows the manual of a release with some program, and records the effects.
type operator struct {
	t       *testing.T
	level   int // of the release
	manual  string
	program string
	work    string // the shell's directory
	node    *node  // where the commands run
	effects []string
	serial  byte // of the last snapshot that read or wrote data
}

func (o *operator) check(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

// isolateWithSAN moves this goroutine, and the processes that it starts, into a network namespace
// where eth1 is connected to eth2.
func (o *operator) isolateWithSAN() {
	need.Root(o.t, "for a network namespace")
	runtime.LockOSThread() // the thread ends with the goroutine
	o.check(syscall.Unshare(syscall.CLONE_NEWNET))
	o.check(netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth1"}, PeerName: "eth2"}))
	for _, name := range []string{"lo", "eth1", "eth2"} {
		link, err := netlink.LinkByName(name)
		o.check(err)
		o.check(netlink.LinkSetUp(link))
	}
}

// manualOf returns all pages of a release's manual, except the generated references.
func manualOf(t *testing.T, r release) (text string) {
	err := filepath.WalkDir(fromHistory(t, r.source)+"/docs", func(path string, _ os.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".md" || strings.HasSuffix(path, "commands.md") {
			return err
		}
		page, err := os.ReadFile(path)
		text += string(page)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// documented returns the manual's command that starts with a pattern. Each example in pairs must
// occur in it, and is replaced, so that no command gets an address or a path outside the test.
func (o *operator) documented(pattern string, pairs ...string) string {
	o.t.Helper()
	line := strings.TrimSpace(regexp.MustCompile("clade " + pattern + "[^`#\n]*").FindString(o.manual))
	if line == "" {
		o.t.Fatalf("the manual has no command like: clade %s", pattern)
	}
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(line, pairs[i]) {
			o.t.Fatalf("%q lacks %q", line, pairs[i])
		}
	}
	return strings.NewReplacer(pairs...).Replace(line)
}

func (o *operator) follow(pattern string, pairs ...string) {
	o.t.Helper()
	o.sh(o.documented(pattern, pairs...))
}

// sh runs a command line that must succeed, confirms its question, and returns its standard output.
func (o *operator) sh(line string) []byte {
	o.t.Helper()
	o.t.Log(line)
	cmd := exec.Command("bash", "-o", "pipefail", "-c", `clade() { "$PROGRAM" "$@" --dir "$NODE"; }; `+line)
	cmd.Env = append(os.Environ(), "PROGRAM="+o.program, "NODE="+o.node.dir)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stdin, cmd.Stderr = o.work, strings.NewReader("y\n"), &stderr
	out, err := cmd.Output()
	if err != nil {
		o.t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	return out
}

var timeInName = regexp.MustCompile(`\d{8}-\d{6}`)

// observe records the values at some paths in a command's JSON. A path passes through lists.
func (o *operator) observe(command string, paths ...string) {
	o.t.Helper()
	var tree any
	o.check(json.Unmarshal(o.sh("clade "+command+" --json"), &tree))
	for _, path := range paths {
		value := valuesAt(tree, strings.Split(path, "."))
		if strings.Contains(fmt.Sprint(value), "<nil>") {
			o.t.Fatalf("the output has no %s: %v", path, tree)
		}
		effect := fmt.Sprintf("%s: %s = %v", command, path, value)
		o.effects = append(o.effects, timeInName.ReplaceAllString(effect, "TIME"))
	}
}

func valuesAt(tree any, path []string) any {
	if len(path) == 0 {
		return tree
	}
	switch tree := tree.(type) {
	case map[string]any:
		return valuesAt(tree[path[0]], path[1:])
	case []any:
		values := []any{}
		for _, item := range tree {
			values = append(values, valuesAt(item, path))
		}
		return values
	}
	return nil
}

// snapshot returns a volume's present contents. Streams need no initiator, and no SAN.
func (o *operator) snapshot(volume string) *transfer.Reader {
	o.serial++
	line := "clade snapshot create %[1]s read%[2]d >&2 && clade snapshot send %[1]s@read%[2]d"
	stream, err := transfer.NewReader(bytes.NewReader(o.sh(fmt.Sprintf(line, volume, o.serial))))
	o.check(err)
	return stream
}

// write overwrites the beginning of a volume with a text.
func (o *operator) write(volume, text string) {
	h := o.snapshot(volume).Header
	h.Base, h.ID = h.ID, [16]byte{o.serial}
	h.Name = fmt.Sprint("write", o.serial)
	var stream bytes.Buffer
	w, err := transfer.NewWriter(&stream, h)
	o.check(err)
	o.check(w.Data(0, append([]byte(text), make([]byte, 4096-len(text))...)))
	o.check(w.Close())
	o.check(os.WriteFile(o.work+"/stream", stream.Bytes(), 0o600))
	o.sh("clade snapshot receive " + volume + " < stream")
}

// expectData checks that a volume holds a text, and otherwise only zeros.
func (o *operator) expectData(volume, want string) {
	o.t.Helper()
	stream := o.snapshot(volume)
	image := make([]byte, stream.Header.Size)
	for r, err := stream.Next(); !errors.Is(err, io.EOF); r, err = stream.Next() {
		o.check(err)
		copy(image[r.Offset:], r.Data)
	}
	o.expectImage(image, want)
}

func (o *operator) expectImage(image []byte, want string) {
	o.t.Helper()
	if got := bytes.TrimRight(image, "\x00"); string(got) != want {
		o.t.Fatalf("the data is %.40q, want %q", got, want)
	}
}
