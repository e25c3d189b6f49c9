package main

import (
	"bytes"
	"testing"
)

func TestDefragmentCommands(t *testing.T) {
	t.Parallel()
	const block, stride = 4096, 11 * 4096
	n, image := newOneNode(t), make([]byte, 4<<20)
	n.ok(nil, "volume create db --thin --size 64MiB")
	n.change(1, image, 0, len(image), false)
	n.ok(nil, "snapshot create db a")
	for at := 0; at < 2<<20; at += stride {
		n.change(1, image, at+block, at+stride, true)
	}
	n.ok(nil, "snapshot create db b")
	incremental := n.ok(nil, "snapshot send db@b --from a")
	n.prints("volume defragment db", "defragmented volume e7.1 (db)", "about 0 %")
	if s, err := n.nodes["n1"].Status(t.Context()); err != nil || s.Stats.MovedBlocks == 0 {
		t.Errorf("no block has moved: %v", err)
	}
	n.has(1, image)
	if !bytes.Equal(n.ok(nil, "snapshot send db@b --from a"), incremental) {
		t.Error("the incremental stream has changed")
	}
	n.prints("volume show db", "fragmentation is about 0 %")
	n.ok(nil, "volume clone db@a child")
	n.prints("volume defragment child", "not counting the data that it inherits")
	n.prints("volume defragment db --no-wait", "started")
	n.ok(nil, "volume defragment db --cancel")
	n.fails(nil, "volume defragment db --cancel --no-wait", 2, "cannot be combined")
	n.fails(nil, "volume defragment none", 6, "no volume")
	n.ok(nil, "volume create plain --size 1MiB")
	n.prints("volume defragment plain", "is not fragmented")
	n.prints("volume auto-defragment", "on:")
	n.prints("volume auto-defragment off", "off:")
	n.fails(nil, "volume auto-defragment never", 2, "on or off")
}
