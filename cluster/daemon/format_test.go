package daemon

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/cluster/setup"
)

// TestForceFormatsNoDiskThatAClusterMayCountOn: neither a new node of that cluster nor the first one of another.
func TestForceFormatsNoDiskThatAClusterMayCountOn(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	n := l.nodes[2]
	n.kill()
	path := filepath.Join(n.dir, "disk")
	join := func() error {
		_, err := setup.Join(l.within(patience), setup.JoinOptions{Dir: t.TempDir(), Addr: l.invite(), Disks: []string{path}, Force: true,
			Config: config.Config{Node: "new", Listen: "127.0.0.1:1", Advertise: "127.0.0.1:1"}, MTUs: []int{9000}})
		return err
	}
	found := func() error {
		_, err := setup.Init(setup.InitOptions{Dir: t.TempDir(), Cluster: "other", Shelf: 8, Disks: []string{path}, Force: true,
			Config: config.Config{Node: "new", Listen: "127.0.0.1:1", Advertise: "127.0.0.1:1"}, MTUs: []int{9000}})
		return err
	}
	refused := func(err error, what, next string) {
		t.Helper()
		var r *refusal.Error
		if !errors.As(err, &r) || !strings.Contains(r.What, what) || !strings.Contains(r.Next, next) {
			t.Errorf("%v; want %q, and what to do: %q", err, what, next)
		}
	}
	refused(join(), `disk 3 of this cluster, with data of volumes "v1"`, "clade disk attach 3")
	refused(found(), "with data of 1 of its volumes", "start the node")

	l.nodes[0].deleteVolume(1)
	refused(join(), "disk 3 of this cluster", "clade disk remove 3")

	wipe := diskformat.WipeOptions{Dir: t.TempDir(), Path: path, Agreed: func(string) error { return nil }} // as --yes does
	_, err := diskformat.Wipe(wipe)
	refused(err, "disk 3", "start the node")
	refused(found(), "with data of 1 of its volumes", "start the node")
	var r *refusal.Error
	if !errors.As(err, &r) || len(r.Destroy) != 1 {
		t.Fatalf("it is not said what has to be named: %v", err)
	}
	wipe.Destroy = r.Destroy
	if _, err := diskformat.Wipe(wipe); err != nil {
		t.Fatal(err)
	}
	if err := found(); err != nil {
		t.Error(err)
	}
}

// TestNoDiskIsFormattedWithoutAQuorum, not even by force: what it holds would be lost for nothing.
func TestNoDiskIsFormattedWithoutAQuorum(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 2, 0)
	path := filepath.Join(t.TempDir(), "disk")
	held := append([]byte("XFSB"), make([]byte, 16<<20)...)
	if err := os.WriteFile(path, held, 0o600); err != nil {
		t.Fatal(err)
	}
	l.nodes[1].kill()
	l.nodes[0].until("it has no leader", func(s *report.LocalStatus) bool { return s.Leader == 0 })
	var refused *refusal.Error
	if _, err := l.nodes[0].r.disks.Add(l.within(patience), disks.AddRequest{Path: path, Force: true}); !errors.As(err, &refused) {
		t.Errorf("it is not refused: %v", err)
	}
	if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, held) {
		t.Errorf("it was written to: %v", err)
	}
}

// TestADiskIsInUseThoughTheCommandWasInterrupted: the cluster has it from the moment on that it was formatted.
func TestADiskIsInUseThoughTheCommandWasInterrupted(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 1)
	l.allUp()
	n := l.nodes[0]
	path := filepath.Join(t.TempDir(), "disk")
	ctx, interrupt := context.WithCancel(t.Context())
	go func() { // in the midst of it: the path is written down just before the cluster is asked
		defer interrupt()
		for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(50 * time.Microsecond) {
			if raw, err := os.ReadFile(filepath.Join(n.dir, datadir.DisksFile)); err == nil && bytes.Contains(raw, []byte(path)) {
				return
			}
		}
	}()
	if _, err := n.r.disks.Add(ctx, disks.AddRequest{Path: path, SizeBytes: 64 << 20}); err != nil {
		t.Errorf("the node gave up: %v", err)
	}
	n.until("the disk is in use", func(s *report.LocalStatus) bool { return len(s.Disks) == 2 && s.Disks[1].State == "ok" })
}

// Somebody who waits for the cluster's leader, and gives the command once more.
func TestADiskFileThatIsAddedTwiceAtOnceStays(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	path := filepath.Join(n.dir, "second")
	errs := make(chan error)
	for range 3 {
		go func() {
			_, err := n.r.disks.Add(l.within(patience), disks.AddRequest{Path: path, SizeBytes: 64 << 20})
			errs <- err
		}()
	}
	added := 0
	for range 3 {
		if err := <-errs; err == nil {
			added++
		} else {
			t.Log(err)
		}
	}
	if _, err := os.Stat(path); err != nil || added != 1 {
		t.Errorf("added %d times; its file: %v", added, err)
	}
}
