package upgrade

import (
	"regexp"
	"strings"
	"testing"

	"clade/membership"
)

// TestLevelWaitsForFinish performs a rolling upgrade from the last two releases. Until the
// upgrade is finished, every node can be downgraded.
func TestLevelWaitsForFinish(t *testing.T) {
	t.Parallel()
	for _, r := range rolling {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			before, now := programs(t, r.program)
			levelWaits(t, before, now, r.level)
		})
	}
}

func levelWaits(t *testing.T, before, now string, level int) {
	n1, n2 := newNode(t, "n1"), newNode(t, "n2")
	n1.must(before, "init", "--node", "n1", "--advertise", n1.addr, "--disk", n1.dir+".disk", "--disk-size", "64MiB")
	n1.start(before)
	n1.await(before, "up", allUp(1))
	n2.must(before, "join", n1.addr, "--node", "n2", "--advertise", n2.addr)
	n2.start(before)
	n1.await(before, "up", allUp(2))

	n1.stop()
	n1.start(now)
	n1.await(now, "up", allUp(2))
	if out := n1.must(now, "upgrade", "status"); !strings.Contains(out, "Upgrade node n2") {
		t.Errorf("status does not say what is missing:\n%s", out)
	}
	n1.refused("Upgrade node n2", now, "upgrade", "finish", "--yes")
	n1.stop()
	n1.start(before)
	n1.await(before, "up again with the previous release", allUp(2))

	for _, n := range []*node{n1, n2} {
		n.stop()
		n.start(now)
		n.await(now, "up", allUp(2))
	}
	n2.await(now, "at the level of the previous release, with a notice", func(s *status) bool {
		return s.Level == level && s.notice("upgrade") == "clade upgrade finish"
	})
	n2.refused("not confirmed", now, "upgrade", "finish")
	if out := n2.must(now, "upgrade", "finish", "--dry-run"); !strings.Contains(out, "default-access open") {
		t.Errorf("finish does not say that new volumes will be closed:\n%s", out)
	}
	n2.must(now, "upgrade", "finish", "--yes")
	n1.await(now, "at the new level", func(s *status) bool { return s.Level == membership.MaxFeatureLevel && s.notice("upgrade") == "" })
	if out := n1.must(now, "volume", "default-access"); !strings.HasPrefix(out, "nobody") {
		t.Errorf("the default access is %s", out)
	}
	n1.must(now, "upgrade", "finish") // nothing is left to ask

	n3 := newNode(t, "n3")
	token := regexp.MustCompile(`clade join (\S+)`).FindStringSubmatch(n1.must(now, "node", "invite"))[1]
	n3.refused("upgrade it first", before, "join", token, "--node", "n3", "--advertise", n3.addr)
	n2.stop()
	if out, code := n2.command(before, "serve"); code == 0 || !strings.Contains(out, "unknown to this binary") {
		t.Errorf("the previous release serves again: exit code %d\n%s", code, out)
	}
}
