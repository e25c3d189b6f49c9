package outside

import (
	"os"
	"strconv"

	"clade/cluster/daemon/offload"
)

// Loop changes the core loops of a lab's nodes. The zero value leaves them as in production.
type Loop struct {
	Offload offload.Rule `json:"offload,omitempty"`
	// Slowdown stretches each turn to this multiple of its CPU time. The loops then limit the nodes
	// while CPUs are idle, as on a server with many cores.
	Slowdown int `json:"slowdown,omitempty"`
}

const offloadVariable = "CLADE_LAB_OFFLOAD"

// Environment returns the variables that pass l to a node.
func (l Loop) Environment() []string {
	env := []string{offloadVariable + "=" + string(l.Offload)}
	if l.Slowdown > 1 {
		env = append(env, slowdownVariable+"="+strconv.Itoa(l.Slowdown), "GOMAXPROCS=8")
	}
	return env
}

// OffloadRule returns this node's Loop.Offload.
func OffloadRule() offload.Rule { return offload.Rule(os.Getenv(offloadVariable)) }
