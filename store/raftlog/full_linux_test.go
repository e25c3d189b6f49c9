package raftlog

import (
	"bytes"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"

	"clade/integration/need"
)

// roomVariable makes the test below open a log in a process that may write files of that many bytes only.
const roomVariable = "RAFTLOG_TEST_ROOM"

// TestAFileSystemThatWasFullAtTheFirstStart: once there is room, the log opens.
func TestAFileSystemThatWasFullAtTheFirstStart(t *testing.T) {
	if room, err := strconv.ParseUint(os.Getenv(roomVariable), 10, 64); err == nil {
		signal.Ignore(unix.SIGXFSZ) // the limit stands for the end of the file system
		if err := unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: room, Max: room}); err != nil {
			t.Fatal(err)
		}
		if _, err := Open("raft.db"); err == nil {
			t.Fatalf("%d bytes were room enough", room)
		}
		return
	}
	for _, room := range []string{"0", "1000", "4096", "8192", "16384"} {
		dir := t.TempDir()
		full := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$") //nolint:gosec // this test itself
		full.Dir, full.Env = dir, append(os.Environ(), roomVariable+"="+room)
		if out, err := full.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		l, err := Open(filepath.Join(dir, "raft.db"))
		if err == nil {
			err = l.Close()
		}
		if err != nil {
			t.Errorf("first there were %s bytes of room, then enough: %v", room, err)
		}
	}
}

// smallFileSystem mounts 48 MiB until the test ends, and returns the directory.
func smallFileSystem(t *testing.T) string {
	t.Helper()
	need.Root(t, "to mount a small file system")
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=48m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

// TestALogGoesOnWhileItsFileSystemIsFull: it has preallocated its space.
func TestALogGoesOnWhileItsFileSystemIsFull(t *testing.T) {
	dir := smallFileSystem(t)
	l := mustOpen(t, filepath.Join(dir, "raft.db"))
	mustWrite(t, l, Batch{Snapshot: snapshot(1, 1)})
	if err := os.WriteFile(filepath.Join(dir, "syslog"), make([]byte, 48<<20), 0o600); err == nil {
		t.Fatal("the file system is not full")
	}
	for i := range uint64(100) { // 10 MiB
		e := entry(2+i, 1)
		e.Data = bytes.Repeat([]byte{7}, 100<<10)
		if err := l.Write(Batch{Entries: []*raftpb.Entry{e}}); err != nil {
			t.Fatalf("entry %d: %v", i, err)
		}
	}
	l = reopenLog(t, l, filepath.Join(dir, "raft.db"))
	if last, _ := l.LastIndex(); last != 101 {
		t.Errorf("the log ends at %d", last)
	}
	mustClose(t, l)
}

// TestALogWithoutRoomForItsRecord: one that an older release has written has none yet.
func TestALogWithoutRoomForItsRecord(t *testing.T) {
	dir := smallFileSystem(t)
	path := filepath.Join(dir, "raft.db")
	write := func(b Batch) {
		t.Helper()
		l := mustOpen(t, path)
		mustWrite(t, l, b)
		mustClose(t, l)
	}
	write(Batch{Snapshot: snapshot(1, 1)})
	if err := os.Remove(path + NewestSuffix); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "syslog"), make([]byte, 48<<20), 0o600); err == nil {
		t.Fatal("the file system is not full")
	}
	write(Batch{HardState: hard(5, 2, 1)})
	if r, err := readRecord(path); r != nil || err != nil {
		t.Errorf("%v, %v", r, err)
	}
	if err := os.Remove(filepath.Join(dir, "syslog")); err != nil {
		t.Fatal(err)
	}
	write(Batch{HardState: hard(6, 2, 1)})
	if r, err := readRecord(path); r == nil || err != nil {
		t.Errorf("there is room, and no record: %v", err)
	}
}
