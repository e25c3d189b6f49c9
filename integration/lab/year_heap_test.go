package lab

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
)

// heapProfile returns a profile of a node's live heap. It takes two collections to empty the buffer
// pools.
func (y *year) heapProfile(node string) (profile []byte) {
	c := y.clientAt(y.prod, node)
	for range 2 {
		response, err := c.Open(within(y.t, ample), http.MethodGet, "/debug/pprof/heap?gc=1", nil)
		must(y.t, err)
		profile, err = io.ReadAll(response.Body)
		must(y.t, err)
		must(y.t, response.Body.Close())
	}
	return profile
}

// heapBytes returns the size of a node's live heap.
func (y *year) heapBytes(node string) float64 {
	y.heapProfile(node)
	return y.metric(node, "go_memstats_heap_alloc_bytes")
}

// saveHeapProfile keeps a profile of n1 beyond the test, to show what has grown between two stages.
func (y *year) saveHeapProfile(stage string) {
	file := fmt.Sprintf("../../bin/year-%s-%s.pprof", path.Base(y.t.Name()), stage)
	must(y.t, os.WriteFile(file, y.heapProfile("n1"), 0o600))
}
