package admin

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/snapcopy"
	"clade/integration/wait"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

func init() { snapcopy.CheckInterval = 300 * time.Millisecond }

// newCopySource returns a node whose volume 1 has the snapshot "a" with data, and its stream.
func newCopySource(t *testing.T) (*node, string) {
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":4194304,"thin":true}`, 201)
	var stream strings.Builder
	w := must(transfer.NewWriter(&stream, transfer.Header{ID: [16]byte{1}, Name: "a", Size: 4 << 20}))
	if w.Data(0, bytes.Repeat([]byte("data"), 1<<20)) != nil || w.Close() != nil {
		t.Fatal("no stream was written")
	}
	n.expect("POST "+lowlevel.PathReceive+"?volume=1", stream.String(), 200)
	return n, stream.String()
}

// createForCopy creates a volume that waits for the snapshot of newCopySource.
func (n *node) createForCopy(slot membership.Slot, from raid.VolumeID) {
	c := &membership.Create{Slot: slot, Name: fmt.Sprint("copy", slot), SizeBytes: 4 << 20, Thin: true,
		Layout: raid.Layout{K: 1, UnitBytes: 64 << 10}}
	c.SetCopyFrom(from, membership.UUID{1}, membership.MaxFeatureLevel)
	n.propose(c)
}

// hasCopy waits until the copy into a volume is done, and compares the data.
func (n *node) hasCopy(slot int) {
	n.eventually(fmt.Sprint("/v1/snapshots?volume=", slot), `"cloned_from":"01`)
	n.expect(fmt.Sprintf("POST /v1/volumes/copy%d/snapshots", slot), `{"name":"b"}`, 201)
	stream := n.expect(fmt.Sprintf("GET %s?volume=%d&name=b", lowlevel.PathSend, slot), "", 200)
	if got := strings.Count(stream, "data"); got != 1<<20 {
		n.t.Errorf("the copy has %d of %d words", got, 1<<20)
	}
}

func TestACopyOutlivesItsCaller(t *testing.T) {
	t.Parallel()
	n, _ := newCopySource(t)
	n.createForCopy(2, 1)
	const body = `{"vol":2,"from_vol":1,"name":"a"}`
	conn := must(net.Dial("unix", n.socket))
	must(fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: node\r\nContent-Length: %d\r\n\r\n%s",
		lowlevel.PathCopy, len(body), body))
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	n.hasCopy(2)
}

// Half a stream leaves a volume as a copy does whose node has died.
func TestTheOwnerResumesAnInterruptedCopy(t *testing.T) {
	t.Parallel()
	n, stream := newCopySource(t)
	const streamed, deleted = 0, 99
	for i, from := range []raid.VolumeID{streamed, deleted, 1} {
		n.createForCopy(membership.Slot(2+i), from)
		path := fmt.Sprint("http://node", lowlevel.PathReceive, "?volume=", 2+i)
		if _, text := ask(t, n.overSocket(), "POST", path, stream[:len(stream)/2]); !strings.Contains(text, "stopped") {
			t.Fatal(text)
		}
	}
	n.eventually("/v1/snapshots?volume=3", `"discarded":true`)
	n.hasCopy(4)
	if text := n.expect("GET /v1/snapshots?volume=2", "", 200, `"receiving"`); strings.Contains(text, "discarded") {
		t.Errorf("a receive is not the cluster's to resume or discard: %s", text)
	}
}

// The node that creates a volume for a copy can die before the copy's first step.
func TestTheOwnerStartsACopyThatNeverBegan(t *testing.T) {
	t.Parallel()
	n, _ := newCopySource(t)
	const deleted = 99
	n.createForCopy(2, deleted)
	n.createForCopy(3, 1)
	n.hasCopy(3)
	n.eventually("/v1/snapshots?volume=2", `"discarded":true}`) // and no longer pending
}

func TestARepeatedCreateMustAskForTheSameVolume(t *testing.T) {
	t.Parallel()
	n, _ := newCopySource(t)
	other := `"receives":"` + strings.Repeat("02", 16) + `"`
	variants := []string{`"no_wait":false`, `"strict":true`, `"disks":[1]`, other,
		`"from_snapshot":{"volume":"db","snapshot":"a"}`}
	create := func(i int, variant string) (int, string) {
		return ask(t, n.overSocket(), "POST", "http://node/v1/volumes",
			fmt.Sprintf(`{"name":"v%d","size_bytes":4194304,"thin":true,%s}`, i, variant))
	}
	for i, first := range variants {
		create(i, first)
		for _, second := range append(variants, `"labels":{"a":"b"}`, `"macs":9`) {
			if status, text := create(i, second); (status < 300) != (second == first) ||
				(status > 300 && status != 409) {
				t.Errorf("%s after %s: %d %s", second, first, status, text)
			}
		}
	}
	n.expect("POST /v1/volumes/db/clones", `{"name":"v9"}`, 201)
	if status, text := create(9, variants[0]); status != 409 {
		t.Errorf("a clone passes for an empty volume: %d %s", status, text)
	}
}

func TestARepeatedCreateComparesTheExtentSize(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	create := func(name string, extentMiB, status int) {
		t.Helper()
		n.expect("POST /v1/volumes",
			fmt.Sprintf(`{"name":%q,"size_bytes":8388608,"extent_bytes":%d}`, name, extentMiB<<20), status)
	}
	create("small", 2, 201)
	create("whole", 64, 201)
	for extentMiB, status := range map[int]int{0: 200, 1: 409, 2: 200, 4: 409, 64: 409} {
		create("small", extentMiB, status)
	}
	create("whole", 64, 200)
	create("whole", 2, 409)
}

// The blocks of a snapshot are never written again, so no further attempt could succeed.
func TestACopyOfADamagedSnapshotIsDiscarded(t *testing.T) {
	t.Parallel()
	n, _ := newCopySource(t)
	disk := must(os.OpenFile(n.dir+"/d1.img", os.O_RDWR, 0))
	defer disk.Close()
	block, intact := make([]byte, raid.BlockBytes), bytes.Repeat([]byte("data"), raid.BlockBytes/4)
	// Until its writeback, the disk has an intact copy in memory.
	wait.Until(t, "the snapshot is unreadable", func() bool {
		for at := int64(0); at < diskBytes; at += raid.BlockBytes {
			if must(disk.ReadAt(block, at)); bytes.Equal(block, intact) {
				must(disk.WriteAt([]byte("lost"), at))
			}
		}
		response, err := n.overSocket().Get("http://node" + lowlevel.PathSend + "?volume=1&name=a")
		if err != nil {
			return true
		}
		defer response.Body.Close()
		sent, _ := io.ReadAll(response.Body) // the node aborts the stream
		if bytes.Contains(sent, []byte("lostdata")) {
			t.Fatal("a corrupt block was sent")
		}
		return len(sent) < 4<<20
	})
	n.createForCopy(2, 1)
	ask(t, n.overSocket(), "POST", "http://node"+lowlevel.PathCopy, `{"vol":2,"from_vol":1,"name":"a"}`)
	n.expect("GET /v1/snapshots?volume=2", "", 200, `"discarded":true`)
	n.expect("GET /v1/operations/copy-2", "", 200, `"state":"failed"`, "lost")
}
