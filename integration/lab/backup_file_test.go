package lab

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"clade/cluster/backup"
	"clade/integration/manual"
	"clade/integration/need"
)

var backedUpMiB = flag.Int("lab.backup-mib", 64, "data in the backup from which one file is read")

// imageFile is the source of a full backup.
type imageFile struct {
	file *os.File
	size uint64
}

func (f imageFile) Changes(_ context.Context, _ string, add func(backup.Span)) error {
	add(backup.Span{Bytes: f.size})
	return nil
}

func (f imageFile) Read(_ context.Context, spans []backup.Span, into []byte) error {
	for _, s := range spans {
		if _, err := f.file.ReadAt(into[:s.Bytes], int64(s.Offset)); err != nil {
			return err
		}
		into = into[s.Bytes:]
	}
	return nil
}

// backUpImage backs up dir/image as the volume db, to dir/nas with the key dir/key.
func backUpImage(t *testing.T, dir string, size uint64) {
	file, err := os.Open(filepath.Join(dir, "image"))
	must(t, err)
	defer file.Close()
	config := backup.Config{URL: filepath.Join(dir, "nas")}
	config.Key, _, err = backup.Init(t.Context(), config, filepath.Join(dir, "key"))
	must(t, err)
	r, err := backup.Open(t.Context(), config)
	must(t, err)
	db := backup.Member{Volume: backup.Volume{Name: "db", Serial: "1", Snapshot: "1", Size: size},
		Source: imageFile{file, size}}
	_, err = r.Run(t.Context(), backup.Job{Series: "000000aa", Number: 1, Cluster: "c", Members: []backup.Member{db},
		Time:   time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC),
		Commit: func(context.Context, *backup.Result) error { return nil }})
	must(t, err)
}

// TestTheManualGetsAFileBack needs no cluster. The backup is that of a mounted ext4, so the file
// appears only if the journal can be replayed.
func TestTheManualGetsAFileBack(t *testing.T) {
	t.Parallel()
	need.Namespaces(t)
	need.Program(t, "nbdfuse", "libnbd-bin")
	need.Program(t, "xfs_io", "xfsprogs")
	if _, err := os.Stat("/dev/fuse"); err != nil {
		need.Missing(t, "/dev/fuse")
	}
	dir, dataBytes := t.TempDir(), int64(*backedUpMiB)<<20
	shell := func(script string) *exec.Cmd {
		cmd := exec.CommandContext(within(t, ample), "unshare", "--mount", "sh", "-ec", script)
		cmd.Dir, cmd.Stderr = dir, t.Output()
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(need.Clade(t))+":"+os.Getenv("PATH"))
		return cmd
	}
	fill := shell(fmt.Sprint("truncate -s ", 2*dataBytes, ` image; mkfs.ext4 -q image; mkdir live; mount image live
		cat >live/large; mkdir live/docs; echo figures >live/docs/report.txt
		sync live/large live/docs/report.txt; xfs_io -xc shutdown live; umount live
		dumpe2fs -h image | grep -q needs_recovery`))
	fill.Stdin = io.LimitReader(rand.NewChaCha8([32]byte{}), dataBytes)
	must(t, fill.Run())
	backUpImage(t, dir, uint64(2*dataBytes))

	page := manual.Page(t, "docs/protect/backup.md").Section("Get a file back")
	// The transport is chosen, so that this machine's kernel loads no module.
	server := shell("exec " + page.With("offsite", "./nas --key-file key --transport nbdfuse").Script("connect"))
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	printed, err := server.StdoutPipe()
	must(t, err)
	must(t, server.Start())
	line, err := bufio.NewReader(printed).ReadString('\n')
	must(t, err)
	device := strings.TrimSpace(line)
	must(t, shell(page.With("/dev/nbd0", device, "/mnt/old", "old").Script("cp ")+"\ngrep -x figures report.txt").Run())

	var read int64 // also counts the cache and the socket
	counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", server.Process.Pid))
	must(t, err)
	_, err = fmt.Sscanf(string(counters), "rchar: %d", &read)
	must(t, err)
	t.Logf("read %d of %d MiB", read>>20, dataBytes>>20)
	if dataBytes >= 4<<30 && read > dataBytes/20 {
		t.Error("that is more than 5 %")
	}

	// A mounted device outlasts Ctrl-C, and then the command ends.
	must(t, shell(fmt.Sprintf("mount %s old; kill -INT -%d; sleep 2; head -c 1M old/large; umount old",
		device, server.Process.Pid)).Run())
	must(t, server.Wait())
}
