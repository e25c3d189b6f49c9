package main

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/wire"
	"clade/cmd/clade/internal/cli"
)

// oneNode is a cluster of one node on shelf 7, and a host on its SAN.
type oneNode struct {
	*script
	san *initiator.Host
}

// newOneNode has a small disk, because formatting writes the whole journal and a start reads it.
func newOneNode(t *testing.T) *oneNode { return newOneNodeWith(t, "512MiB") }

// newOneNodeWith lets the host use every new volume.
func newOneNodeWith(t *testing.T, diskSize string) *oneNode {
	n := newUnconfiguredNode(t, diskSize)
	n.ok(nil, "volume default-access open")
	return n
}

func newUnconfiguredNode(t *testing.T, diskSize string) *oneNode {
	n := &oneNode{script: newScript(t)}
	n.ok(nil, "init --shelf 7 --node n1 --advertise n1.example:7770 --sectors 16 "+
		"--disk "+n.work+"/a --force --disk-size "+diskSize)
	n.start("n1")
	n.wait("n1", "HEALTHY")
	var err error
	if n.san, err = n.cluster.NewHost(aoe.MAC{2, 1, 0, 0, 0, 1}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.san.Close)
	return n
}

// pipe runs a command with the given input, and returns its stdout, stderr and exit code.
func (n *oneNode) pipe(in []byte, line string) (out []byte, said string, code int) {
	var stdout, stderr bytes.Buffer
	root := newRootCommand()
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	root.SetIn(bytes.NewReader(in))
	code = cli.Run(root, strings.Fields(line+" --dir "+n.work+"/n1"))
	return stdout.Bytes(), strings.Join(strings.Fields(stderr.String()), " "), code
}

func (n *oneNode) ok(in []byte, line string) []byte {
	n.t.Helper()
	out, said, code := n.pipe(in, line)
	if code != 0 {
		n.t.Fatalf("clade %s: exit %d: %s", line, code, said)
	}
	return out
}

func (n *oneNode) fails(in []byte, line string, want int, why string) {
	n.t.Helper()
	if _, said, code := n.pipe(in, line); code != want || !strings.Contains(said, why) {
		n.t.Errorf("clade %s: exit %d: %s\nwant %d: %s", line, code, said, want, why)
	}
}

// use opens a slot, calls do, and closes the slot.
func (n *oneNode) use(slot uint8, do func(*initiator.Client) error) {
	n.t.Helper()
	c, err := n.san.NewClient(initiator.Config{MAC: aoe.MAC{2, 1, 0, 0, 0, 1}, Shelf: 7, Slot: slot})
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.Close()
	if err = do(c); err == nil {
		err = c.EndUse(n.t.Context())
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

// change writes random bytes, or zeros, to a part of a volume and of its image.
func (n *oneNode) change(slot uint8, image []byte, from, to int, zeros bool) {
	n.t.Helper()
	if clear(image[from:to]); !zeros {
		_, _ = rand.NewChaCha8([32]byte{byte(from >> 9), byte(to >> 9), slot}).Read(image[from:to])
	}
	n.use(slot, func(c *initiator.Client) error { return c.WriteAt(n.t.Context(), image[from:to], int64(from)) })
}

func (n *oneNode) has(slot uint8, image []byte) {
	n.t.Helper()
	got := make([]byte, len(image))
	n.use(slot, func(c *initiator.Client) error { return c.ReadAt(n.t.Context(), got, 0) })
	if !bytes.Equal(got, image) {
		n.t.Errorf("slot %d holds the wrong data", slot)
	}
}

func (n *oneNode) names(volume string) string {
	n.t.Helper()
	var list []wire.Snapshot
	if err := json.Unmarshal(n.ok(nil, "snapshot list --json "+volume), &list); err != nil {
		n.t.Fatal(err)
	}
	return strings.Join(cli.Texts(list, func(s wire.Snapshot) string { return s.Name }), " ")
}

func TestSendAndReceive(t *testing.T) {
	t.Parallel()
	const kib, mib = 1 << 10, 1 << 20
	n, image := newOneNode(t), make([]byte, 6*mib)
	n.ok(nil, "volume create --slot 1 --size 4MiB")
	n.change(1, image, 512, 2*mib+512, false)
	n.ok(nil, "snapshot create e7.1 a")
	first := bytes.Clone(image[:4*mib])
	n.ok(nil, "volume grow e7.1 --size 6MiB")
	n.change(1, image, 8*kib, 300*kib, true)
	n.change(1, image, mib+512, mib+1024, false)
	n.change(1, image, 5*mib, 5*mib+64*kib, false)
	n.ok(nil, "snapshot create e7.1 b")
	second := bytes.Clone(image)
	n.change(1, image, 0, 64*kib, false)

	whole, changes := n.ok(nil, "snapshot send e7.1@a"), n.ok(nil, "snapshot send e7.1@b --from e7.1@a")
	if len(whole) > 2*mib+8*kib || len(changes) > 70*kib {
		t.Errorf("the streams have %d and %d bytes", len(whole), len(changes))
	}
	n.fails(nil, "snapshot send e7.1@b --from c", 6, `no snapshot "c"`)
	n.fails(nil, "snapshot send e7.1@a --from b", 4, "it is larger")
	n.fails(nil, "snapshot send e7.1@b --at 7", 4, "multiple of 512")
	n.fails(nil, "snapshot receive e7.3", 4, "nothing has come")
	n.fails(image, "snapshot receive e7.3", 4, "is not a stream from")
	n.fails(whole, "snapshot receive e9.3", 6, "this cluster's shelf")
	n.fails(changes, "snapshot receive e7.3", 6, "without --from")
	if where := string(n.ok(nil, "snapshot receive e7.3 --where")); where != "0\n" {
		t.Errorf("the resume offset of a nonexistent volume is %q", where)
	}

	damaged := bytes.Clone(whole)
	damaged[len(whole)*3/4] ^= 1
	n.fails(whole[:len(whole)/2], "snapshot receive e7.3", 1, "is truncated")
	n.fails(damaged, "snapshot receive e7.3", 1, "is damaged")
	n.fails(nil, "snapshot create e7.3 half", 8, "receiving")
	n.fails(n.ok(nil, "snapshot send e7.1@a --at 3MiB"), "snapshot receive e7.3", 4, "send it again with --at")
	rest := n.ok(nil, "snapshot send e7.1@a --at "+string(n.ok(nil, "snapshot receive e7.3 --where")))
	if n.ok(rest, "snapshot receive e7.3"); len(rest) > len(whole)/2 {
		t.Errorf("%d bytes of %d were sent again", len(rest), len(whole))
	}
	n.has(3, first)
	if out := n.ok(whole, "snapshot receive e7.3"); !bytes.HasSuffix(out, []byte("there already\n")) {
		t.Errorf("once more: %s", out)
	}

	n.change(3, bytes.Clone(first), 0, 512, false)
	if out := n.ok(whole, "snapshot receive e7.3"); !bytes.Contains(out, []byte("clade snapshot rollback e7.3@a")) {
		t.Errorf("into a changed volume: %s", out)
	}
	n.fails(changes, "snapshot receive e7.3", 4, "roll it back")
	n.ok(nil, "snapshot rollback e7.3@a --yes")
	n.ok(nil, "snapshot show e7.3@a")
	if n.ok(changes, "snapshot receive e7.3 --keep 1"); n.names("e7.3") != "a b" {
		t.Errorf("with a exported, the snapshots are: %s", n.names("e7.3"))
	}
	n.has(3, second)
	n.has(2, first)
	n.fails(nil, "volume create --slot 2 --size 1MiB", 4, "snapshot")
	n.fails(nil, "snapshot hide e7.3", 6, "e7.2 (e7.3@a)")
	n.ok(nil, "snapshot hide e7.2")

	n.fails(nil, "volume create --from e7.1@b --size 1MiB", 2, "less than")
	n.ok(nil, "volume create --from e7.1@b --slot 5")
	third := bytes.Clone(second)
	n.change(5, third, 4*kib, 12*kib, false)
	if n.has(5, third); n.names("e7.5") != "" {
		t.Errorf("a new volume has the snapshots %s", n.names("e7.5"))
	}
	n.fails(whole, "snapshot receive e7.5", 4, "has data")
	n.has(1, image)

	n.fails(whole[:mib], "snapshot receive copy", 1, "--at") // imitates an interrupted copy
	n.ok(nil, "volume create --from e7.1@a --name copy")
	n.has(2, first)

	both := slices.Concat(whole, changes)
	n.fails(slices.Concat(whole, image), "snapshot receive e7.9", 1, "e7.9@a is received, but not what follows it")
	n.fails(slices.Concat(whole[:kib], changes), "snapshot receive e7.9", 1, "was there already, but the stream")
	n.fails(both[:len(both)-1], "snapshot receive e7.9", 1, "is truncated")
	if out := n.ok(both, "snapshot receive e7.9"); !bytes.Contains(out, []byte("@a was there already\nsnapshot e7.9@b is received")) {
		t.Errorf("two streams: %s", out)
	}
	n.has(9, second)
}
