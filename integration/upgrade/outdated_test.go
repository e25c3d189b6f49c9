package upgrade

import (
	"bytes"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/integration/need"
	"clade/membership"
)

// waitsFor returns a check that a cluster serves nothing, and waits for the given nodes.
func waitsFor(nodes string) func(*status) bool {
	return func(s *status) bool {
		named := func(p advice) bool { return p.Key == "outdated" && strings.HasSuffix(p.What, "waits for "+nodes) }
		return s.up() == 2 && s.Level < membership.MinServingLevel && slices.ContainsFunc(s.Problems, named)
	}
}

// These are the clusters without keys, and the newest ones that are too old to serve.
func outdatedClusters() []storedCluster {
	return []storedCluster{storedClusters()[0], storedClusters()[7]}
}

func TestAnOutdatedClusterServesOnlyWhenAllNodesAreUpgraded(t *testing.T) {
	t.Parallel()
	for _, c := range outdatedClusters() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, now := unpack(t, c), need.Clade(t)
			n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
			n1.start(now)
			n2.start(now)
			n1.await(now, "waiting for n3", waitsFor("n3"))
			n1.refused("only when all nodes", now, "volume", "grow", "thick", "--size", "2MiB")
			if _, err := s.initiator(now, nil, "read", "e1.1", "--timeout", "1s"); err == nil {
				t.Error("a volume is served")
			}
			n2.stop()
			n2.start(now)
			n3.start(now)
			s.awaitAll(now)
			s.expectVolumes(now, c)
		})
	}
}

// n1 was stopped first, so the disks of the other nodes are in sync.
func TestAnOutdatedClusterContinuesWithoutALostNode(t *testing.T) {
	t.Parallel()
	for _, c := range outdatedClusters() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, now := unpack(t, c), need.Clade(t)
			n4, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
			n3.start(now)
			n2.start(now)
			n2.await(now, "waiting for n1", waitsFor("n1"))
			member := n2.addr
			if membership.CapKeys.At(c.creator.level) {
				member = n2.invite(now)
			}
			n4.dir, n4.addr = n4.dir+"-new", "127.0.0.4:7770"
			n4.must(now, "join", member, "--node", "n4", "--machine", "n4", "--advertise", n4.addr, "--san", "san1")
			n4.start(now)
			n4.await(now, "up", func(s *status) bool { return s.up() == 3 })
			n4.must(now, "disk", "replace", "1", "/srv/n4.disk", "--size", "128MiB", "--yes")
			n2.must(now, "node", "remove", "n1", "--yes")
			s.awaitAll(now)
			s.expectVolumes(now, c)
		})
	}
}

// The power fails at several moments between the return of the last node and the first I/O.
func TestACrashDuringTheRaiseIsHarmless(t *testing.T) {
	need.Program(t, "pkill", "procps")
	t.Parallel()
	for _, c := range outdatedClusters() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, now := unpack(t, c), need.Clade(t)
			for delay := 100 * time.Millisecond; delay < 2*time.Second; delay += delay / 2 {
				for _, n := range s.nodes {
					n.start(now)
				}
				time.Sleep(delay)
				for _, n := range s.nodes {
					n.kill()
				}
			}
			s.start(now)
			s.expectVolumes(now, c)
		})
	}
}

var buildOutdated = flag.Bool("upgrade.outdated", false, "run releases that are too old for a rolling upgrade")

// An operator has overlooked that these releases must be upgraded offline.
func TestAnOutdatedNodeBesideNewOnesDamagesNothing(t *testing.T) {
	if !*buildOutdated {
		t.Skip("builds two more releases: -upgrade.outdated")
	}
	for _, c := range outdatedClusters() {
		t.Run(c.name, func(t *testing.T) {
			s, old, now := unpack(t, c), fromHistory(t, c.creator.program), need.Clade(t)
			n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
			s.start(old)
			for _, n := range []*node{n1, n2} {
				n.stop()
				n.start(now)
				n.await(now, "beside the old release", func(s *status) bool { return s.up() == 3 })
				// Hosts may have to wait, but whatever they read is right.
				want := storedPart("thick", false)
				copy(want, storedPart("thick, overwritten", true))
				got, err := s.initiator(now, nil, "read", "e1.1", "--timeout", "3s")
				if err == nil && !bytes.Equal(got, want) {
					t.Error("a host has read other data")
				}
			}
			n3.stop()
			n3.start(now)
			s.awaitAll(now)
			s.expectVolumes(now, c)
		})
	}
}
