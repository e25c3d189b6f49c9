// Package target is the NVMe/TCP target of one node, as a pure state machine: PDUs, results and
// time enter as arguments, and the bytes to send leave through Turn.
//
// Each attachment of a volume to a host is a subsystem (volume.go). The host has a controller for
// it on every node (controller.go), which consists of an admin connection (admin.go) and an I/O
// connection (io.go). Only the volume's owner executes I/O, through the interface in node.go.
//
// Read grant.go first: it keeps a write that its host has abandoned from overwriting a newer one.
// docs/dev/nvme.md has the rules N1 to N19.
package target

import (
	"math"

	"clade/cluster/core/nvme"
	"clade/raid"
	"clade/raid/rule"
)

const (
	ms     = int64(1e6)
	second = 1000 * ms
)

// ControllerIDs is the size of each node's range of controller ids.
const ControllerIDs = 64

// Config is what never changes while a node runs.
type Config struct {
	Cluster [16]byte // the cluster's current id, which a recovery changes
	Seed    [32]byte // secret, and random for each start: authentication derives its nonces from it

	// FirstController begins this node's range. Linux rejects a path whose id another path has.
	FirstController uint16

	Ports         []nvme.Port // this node's listeners
	DiscoveryPort uint16      // of DiscoveryListener, on their IP addresses
}

// Target is not safe for concurrent use.
type Target struct {
	cfg    Config
	node   Node
	now    int64
	leased bool

	volumes    map[raid.VolumeID]*volume
	subsystems map[string]*subsystem // by NQN
	directory  directory
	conns      map[ConnID]*conn
	untrusted  untrustedPool
	submitted  map[uint64]*command // by the handles of their requests
	presence   presence
	barriers   barriers
	timers     timers
	out        []Output

	grants     int // including challenges
	lastHandle uint64
	nonces     uint64
}

// usable reports whether the target may accept connections.
func (c *Config) usable() bool {
	return rule.Assert(c.Seed != [32]byte{}, "the seed is random") &&
		rule.Assert(c.FirstController <= nvme.ControllerIDMax-ControllerIDs, "controller ids are valid")
}

// New returns a target without volumes, and without a lease.
func New(cfg Config, node Node) *Target {
	t := &Target{
		cfg:        cfg,
		node:       node,
		volumes:    map[raid.VolumeID]*volume{},
		subsystems: map[string]*subsystem{},
		directory:  directory{byHost: map[string][]*subsystem{}},
		conns:      map[ConnID]*conn{},
		submitted:  map[uint64]*command{},
	}
	t.barriers.timeout.fire = t.abandonBarrier
	return t
}

// advance begins every input, so that none is handled under a grant that time has ended.
func (t *Target) advance(nowNs int64) {
	paused := nowNs-t.now > pauseMaxNs
	t.now = max(t.now, nowNs)
	if paused {
		t.revokeAll()
	}
	t.timers.run(t.now)
}

// Turn does what is due, and appends the outputs since the last call.
func (t *Target) Turn(nowNs int64, out []Output) []Output {
	t.advance(nowNs)
	t.startBarrier()
	out = append(out, t.out...)
	clear(t.out)
	t.out = t.out[:0]
	return out
}

const never = math.MaxInt64

// NextNs returns when Turn is due if no input arrives, or math.MaxInt64.
func (t *Target) NextNs() int64 {
	next := min(t.timers.nextNs(), t.barriers.nextNs())
	if t.grants > 0 { // idleness must not look like a pause
		next = min(next, t.now+pauseMaxNs/2)
	}
	return next
}
