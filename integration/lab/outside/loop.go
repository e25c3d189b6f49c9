package outside

import (
	"os"
	"strconv"
	"time"

	"clade/cluster/daemon/offload"
)

// Loop changes the core loops of a lab's nodes.
type Loop struct {
	Offload offload.Rule `json:"offload,omitempty"`
	// Slowdown stretches each turn to this multiple of its CPU time. The loops then limit the nodes
	// while CPUs are idle, as on a server with many cores.
	Slowdown int `json:"slowdown,omitempty"`
	// FullWaits makes nodes wait as long as in production until they rely on a write.
	FullWaits bool `json:"full_waits,omitempty"`
}

const (
	offloadVariable    = "CLADE_LAB_OFFLOAD"
	shortWaitsVariable = "CLADE_LAB_SHORT_WAITS"
)

// Environment returns the variables that pass l to a node.
func (l Loop) Environment() []string {
	env := []string{offloadVariable + "=" + string(l.Offload)}
	if l.Slowdown > 1 {
		env = append(env, slowdownVariable+"="+strconv.Itoa(l.Slowdown), "GOMAXPROCS=8")
	}
	if !l.FullWaits {
		env = append(env, shortWaitsVariable+"=1")
	}
	return env
}

// DurableAfter returns daemon.Options.DurableAfter. A lab rehearses days in minutes, so by default
// its nodes wait only briefly for their writes.
func DurableAfter() time.Duration {
	if os.Getenv(shortWaitsVariable) == "" {
		return 0
	}
	return 50 * time.Millisecond
}

// OffloadRule returns this node's Loop.Offload.
func OffloadRule() offload.Rule { return offload.Rule(os.Getenv(offloadVariable)) }
