//go:build linux

package main

import "testing"

func TestEndingTheDrainOfARackKeepsThatOfANode(t *testing.T) {
	t.Parallel()
	s := sites{newOneNode(t).script}
	running("n1", "node set n1 --rack b", "drain n1", "drain --rack b")(s)
	s.expect("n1", "drain --rack b --undo", "still drained: n1", "clade drain n1 --undo")
	s.expect("n1", "status", "node n1 is draining", "[exit 4]")
	s.expect("n1", "drain n1 --undo", "can serve volumes again")
}
