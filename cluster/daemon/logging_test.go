package daemon

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// logged is a log that can be read while it is written.
type logged struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logged) lines(part string) (out []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range strings.Split(l.b.String(), "\n") {
		if strings.Contains(line, part) {
			out = append(out, line)
		}
	}
	return out
}

// TestACopiedDataDirectoryIsRefused: the node that runs goes on undisturbed, and the second process ends. Both are told where the other is.
func TestACopiedDataDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 0)
	dir := t.TempDir()
	l.nodes[2].kill() // a running node renames files, and writes to its log
	if err := os.CopyFS(dir, os.DirFS(l.nodes[2].dir)); err != nil {
		t.Fatal(err)
	}
	l.nodes[2].start()
	l.allUp()
	var log logged
	n := l.nodes[0]
	n.kill()
	l.log = slog.New(slog.NewTextHandler(&log, nil))
	n.start()
	l.allUp()
	cfg, err := config.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Admin.Socket = t.TempDir() + "/s"
	port, err := l.cluster.NewPort(link.SwitchPortConfig{MAC: aoe.MAC{2, 0, 0, 0, 0, 99}, Beacons: true})
	if err != nil {
		t.Fatal(err)
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", addr) }
	run := func() error {
		r, err := Start(Options{Dir: dir, Config: cfg, Listener: l.listen("127.0.0.1:0"), Ports: []link.Port{port}, Transport: mesh.Transport{Dial: dial}})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Stop()
		select {
		case <-r.Done():
		case <-time.After(patience):
			t.Fatal("the copy goes on")
		}
		return r.Err()
	}
	var refused *refusal.Error // so that it is not started again
	err = run()
	atOnce := errors.As(err, &refused)
	for range 5 { // a busy machine may keep the node silent for so long that a peer lets the copy in: then it might be the node, and is started again
		if errors.As(err, &refused) {
			break
		}
		err = run()
	}
	if refused == nil || !strings.Contains(refused.What, "127.0.0.1") || !strings.Contains(refused.What, "127.0.0.2") || refused.Next == "" {
		t.Errorf("the copy ended with %v", err)
	}
	if got := log.lines("two processes run as the same node"); len(got) != 1 || !strings.Contains(got[0], "127.0.0.1") || !strings.Contains(got[0], "127.0.0.2") {
		t.Errorf("the log says %q", got)
	}
	if got := log.lines("broke"); atOnce && len(got) > 0 {
		t.Errorf("the node that runs was disturbed: %q", got)
	}
	n.until("node 3 is up, and its copy a problem", func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Problems, func(p report.Problem) bool { return p.Key == "twin-3" }) && s.Nodes[2].State == "up"
	})
}

// TestWhatStandsStillIsLoggedAsAWarning, and what works again is not.
func TestWhatStandsStillIsLoggedAsAWarning(t *testing.T) {
	var log logged
	l := newLab(t, 0, 0)
	l.log = slog.New(slog.NewTextHandler(&log, nil))
	for range 3 {
		l.add(true)
	}
	l.withDisks(3)
	l.create(1, layout21, 4<<20)
	set := func(d raid.DiskID, body func(gen uint64) membership.Body) {
		l.nodes[0].propose(body(l.nodes[0].status().AttachGens[d]))
	}
	for i, health := range []string{"degraded", "suspended"} {
		d := raid.DiskID(i + 2)
		set(d, func(gen uint64) membership.Body {
			return &membership.DiskSetState{Disk: d, Gen: gen, State: membership.DiskDetached}
		})
		l.nodes[0].until(health, func(s *report.LocalStatus) bool { return volumeIn(s, 1).Health == health })
	}
	for _, d := range []raid.DiskID{2, 3} {
		set(d, func(gen uint64) membership.Body {
			return &membership.DiskAttach{Disk: d, Node: raid.NodeID(d), Gen: gen}
		})
	}
	l.nodes[0].until("healthy", func(s *report.LocalStatus) bool { return s.Health == "healthy" })
	for part, level := range map[string]string{"continues without disk 2": "WARN", "in sync without disk 3": "WARN",
		`msg="volume resumed"`: "INFO", "disk 2 is in sync again": "INFO"} {
		l.nodes[0].until("the log has "+part, func(*report.LocalStatus) bool { return len(log.lines(part)) > 0 }) // whoever owns the volume may be a moment later
		if got := log.lines(part); !strings.Contains(got[0], "level="+level) {
			t.Errorf("want %q at level %s, the log says %q", part, level, got)
		}
	}
}
