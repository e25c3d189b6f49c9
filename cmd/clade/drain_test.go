//go:build linux

package main

import (
	"strings"
	"sync"
	"testing"
)

func TestEndingTheDrainOfARackKeepsThatOfANode(t *testing.T) {
	t.Parallel()
	s := sites{newOneNode(t).script}
	running("n1", "node set n1 --rack b", "drain n1", "drain --rack b")(s)
	s.expect("n1", "drain --rack b --undo", "still drained: n1", "clade drain n1 --undo")
	s.expect("n1", "status", "node n1 is draining", "[exit 4]")
	s.expect("n1", "drain n1 --undo", "can serve volumes again")
}

func TestOfTwoSimultaneousDrainsAtMostOneHolds(t *testing.T) {
	t.Parallel()
	s := threeNodes(t)
	for range 5 {
		var drains sync.WaitGroup
		for _, node := range []string{"n2", "n3"} {
			drains.Go(func() { s.tryRequest(node, "PUT /v1/nodes/"+node+"/drain", false) })
		}
		drains.Wait()
		s.expect("n1", "drain n1 --undo") // a write, so that n1 knows of both drains
		if _, nodes := s.tryRequest("n1", "GET /v1/nodes", false); strings.Count(nodes, `"draining":true`) > 1 {
			t.Fatalf("both are drained: %s", nodes)
		}
		running("n1", "drain n2 --undo", "drain n3 --undo")(s)
	}
}
