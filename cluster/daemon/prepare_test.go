package daemon

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/membership"
	"clade/membership/consensus"
	"clade/store/raftlog"
)

// deaf is a connection whose answers get lost.
type deaf struct{ net.Conn }

func (d deaf) Read(p []byte) (int, error) {
	if _, err := d.Conn.Read(p); err != nil {
		return 0, err
	}
	return 0, io.ErrUnexpectedEOF
}

// TestAJoinGoesOnWhereAnEarlierOneEnded: containers are prepared by the command line that starts them, whatever has stopped it the last time.
func TestAJoinGoesOnWhereAnEarlierOneEnded(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 1)
	l.allUp()
	dir := t.TempDir()
	for last, calls := 1, 0; ; last, calls = last+1, 0 {
		dial := func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			if calls++; calls == last && err == nil {
				return deaf{c}, nil
			}
			return c, err
		}
		opt := setup.JoinOptions{Dir: dir, Addr: l.door(), MTUs: []int{9000},
			Config: config.Config{Node: "n2", Listen: "127.0.0.1:1"},
			Disks:  []string{filepath.Join(dir, "disk")}, DiskBytes: labDiskBytes, Transport: mesh.Transport{Dial: dial}}
		_, err := setup.Join(t.Context(), opt)
		if err == nil {
			break
		}
		t.Logf("call %d: %v", last, err)
		if last > 9 {
			t.Fatal("a join that goes through does not prepare the node")
		}
	}
	if s := l.nodes[0].status(); len(s.Nodes) != 2 || len(s.Disks) != 2 {
		t.Errorf("%d nodes and %d disks; want 2 of each", len(s.Nodes), len(s.Disks))
	}
}

// initDir prepares the data directory of a cluster of one node.
func initDir(t *testing.T) setup.InitOptions {
	t.Helper()
	opt := setup.InitOptions{Dir: t.TempDir(), Cluster: "c", Shelf: 1,
		Config: config.Config{Node: "n1", Listen: "127.0.0.1:0", Advertise: "127.0.0.1:1"}}
	if _, err := setup.Init(opt); err != nil {
		t.Fatal(err)
	}
	return opt
}

// TestAReleaseThatIsTooOldIsRefused: starting it again and again would not help.
func TestAReleaseThatIsTooOldIsRefused(t *testing.T) {
	opt := initDir(t)
	log, err := raftlog.Open(filepath.Join(opt.Dir, datadir.RaftFile))
	if err != nil {
		t.Fatal(err)
	}
	newer := consensus.Bootstrap(1)
	newer.Data[7] = membership.MaxFeatureLevel + 1
	last, err := log.LastIndex()
	if err == nil {
		*newer.Metadata.Index = last + 1
		err = log.Write(raftlog.Batch{Snapshot: newer})
	}
	if err = errors.Join(err, log.Close()); err != nil {
		t.Fatal(err)
	}
	var refused *refusal.Error
	if _, err := Start(Options{Dir: opt.Dir, Config: opt.Config}); !errors.As(err, &refused) || !strings.Contains(refused.Next, "install") {
		t.Errorf("%v; want a refusal that says what to install", err)
	}
}

// TestADamagedLogIsRefused, and it is said how the node's disks can be used without it.
func TestADamagedLogIsRefused(t *testing.T) {
	opt := initDir(t)
	if err := os.Truncate(filepath.Join(opt.Dir, datadir.RaftFile), 100); err != nil {
		t.Fatal(err)
	}
	var refused *refusal.Error
	if _, err := Start(Options{Dir: opt.Dir, Config: opt.Config}); !errors.As(err, &refused) || !strings.Contains(refused.Next, "attach") {
		t.Errorf("%v; want a refusal that says what to do", err)
	}
}
