package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/wire"
)

// closed checks that a host cannot read a slot because it holds an unfinished copy.
func (n *oneNode) closed(slot uint8) {
	n.t.Helper()
	n.use(slot, func(c *initiator.Client) error {
		err := c.ReadAt(n.t.Context(), make([]byte, 4096), 0)
		if failed := (*initiator.ATAError)(nil); !errors.As(err, &failed) || failed.Err != aoe.ErrRegIncomplete {
			n.t.Errorf("a read of slot %d ends with %v", slot, err)
		}
		return nil
	})
}

func TestAnUnfinishedReceiveIsNeverVisible(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	n, image := newOneNode(t), make([]byte, 4*mib)
	n.ok(nil, "volume create --slot 1 --size 4MiB --thin")
	n.change(1, image, 0, 3*mib, false)
	n.ok(nil, "snapshot create e7.1 a;b")
	monday := bytes.Clone(image)
	n.change(1, image, mib+512, 4*mib, false)
	n.ok(nil, "snapshot create e7.1 tuesday")
	full, changes := n.ok(nil, "snapshot send e7.1@a;b"), n.ok(nil, "snapshot send e7.1@tuesday --from a;b")

	n.fails(full[:2*mib], "snapshot receive e7.2", 1, "created thin volume e7.2, layout 1+0")
	n.closed(2)
	n.ok(nil, "snapshot receive e7.2 --abort")
	n.closed(2)
	n.ok(full, "snapshot receive e7.2")
	for _, abort := range []string{"snapshot receive e7.2 --abort", "snapshot rollback e7.2@a;b --yes"} {
		n.fails(changes[:2*mib], "snapshot receive e7.2", 1, "clade snapshot receive e7.2 --abort")
		n.closed(2)
		n.fails(nil, "snapshot delete e7.2@a;b --yes", 8, "base of an unfinished receive")
		if out := n.ok(nil, abort); !bytes.Contains(out, []byte("discarded")) || n.names("e7.2") != "a;b" {
			t.Errorf("%s says %q, and leaves the snapshots %q", abort, out, n.names("e7.2"))
		}
		n.has(2, monday)
	}
	n.ok(changes, "snapshot receive e7.2")
	n.has(2, image)

	var all []struct {
		wire.Snapshot
		Volume string
	}
	if err := json.Unmarshal(n.ok(nil, "snapshot list --json"), &all); err != nil || len(all) != 4 {
		t.Fatalf("all snapshots: %+v, %v", all, err)
	}
	const maps = 6 * 4096 // of the block map
	if a := all[0]; a.Volume != "e7.1" || *a.WrittenAfterBytes != 3*mib || *a.FreesBytes > 2*mib+maps ||
		*a.FreesBytes < 2*mib || *all[1].FreesBytes != 0 {
		t.Errorf("%s@%s: %d bytes were written after it, and it frees %d", a.Volume, a.Name,
			*a.WrittenAfterBytes, *a.FreesBytes)
	}
}

func TestACopyThatDoesNotFitLeavesNothing(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	n, image := newOneNode(t), make([]byte, 8*mib)
	n.ok(nil, "volume create --slot 1 --size 32MiB --thin")
	n.ok(nil, "volume create --slot 2 --size 8MiB")
	for slot := range uint8(2) {
		n.change(1+slot, image, 0, 8*mib, false)
		n.ok(nil, fmt.Sprintf("snapshot create e7.%d a", 1+slot))
	}
	n.fillDisk(5)
	n.fails(nil, "volume create --slot 4 --from e7.1@a", 4, "the copy needs 9 MiB, and only 4 MiB")
	n.fails(nil, "volume create --slot 4 --from e7.2@a", 4, "no volume was created") // thick: found out by trying
	if list := string(n.ok(nil, "volume list")); strings.Contains(list, "e7.4") {
		t.Errorf("a volume is left:\n%s", list)
	}
	n.ok(nil, "shelf retire 7")
	n.fails(nil, "volume create --from e7.1@a", 4, "clade: no active shelf") // without the advice for full disks
}
