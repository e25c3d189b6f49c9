package guardian

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
	"uuid"

	"golang.org/x/sys/unix"

	"clade/cluster/local/datadir"
	"clade/membership"
	"clade/raid"
)

// ErrLocked says that another process holds the lock on the state file: the node is running.
var ErrLocked = errors.New("another process holds the lock: this node is running already")

// stateMax bounds what is read of a state file.
const stateMax = 4096

// stateRecord is what the state file holds: which term the last process that held the lock had got, and on which kernel and
// in which file it wrote so. A copy of the file fits neither another kernel nor another inode (B: C30).
type stateRecord struct {
	Version int             `json:"version"`
	Cluster membership.UUID `json:"cluster"`
	Node    raid.NodeID     `json:"node"`
	Term    raid.Term       `json:"term"`
	BootID  string          `json:"boot_id"` // hex
	Dev     uint64          `json:"dev"`
	Inode   uint64          `json:"inode"`
}

// StateFile is the open and locked state file. The lock belongs to this open file: it ends when the process does, whatever
// ends it. O_CLOEXEC keeps it from children.
type StateFile struct {
	BootID raid.BootID // of the running kernel

	f       *os.File
	dirLock *os.File    // nil: only the file is locked
	self    stateRecord // what this process writes, without the term
	found   *stateRecord
}

// LockWait is how long a starting process waits for the lock: a former one that was killed lets go of it only when the kernel
// has ended it, and its guardian holds it while it proves the death. The locks of its disks last as long.
const LockWait = 3 * time.Second

// OpenState opens and locks the state file in dir, or makes it. Where another process holds the lock longer than wait, that is ErrLocked.
//
// A killed process loses that lock first (earlyproof.go). So it also locks the directory, which it
// loses last: the next one then finds the ports and disks free.
func OpenState(dir string, wait time.Duration) (*StateFile, error) {
	deadline := time.Now().Add(wait)
	dirLock, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	// Other errors are from file systems that cannot lock a directory.
	for errors.Is(unix.Flock(int(dirLock.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		if !time.Now().Before(deadline) {
			_ = dirLock.Close() // nothing was written
			return nil, fmt.Errorf("state file %s: %w", filepath.Join(dir, datadir.StateFile), ErrLocked)
		}
		time.Sleep(time.Millisecond)
	}
	s, err := awaitState(dir, deadline)
	if err != nil {
		_ = dirLock.Close() // the first error says more
		return nil, err
	}
	s.f, s.dirLock = raiseFD(s.f), dirLock
	return s, nil
}

// awaitState opens and locks the state file alone.
func awaitState(dir string, deadline time.Time) (*StateFile, error) {
	bootID, err := readBootID()
	if err != nil {
		return nil, err
	}
	for ; ; time.Sleep(time.Millisecond) {
		s, err := openState(dir, bootID)
		if !errors.Is(err, ErrLocked) || !time.Now().Before(deadline) {
			return s, err
		}
	}
}

func openState(dir string, bootID raid.BootID) (*StateFile, error) {
	path := filepath.Join(dir, datadir.StateFile)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	s := &StateFile{f: f, BootID: bootID}
	if err := s.lockAndRead(); err != nil {
		_ = f.Close() // the first error says more
		return nil, fmt.Errorf("state file %s: %w", path, err)
	}
	return s, nil
}

func (s *StateFile) lockAndRead() error {
	if err := unix.Flock(int(s.f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			return ErrLocked
		}
		return fmt.Errorf("flock: %w", err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(s.f.Fd()), &st); err != nil {
		return fmt.Errorf("stat: %w", err)
	}
	s.self = stateRecord{Version: 1, BootID: hex.EncodeToString(s.BootID[:]), Dev: uint64(st.Dev), Inode: st.Ino} //nolint:unconvert // 32 bits on other systems
	raw, err := io.ReadAll(io.LimitReader(s.f, stateMax))
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	var r stateRecord
	// A torn or foreign file proves nothing, and that is all that follows: the node gets its former term revoked.
	if json.Unmarshal(raw, &r) == nil && r.Version == 1 {
		s.found = &r
	}
	return nil
}

// Proof returns the term whose death the lock in hand proves, 0 if it proves none: what the former holder wrote must be from
// this kernel, this very file, a local file system, and this node of this cluster.
func (s *StateFile) Proof(cluster membership.UUID, node raid.NodeID) raid.Term {
	r := s.found
	if r == nil || r.Cluster != cluster || r.Node != node {
		return 0
	}
	if r.BootID != s.self.BootID || r.Dev != s.self.Dev || r.Inode != s.self.Inode || !localFileSystem(int(s.f.Fd())) {
		return 0
	}
	return r.Term
}

// Write makes a term durable in the file, before its first heartbeat.
func (s *StateFile) Write(cluster membership.UUID, node raid.NodeID, term raid.Term) error {
	r := s.self
	r.Cluster, r.Node, r.Term = cluster, node, term
	raw, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("state file: %w", err)
	}
	// Replacing the file would lose the lock and the inode, so it is written in place: padded to one length, so that a torn
	// Write leaves no JSON, or all of it.
	line := string(raw)
	if pad := 511 - len(line); pad > 0 {
		line += strings.Repeat(" ", pad)
	}
	if _, err := s.f.WriteAt([]byte(line+"\n"), 0); err != nil {
		return fmt.Errorf("state file: %w", err)
	}
	if err := s.f.Sync(); err != nil {
		return fmt.Errorf("state file: sync: %w", err)
	}
	s.found = &r
	return nil
}

// Close releases the lock.
func (s *StateFile) Close() error {
	if s.dirLock != nil {
		defer s.dirLock.Close() //nolint:errcheck // nothing was written
	}
	if err := s.f.Close(); err != nil {
		return fmt.Errorf("state file: %w", err)
	}
	return nil
}

// bootIDPath is where the kernel says which boot this is.
const bootIDPath = "/proc/sys/kernel/random/boot_id"

// readBootID returns the running kernel's boot id: the same for all processes until the next boot.
func readBootID() (raid.BootID, error) {
	raw, err := os.ReadFile(bootIDPath)
	if err != nil {
		return raid.BootID{}, fmt.Errorf("boot id: %w", err)
	}
	id, err := uuid.Parse(strings.TrimSpace(string(raw)))
	if err != nil {
		return raid.BootID{}, fmt.Errorf("boot id in %s: %w", bootIDPath, err)
	}
	return raid.BootID(id), nil
}
