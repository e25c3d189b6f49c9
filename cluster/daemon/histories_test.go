package daemon

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// takeImages copies the directories and disks of stopped nodes.
func (l *lab) takeImages(nodes ...*labNode) (restore func()) {
	l.t.Helper()
	images := map[string]string{}
	for _, n := range nodes {
		images[n.dir] = l.t.TempDir()
		l.must(exec.CommandContext(l.t.Context(), "cp", "-a", n.dir+"/.", images[n.dir]).Run())
	}
	return func() {
		for dir, image := range images {
			l.must(os.RemoveAll(dir))
			rename(l.t, image, dir)
		}
	}
}

func halted(s *report.LocalStatus) bool {
	return slices.ContainsFunc(s.Problems, func(p report.Problem) bool { return p.Key == report.HistoriesKey })
}

func allHealthy(s *report.LocalStatus) bool { return s.Health == "healthy" && s.LeaseValid }

// rekey gives a node a new key, and waits until all running nodes have vouched for it.
func (l *lab) rekey(n *labNode) {
	l.t.Helper()
	n.propose(&membership.NodeKey{Node: n.r.id.Node})
	n.until("the ledger is signed", func(*report.LocalStatus) bool {
		var s *membership.State
		n.inspect(func(r *Runtime) { s = r.node.State().Clone() })
		ledger := s.Credentials.Ledger
		return !slices.ContainsFunc(l.nodes, func(x *labNode) bool {
			return x.r != nil && ledger[ledger.Index(s.Node(x.r.id.Node).Public)].Signed < len(ledger)
		})
	})
}

// Both sides write different blocks under the same seqs. The restored side does not know n1's key.
func TestEitherHistoryCanBeKept(t *testing.T) {
	t.Parallel()
	for keep, name := range []string{"original", "restored"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := readyLab(t, 3, 3)
			l.create(1, raid.Layout{K: 1, M: 2, UnitBytes: 64 << 10}, 4<<20)
			l.create(2, layout21, 4<<20)
			mirror, parity := l.open(1), l.open(2)
			l.stopAll()
			restore := l.takeImages(l.nodes[1:]...)
			l.startAll()
			contents := [][]byte{make([]byte, 4<<20), make([]byte, 4<<20)}
			write := func(side int) {
				data, offset := pattern(256<<10, uint64(side)), int64(side)<<21
				copy(contents[side][offset:], data)
				l.write(mirror, data, offset)
				l.write(parity, data, offset)
			}
			l.nodes[0].until("the cluster has restarted", allHealthy)
			l.rekey(l.nodes[0])
			write(0)
			l.awaitInSync(1)
			l.stopAll()
			restore()
			l.nodes[1].start()
			l.nodes[2].start()
			write(1)
			l.nodes[0].start()
			for _, n := range l.nodes {
				n.until("it halts", halted)
			}

			l.stopAll()
			l.keepHistory = true
			plan := l.recoverAll(l.nodes[keep])
			want := []membership.Loss{membership.LossOwnWrites, membership.LossOtherWrites}[keep]
			if plan.Volumes[0].Loss != membership.LossOtherWrites || plan.Volumes[1].Loss != want {
				t.Fatalf("%+v", plan.Volumes)
			}
			l.nodes[0].until("all disks are rebuilt", allHealthy)
			l.nodes[0].until("all nodes vote", func(*report.LocalStatus) bool { return l.nodes[0].voters() == 3 })
			l.nodes[keep].kill() // so that rebuilt disks are read
			l.expectData(mirror, contents[keep], 0)
			l.expectData(parity, contents[1], 0)
		})
	}
}

func TestANodeThatKnowsNoPresentKeyRejoins(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	old := l.nodes[2]
	old.kill()
	restore := l.takeImages(old)
	old.start()
	l.allUp()
	l.rekey(l.nodes[0])
	l.rekey(l.nodes[1])
	old.kill()
	restore()
	old.start()
	old.until("it has rejoined", allHealthy)
}

// advises waits until a node's status has a problem or notice that contains all the texts.
func (n *labNode) advises(texts ...string) {
	n.until("it advises "+texts[0], func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(slices.Concat(s.Problems, s.Notices), func(p report.Problem) bool {
			return !slices.ContainsFunc(texts, func(x string) bool { return !strings.Contains(p.What+p.Do, x) })
		})
	})
}

func TestAnImageFromBeforeARecoveryIsToldToJoinAgain(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.awaitBackups()
	l.stopAll()
	old := l.nodes[2]
	restore := l.takeImages(old)
	for _, n := range l.nodes[1:] {
		n.loses()
	}
	l.recoverAll(l.nodes[0])
	l.nodes[0].until("all nodes vote", func(*report.LocalStatus) bool { return l.nodes[0].voters() == 3 })
	old.kill()
	restore()
	old.start()
	old.advises("the cluster was recovered", "clade join TOKEN --replace --dir "+old.dir)
	l.nodes[0].advises("n3 runs from a data directory that is older")
}

func TestARemovedNodeWithAnotherHistoryStopsOnlyItself(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 0)
	l.stopAll()
	removed := l.nodes[2]
	restoreOld := l.takeImages(l.nodes[1:]...)
	l.startAll()
	l.allUp()
	l.nodes[0].propose(&membership.NodeLeave{Node: removed.r.id.Node})
	for _, n := range l.nodes[:2] {
		n.until("the node is removed", func(s *report.LocalStatus) bool { return len(s.Nodes) == 2 })
	}
	l.stopAll()
	restoreCurrent := l.takeImages(l.nodes[1])
	restoreOld()
	l.nodes[1].start()
	removed.start()
	removed.until("the images serve", func(s *report.LocalStatus) bool { return s.LeaseValid })
	l.stopAll()
	restoreCurrent()
	l.startAll()
	removed.advises("was removed from the cluster", "they need no recovery")
	l.nodes[0].until("the cluster continues", allHealthy)
}
