//go:build linux

package device

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/integration/need"
)

// writtenFile opens a file in dir whose blocks are allocated, and an eventfd for it.
func writtenFile(t *testing.T, dir string) (d *fileDevice, bell int) {
	t.Helper()
	bell, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(bell) })
	_, dev := newFile(t, dir, 1<<20)
	t.Cleanup(func() { _ = dev.Close() })
	d = dev.(*fileDevice)
	if err := d.Prewrite(0, d.size); err != nil {
		t.Fatal(err)
	}
	if d.memory || !d.direct.Load() || !d.aio.open() {
		need.Missing(t, "native AIO with O_DIRECT")
	}
	return d, bell
}

func awaitBell(t *testing.T, bell int) {
	t.Helper()
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(bell), Events: unix.POLLIN}}, 30_000)
		if n > 0 {
			return
		}
		if !errors.Is(err, unix.EINTR) {
			t.Fatalf("the eventfd is not signalled: %v", err)
		}
	}
}

func TestAFrozenFileSystemDoesNotBlockTheCaller(t *testing.T) {
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	run := func(args ...string) {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			need.Missing(t, fmt.Sprintf("a file system on a loop device, which takes root: %v: %v %s", args, err, out))
		}
	}
	run("mkfs.ext4", "-q", image, "16M")
	run("mount", "-o", "loop", image, dir)
	t.Cleanup(func() { run("umount", dir) })
	d, bell := writtenFile(t, dir)
	run("fsfreeze", "--freeze", dir)
	// Another process thaws it in any case, because a blocked raw system call can stop this one.
	thaw := exec.Command("bash", "-c", `read -t 20; fsfreeze --unfreeze "$0"`, dir)
	thawNow, err := thaw.StdinPipe()
	if err == nil {
		err = thaw.Start()
	}
	if err != nil {
		run("fsfreeze", "--unfreeze", dir)
		t.Fatal(err)
	}
	p := AlignedBytes(PageBytes)[:PageBytes]
	started := d.StartThrough(p, 0, bell)
	time.Sleep(50 * time.Millisecond) // until the submitter is in the kernel
	_, early := d.EndThrough(false)
	if err := errors.Join(thawNow.Close(), thaw.Wait()); err != nil {
		t.Fatal(err)
	}
	if !started || (!errors.Is(early, ErrUnderWay) && !errors.Is(early, ErrAgain)) {
		t.Fatalf("the calls have waited for the thaw: started %v, %v", started, early)
	}
	if errors.Is(early, ErrUnderWay) {
		awaitBell(t, bell)
		if n, err := d.EndThrough(true); !errors.Is(err, ErrAgain) && (err != nil || n != len(p)) {
			t.Fatalf("after the thaw: %d bytes, %v", n, err)
		}
	}
}

// A refusal of io_submit arrives after StartThrough has returned true.
func TestARefusedSubmissionIsRepeatedAndReportedOnce(t *testing.T) {
	d, bell := writtenFile(t, t.TempDir())
	var early, late []Fallback
	OnFallback(d, func(f Fallback) { early = append(early, f) })
	p := AlignedBytes(PageBytes)[:PageBytes]
	if !d.aio.submit(1<<30, []Write{{Bytes: p}}, bell) { // no such descriptor
		t.Fatal("not started")
	}
	awaitBell(t, bell)
	if _, err := d.EndThrough(false); !errors.Is(err, ErrAgain) {
		t.Fatalf("got %v, want ErrAgain", err)
	}
	if d.StartThrough(p, 0, bell) {
		t.Error("AIO is tried again")
	}
	d.aio.disable(unix.EINVAL)
	OnFallback(d, func(f Fallback) { late = append(late, f) })
	for _, got := range [][]Fallback{early, late} {
		if len(got) != 1 || got[0].Lacks != lacksAIO || !errors.Is(got[0].Err, unix.EBADF) {
			t.Errorf("reported %+v", got)
		}
	}
}

// The core loop may need the outcome of a write before it has submitted it.
func TestWaitingForADeferredWriteSubmitsIt(t *testing.T) {
	d, bell := writtenFile(t, t.TempDir())
	var deferred func()
	SubmitWith(d, func(submit func()) { deferred = submit })
	p := AlignedBytes(PageBytes)[:PageBytes]
	if !d.StartThrough(p, 0, bell) || deferred == nil {
		t.Fatal("not started")
	}
	if _, err := d.EndThrough(false); !errors.Is(err, ErrUnderWay) {
		t.Fatalf("before the submission: %v", err)
	}
	if n, err := d.EndThrough(true); !errors.Is(err, ErrAgain) && (err != nil || n != len(p)) {
		t.Fatalf("%d bytes, %v", n, err)
	}
	deferred()
	if len(d.aio.submitter.results) > 0 {
		t.Error("the write was submitted twice")
	}
}

func TestAWriteGathersItsPieces(t *testing.T) {
	pages := func(n int, fill byte) []byte {
		return append(AlignedBytes(n*PageBytes), bytes.Repeat([]byte{fill}, n*PageBytes)...)
	}
	for _, background := range []bool{true, false} {
		d, bell := writtenFile(t, t.TempDir())
		writes := []Write{
			{Off: 0, Bytes: pages(3, 9), Pieces: [][]byte{pages(2, 1), pages(1, 2)}},
			{Off: 3 * PageBytes, Bytes: pages(1, 9), Pieces: [][]byte{pages(1, 3)}},
			{Off: 4 * PageBytes, Bytes: pages(1, 4)},
		}
		err := errors.New("not started")
		if !background {
			err = WriteTogether(d, writes, 0)
		} else if d.StartTogether(writes, bell) {
			_, err = d.EndThrough(true)
		}
		got := make([]byte, 5*PageBytes)
		if err := errors.Join(err, ReadFull(d, got, 0)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, slices.Concat(pages(2, 1), pages(1, 2), pages(1, 3), pages(1, 4))) {
			t.Errorf("in the background: %v: the file holds other data", background)
		}
	}
}
