package lab

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"clade/store/device"
)

func TestOnlyTheLostPagesGoBack(t *testing.T) {
	file, image := filepath.Join(t.TempDir(), "disk"), filepath.Join(t.TempDir(), "image")
	disk, err := os.Create(file)
	must(t, err)
	defer disk.Close()
	must(t, disk.Truncate(16*mib))
	fill := func(value byte, offsets ...int64) {
		for _, offset := range offsets {
			_, err := disk.WriteAt(bytes.Repeat([]byte{value}, device.PageBytes), offset)
			must(t, err)
		}
	}
	const unchanged, overwritten, kept, wasAHole = 0, 3*mib + device.PageBytes, 5 * mib, 16*mib - device.PageBytes
	fill(1, unchanged, overwritten, kept)
	must(t, copyLive(image, file))
	fill(2, overwritten, kept, wasAHole)
	asked := 0
	pages, err := revertPages(file, image, func() bool { asked++; return asked != 2 })
	if err != nil || pages != 2 || asked != 3 {
		t.Fatalf("%d of %d changed pages went back: %v", pages, asked, err)
	}
	contents, err := os.ReadFile(file)
	must(t, err)
	for offset, want := range map[int]byte{unchanged: 1, overwritten: 1, kept: 2, wasAHole: 0} {
		if got := contents[offset:][:device.PageBytes]; bytes.Count(got, []byte{want}) != len(got) {
			t.Errorf("the page at %d begins with %d, want %d", offset, got[0], want)
		}
	}
}
