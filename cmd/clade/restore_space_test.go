package main

import (
	"fmt"
	"testing"
)

func TestStatusWarnsOfClonesThatARestoreWouldNotFit(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	s := sites{n.script}
	running("n1", addNAS, "volume create image --size 64MiB --thin", "backup schedule --all --daily 1")(s)
	n.change(1, make([]byte, 64<<20), 0, 64<<20, false)
	n.says("snapshot create image s")
	for i := range 7 {
		n.says(fmt.Sprint("volume clone image@s vm", i))
	}
	s.await("n1", "status", "may not fit")
}
