package guardian

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"
	"uuid"

	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/integration/wait"
	"clade/membership"
	"clade/raid"
)

// workerEnv makes the test binary a worker: "die <dir>" gets a term and is killed, "term <dir>" gets a term and waits for
// SIGTERM, "none <dir>" dies before it has a term. "lives <dir>" is "term" without the exit pipe,
// and "lingers <dir>" also without the state file.
const workerEnv = "CLADE_TEST_WORKER"

func TestMain(m *testing.M) {
	if how := os.Getenv(workerEnv); how != "" {
		os.Exit(fakeWorker(how))
	}
	if how := os.Getenv(priorityEnv); how != "" {
		os.Exit(fakePriority(how))
	}
	announceMax = time.Minute // a busy machine must not keep a proof from a peer
	os.Exit(m.Run())
}

func fakeWorker(how string) int {
	var what, dir string
	if _, err := fmt.Sscan(how, &what, &dir); err != nil {
		return 3
	}
	id, err := datadir.LoadIdentity(dir)
	if err != nil {
		return 3
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	s, err := OpenState(dir, 0)
	if err != nil {
		return 3
	}
	defer s.Close()
	if what == "none" {
		return 9
	}
	time.Sleep(20 * time.Millisecond) // the time of a file is coarse
	if err := s.Write(id.Cluster, id.Node, 7); err != nil {
		return 3
	}
	if what == "lingers" { // as a killed process does: its highest descriptors are closed first
		_ = s.f.Close()
	}
	if what == "lingers" || what == "lives" {
		_ = syscall.Close(exitPipeFD)
	}
	if what != "die" {
		if err := os.WriteFile(filepath.Join(dir, "ready"), nil, 0o600); err != nil {
			return 3
		}
		<-stop
		return 0
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {}
}

// newDir prepares a data directory with an identity whose peers are given.
func newDir(t *testing.T, peers ...mesh.Peer) (string, datadir.Identity) {
	t.Helper()
	dir := t.TempDir()
	id := datadir.Identity{Cluster: membership.UUID(uuid.New()), ClusterName: "lab", Shelf: 7, SectorCount: 2, Node: 1, Name: "n1", Seeds: peers}
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.IdentityFile), id); err != nil {
		t.Fatal(err)
	}
	return dir, id
}

// listenAs starts the listening half of a node's mesh and returns its address and what it puts into the core's inbox.
func listenAs(t *testing.T, id datadir.Identity) (string, <-chan any) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	items := make(chan any, 64)
	m := mesh.New(mesh.Options{Self: id.Self(), Listener: l, Log: slog.New(slog.DiscardHandler), Put: func(x any) bool { items <- x; return true }})
	m.Start(nil, nil)
	t.Cleanup(m.Close)
	return m.Addr(), items
}

// newDirWithPeer returns a data directory whose peer listens, and what that peer hears. The peer
// is listed after any others.
func newDirWithPeer(t *testing.T, others ...mesh.Peer) (string, <-chan any) {
	t.Helper()
	dir, id := newDir(t)
	addr, items := listenAs(t, datadir.Identity{Node: 2, Name: "n2", Cluster: id.Cluster})
	peers := append(others, mesh.Peer{Node: 2, Addr: addr})
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.PeersFile), peers); err != nil {
		t.Fatal(err)
	}
	return dir, items
}

func TestGuardianProvesTheDeathOfAKilledWorkerToItsPeers(t *testing.T) {
	dir, items := newDirWithPeer(t, mesh.Peer{Node: 1, Addr: "127.0.0.1:1"})
	t.Setenv(workerEnv, "die "+dir)
	code, err := Guard(Options{Dir: dir, Command: []string{os.Args[0]}, Log: slog.New(slog.DiscardHandler)})
	if err != nil || code != ExitWorkerDied {
		t.Fatalf("guardian: code %d, %v; want %d", code, err, ExitWorkerDied)
	}
	if got := <-items; got != any(mesh.Death{Node: 1, Term: 7}) {
		t.Fatalf("the peer heard %#v, want the death of node 1, term 7", got)
	}
}

func TestGuardianWithoutATermProvesNothing(t *testing.T) {
	dir, items := newDirWithPeer(t)
	t.Setenv(workerEnv, "none "+dir)
	code, err := Guard(Options{Dir: dir, Command: []string{os.Args[0]}, Log: slog.New(slog.DiscardHandler)})
	if err != nil || code != ExitWorkerDied {
		t.Fatalf("guardian: code %d, %v; want %d", code, err, ExitWorkerDied)
	}
	select {
	case got := <-items:
		t.Fatalf("the peer heard %#v although nothing is proved", got)
	default:
	}
}

// The worker dies and cannot be started for a moment, as when its binary is being replaced.
func TestGuardianRestartsAWorkerAsSoonAsThatCanBe(t *testing.T) {
	dir, _ := newDir(t)
	worker := filepath.Join(dir, "worker")
	if err := os.WriteFile(worker, []byte("#!/bin/sh\nmv $0 $0.old\nexit 9\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	go func() {
		for _, err := os.Stat(worker + ".old"); err != nil; _, err = os.Stat(worker + ".old") {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(3 * restartMin)
		_ = os.Symlink("/bin/true", worker)
	}()
	code, err := Guard(Options{Dir: dir, Command: []string{worker}, Restart: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil || code != 0 {
		t.Errorf("guardian: code %d, %v; want that of the worker that was started in the end", code, err)
	}
}

func TestGuardianRestartsAWorkerThatAsksForIt(t *testing.T) {
	for exit, want := range map[int]int{ExitRestart: 0, 9: ExitWorkerDied} {
		dir, _ := newDir(t)
		script := fmt.Sprintf(`test -e "$0" && exit; touch "$0"; exit %d`, exit)
		command := []string{"/bin/sh", "-c", script, filepath.Join(dir, "started")}
		code, err := Guard(Options{Dir: dir, Command: command, Log: slog.New(slog.DiscardHandler)})
		if err != nil || code != want {
			t.Errorf("after exit code %d, the guardian ends with %d, %v", exit, code, err)
		}
	}
}

func TestGuardianPassesTheFirstSignalOnAndProvesAnAskedEndAsWell(t *testing.T) {
	dir, items := newDirWithPeer(t)
	t.Setenv(workerEnv, "term "+dir)
	signals := make(chan os.Signal)
	go func() {
		for { // until the worker can be told
			if _, err := os.Stat(filepath.Join(dir, "ready")); !errors.Is(err, fs.ErrNotExist) {
				break
			}
			time.Sleep(time.Millisecond)
		}
		signals <- syscall.SIGTERM
	}()
	code, err := Guard(Options{Dir: dir, Command: []string{os.Args[0]}, Log: slog.New(slog.DiscardHandler), Signals: signals})
	if err != nil || code != 0 {
		t.Fatalf("guardian: code %d, %v; want 0", code, err)
	}
	if got := <-items; got != any(mesh.Death{Node: 1, Term: 7}) {
		t.Fatalf("the peer heard %#v, want the death of node 1, term 7", got)
	}
}

// Only the lock is proof. A new process waits until the previous one has released everything.
func TestADeathIsAnnouncedWhenTheLockIsFree(t *testing.T) {
	for what, patience := range map[string]time.Duration{"lingers": time.Minute, "lives": 10 * earlyLockWait} {
		dir, items := newDirWithPeer(t)
		t.Setenv(workerEnv, what+" "+dir)
		signals, ended := make(chan os.Signal), make(chan error)
		opt := Options{Dir: dir, Command: []string{os.Args[0]}, Log: slog.New(slog.DiscardHandler), Signals: signals}
		go func() { _, err := Guard(opt); ended <- err }()
		wait.NoError(t, func() error { _, err := os.Stat(dir + "/ready"); return err })
		announced := true
		select {
		case <-items:
		case <-time.After(patience):
			announced = false
		}
		if announced != (what == "lingers") {
			t.Errorf("a worker that %s: announced: %t", what, announced)
		}
		if _, err := OpenState(dir, 0); !errors.Is(err, ErrLocked) {
			t.Errorf("beside a worker that %s, a new one gets: %v", what, err)
		}
		signals <- syscall.SIGTERM
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

func TestStateFileProvesOnlyItsOwnTermFileAndKernel(t *testing.T) {
	boot := raid.BootID{1}
	cluster := membership.UUID(uuid.New())
	dir := t.TempDir()
	s, err := openState(dir, boot)
	if err != nil {
		t.Fatal(err)
	}
	if got := s.Proof(cluster, 1); got != 0 {
		t.Fatalf("a new file proves term %d", got)
	}
	if _, err := openState(dir, boot); !errors.Is(err, ErrLocked) {
		t.Fatalf("a second process got the lock: %v", err)
	}
	if err := s.Write(cluster, 1, 5); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	reopen := func(dir string, boot raid.BootID, node raid.NodeID) raid.Term {
		t.Helper()
		s, err := openState(dir, boot)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		return s.Proof(cluster, node)
	}
	if got := reopen(dir, boot, 1); got != 5 {
		t.Errorf("the next process has proof of term %d, want 5", got)
	}
	if got := reopen(dir, raid.BootID{2}, 1); got != 0 {
		t.Errorf("after a reboot it proves term %d", got)
	}
	if got := reopen(dir, boot, 2); got != 0 {
		t.Errorf("it proves term %d of another node", got)
	}
	raw, err := os.ReadFile(filepath.Join(dir, datadir.StateFile))
	if err != nil {
		t.Fatal(err)
	}
	restored := t.TempDir()
	if err := os.WriteFile(filepath.Join(restored, datadir.StateFile), raw, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := reopen(restored, boot, 1); got != 0 {
		t.Errorf("a copy of the directory proves term %d", got)
	}
	if err := os.WriteFile(filepath.Join(dir, datadir.StateFile), raw[:100], 0o600); err != nil {
		t.Fatal(err)
	}
	if got := reopen(dir, boot, 1); got != 0 {
		t.Errorf("a torn file proves term %d", got)
	}
}
