package fabrics

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"clade/cluster/core/nvme/target"
	"clade/cluster/host/nvmehost"
	"clade/cluster/refusal"
)

// headStart is how long a node may take before the next one is asked as well.
const headStart = 200 * time.Millisecond

var errReplaced = errors.New("all known NVMe addresses now belong to another cluster")

// Cluster is what a host knows about a cluster. Addresses are reused, so a node at one of them may
// belong to another cluster.
type Cluster struct {
	Nodes []netip.AddrPort
	// Names, which may be nil, returns the values of --nvme for ID. They are resolved again
	// whenever Nodes do not lead to the cluster.
	Names func(id string) []string
	ID    string // as in its NQNs; empty if unknown
	// Volumes identify the cluster if its ID is unknown, or if 'clade recover' has changed the ID.
	// They are spelled as for Locate.
	Volumes []string
}

// ClusterOf returns the cluster of one group of ByLogin.
func ClusterOf(subsystems ...*Subsystem) Cluster {
	c := Cluster{Nodes: AddressesOf(subsystems), ID: target.ClusterOf(subsystems[0].NQN)}
	for _, s := range subsystems {
		c.Volumes = append(c.Volumes, hex.EncodeToString(s.NGUID[:]))
	}
	return c
}

// Rediscover is Discover for one group of ByLogin. A cluster that is gone has no volumes.
func Rediscover(ctx context.Context, subsystems ...*Subsystem) ([]*Volume, error) {
	return ClusterOf(subsystems...).rediscover(ctx, subsystems[0].HostNQN)
}

func (c Cluster) rediscover(ctx context.Context, hostNQN string) ([]*Volume, error) {
	volumes, err := c.Discover(ctx, Host{NQN: hostNQN})
	if errors.Is(err, errReplaced) {
		return nil, nil
	}
	return volumes, err
}

// answer is the result of a discovery at one node.
type answer struct {
	from    netip.AddrPort
	cluster string // at least the beginning of its ID
	volumes []*Volume
	err     error
}

func discoverAt(ctx context.Context, h Host, at netip.AddrPort) answer {
	found, err := nvmehost.Discover(ctx, h.options(), at)
	if err != nil {
		return answer{from: at, err: err}
	}
	a := answer{from: at}
	for _, v := range found {
		a.volumes = append(a.volumes, new(Volume(v)))
		a.cluster = target.ClusterOf(v.NQN)
	}
	if a.cluster == "" {
		a.cluster, a.err = nvmehost.ClusterAt(ctx, h.options(), at)
	}
	return a
}

// Discover returns a host's volumes, according to the first node of this cluster that answers. No
// node answers from outdated metadata (N9).
func (c Cluster) Discover(ctx context.Context, h Host) ([]*Volume, error) {
	volumes, err := c.askNodes(ctx, h)
	if err == nil || c.Names == nil {
		return volumes, err
	}
	known := len(c.Nodes)
	for _, name := range c.Names(c.ID) {
		current, _ := ParseNodes(ctx, []string{name}) // one name that resolves is enough
		c.Nodes = append(except(current, c.Nodes), c.Nodes...)
	}
	if len(c.Nodes) == known {
		return nil, err
	}
	return c.askNodes(ctx, h)
}

func (c Cluster) askNodes(ctx context.Context, h Host) ([]*Volume, error) {
	if len(c.Nodes) == 0 {
		return nil, refusal.Fail(refusal.Failed, "On a node, see: clade status", "no node's NVMe address is known")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer, len(c.Nodes))
	var others []answer
	for next := 0; len(others) < len(c.Nodes); next++ {
		if next < len(c.Nodes) {
			at := c.Nodes[next]
			go func() { answers <- discoverAt(ctx, h, at) }()
		}
		select {
		case a := <-answers:
			if c.isSourceOf(a) {
				return a.volumes, nil
			}
			others = append(others, a)
		case <-time.After(headStart):
		}
	}
	return c.bestOf(others)
}

func (c Cluster) isSourceOf(a answer) bool {
	if c.ID == "" {
		return c.hasVolumeIn(a)
	}
	return a.err == nil && strings.HasPrefix(c.ID, a.cluster)
}

func (c Cluster) hasVolumeIn(a answer) bool {
	return slices.ContainsFunc(a.volumes, func(v *Volume) bool { return slices.ContainsFunc(c.Volumes, v.is) })
}

// bestOf decides when all nodes have been asked, and none was certain to belong to the cluster.
func (c Cluster) bestOf(answers []answer) ([]*Volume, error) {
	var failures error
	foreign := 0
	for _, a := range answers {
		switch {
		case a.err != nil:
			failures = errors.Join(failures, fmt.Errorf("%s: %w", a.from, a.err))
		case c.hasVolumeIn(a): // the cluster was recovered
			return a.volumes, nil
		default:
			foreign++
			failures = errors.Join(failures, fmt.Errorf("%s belongs to another cluster", a.from))
		}
	}
	switch {
	case c.ID == "" && foreign > 0: // whichever cluster is meant, the volumes are not attached
		return nil, nil
	case foreign == len(answers):
		return nil, refusal.Fail(refusal.Failed, "Name a current node: clade host connect VOLUME --nvme ADDRESS",
			"%w, or the cluster was recovered and this host is detached: %v", errReplaced, c.Nodes)
	}
	return nil, refusal.Fail(refusal.Failed,
		"Check the address, the route and the firewall. On a node, see: clade status",
		"no node answers over NVMe/TCP, or the cluster has no quorum:\n%w", failures)
}
