package daemon

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"clade/cluster/core/report"
)

// The warning comes early, so the other nodes know the cause if the node then stops.
func TestLowSpaceIsReportedOnAllNodes(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, 3)
	free := int64(150)
	k := roomKeeper{free: func(string) int64 { return free }}
	n := l.nodes[1]
	says := func(list []report.Problem, what string) bool {
		for _, p := range list {
			if strings.Contains(p.What, what) && strings.Contains(p.What, n.dir) {
				return true
			}
		}
		return false
	}
	k.look(n.r)
	l.nodes[0].until("a notice", func(s *report.LocalStatus) bool { return says(s.Notices, "has only 150 MiB left") })
	free, k.looked = 3, k.looked.Add(-roomEvery)
	k.look(n.r)
	l.nodes[0].until("a problem", func(s *report.LocalStatus) bool { return says(s.Problems, "is full") })
	n.kill()
	l.nodes[0].until("why it is down", func(s *report.LocalStatus) bool { return says(s.Problems, "is down; the file system of") })
}

func TestWhyANodeCannotStoreItsState(t *testing.T) {
	if err := cannotStore(t.TempDir(), unix.ENOSPC); !errors.Is(err, unix.ENOSPC) ||
		!strings.Contains(err.Error(), "Free up space there") {
		t.Error(err)
	}
	if err := cannotStore(t.TempDir(), unix.EROFS); strings.Contains(err.Error(), "full") {
		t.Error(err)
	}
}
