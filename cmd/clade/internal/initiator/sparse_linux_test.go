package initiator

import (
	"bytes"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator/initiatortest"
)

func TestCopySkipsHoles(t *testing.T) {
	const size = 64 << 20
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var frames atomic.Int64
	b := newBenchWith(t, &initiatortest.Target{Sectors: size / 512, Real: true, Features: aoe.Features{Thin: true},
		Fault: func([]byte, bool) int { frames.Add(1); return 1 }})
	sparsely := func(args ...string) string {
		t.Helper()
		frames.Store(0)
		out := b.want(0, append([]string{"copy", "-i", "san"}, args...)...)
		if n := frames.Load(); n > size/8192/2 { // a quarter of the requests and replies of a full copy
			t.Errorf("copy %v took %d frames", args, n)
		}
		return out
	}

	image, want := filepath.Join(t.TempDir(), "image"), make([]byte, size)
	f, err := os.Create(image)
	check(err)
	for _, at := range []int64{5<<20 + 17, size - 4} {
		copy(want[at:], "data")
		_, err = f.WriteAt([]byte("data"), at)
		check(err)
	}
	check(f.Close())
	b.target.Corrupt(30 << 20) // old data where the image has a hole
	if sparsely(image, "e7.1"); !bytes.Equal(b.target.Disk(), want) {
		t.Error("the volume differs from the image")
	}

	check(os.WriteFile(image, bytes.Repeat([]byte{9}, 2<<20), 0o600)) // must not show through the holes
	sparsely("e7.1", image)
	got, err := os.ReadFile(image)
	check(err)
	var st syscall.Stat_t
	check(syscall.Stat(image, &st))
	if !bytes.Equal(got, want) || st.Blocks*512 > 512<<10 {
		t.Errorf("the file differs from the volume, or is not sparse: %d sectors allocated", st.Blocks)
	}
	if sparsely("e7.1", "-") != string(want) {
		t.Error("the stream differs from the volume")
	}
}
