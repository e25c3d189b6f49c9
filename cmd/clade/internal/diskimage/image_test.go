package diskimage

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"clade/integration/need"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newDisk writes the file "raw" in a new working directory, and returns its contents.
func newDisk(t *testing.T) []byte {
	need.Program(t, "qemu-img", "qemu-utils")
	t.Chdir(t.TempDir())
	disk := make([]byte, 3*chunkBytes+1536)
	_, _ = rand.NewChaCha8([32]byte{}).Read(disk[1000:200_000]) // it never fails
	copy(disk[len(disk)-300_000:], bytes.Repeat([]byte("compressible"), 25_000))
	check(t, os.WriteFile("raw", disk, 0o600))
	return disk
}

// produce runs a command that writes the file "out", and opens that file.
func produce(t *testing.T, command string) *os.File {
	t.Helper()
	if said, err := exec.Command("sh", "-c", "rm -f out; "+command).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", command, err, said)
	}
	file, err := os.Open("out")
	check(t, err)
	t.Cleanup(func() { check(t, file.Close()) })
	return file
}

func readAll(input io.Reader, opt Options) ([]byte, error) {
	image, err := Open(input, opt)
	if err != nil {
		return nil, err
	}
	defer image.Close()
	contents := make([]byte, image.Size)
	return contents, image.Walk(func(offset int64, data []byte) error {
		copy(contents[min(offset, image.Size):], data)
		return nil
	})
}

func TestQcow2(t *testing.T) {
	disk := newDisk(t)
	for _, options := range []string{"", "-c", "-c -o compression_type=zstd", "-o compat=0.10", "-o extended_l2=on",
		"-c -o cluster_size=512", "-c -o cluster_size=2M", "-o preallocation=metadata"} {
		file := produce(t, "qemu-img convert -O qcow2 "+options+" raw out")
		stored, err := os.ReadFile("out")
		check(t, err)
		for _, input := range []io.Reader{file, bytes.NewReader(stored)} {
			if got, err := readAll(input, Options{}); err != nil || !bytes.Equal(got, disk) {
				t.Errorf("%q from a %T has other contents: %v", options, input, err)
			}
		}
		for _, length := range []int{10, 80, 1000, len(stored) / 2, len(stored) - 70_000} {
			_, err := readAll(bytes.NewReader(stored[:length]), Options{})
			if err == nil || !strings.Contains(err.Error(), "truncated") {
				t.Errorf("%q, cut to %d of %d bytes: %v", options, length, len(stored), err)
			}
		}
	}
}

func TestOtherFormatsAreRefused(t *testing.T) {
	newDisk(t)
	need.Program(t, "pzstd", "zstd")
	const convert = "qemu-img convert raw out -O "
	for command, advice := range map[string]string{
		convert + "vmdk": "-f vmdk", convert + "vdi": "-f vdi", convert + "vhdx": "-f vhdx", convert + "qed": "-f qed",
		convert + "vpc": "-f vpc", convert + "vpc -o subformat=fixed": "-f vpc", convert + "qcow": "-f qcow ",
		convert + "qcow2 -o data_file=data": "-f qcow2", "qemu-img create -f qcow2 -b raw -F raw out": "-f qcow2",
		"gzip -1 < raw > out": "gzip -dc out", "tar -cf out raw": "tar -xf out",
		"pzstd -1 raw -o out": "zstd -dc out", `printf 'VMA\0\0\0\0\1' | cat - raw > out`: "vma extract out",
	} {
		_, err := Open(produce(t, command), Options{Path: "out"})
		if err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: %v", command, err)
		}
	}
	if got, err := readAll(produce(t, "printf KDMV > out"), Options{Format: Raw}); string(got) != "KDMV" {
		t.Errorf("a raw copy has %q: %v", got, err)
	}
}

func TestHolesAreNotRead(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("holes are detected on Linux only")
	}
	newDisk(t)
	for _, command := range []string{"cp raw out; truncate -s 10G out",
		"qemu-img convert -O qcow2 raw out; qemu-img resize out 10G",
		"qemu-img convert -O qcow2 -o extended_l2=on raw out; qemu-img resize out 100T",
		"qemu-img create -f qcow2 -o preallocation=metadata out 10G"} {
		image, err := Open(produce(t, command), Options{})
		check(t, err)
		check(t, image.Walk(func(offset int64, _ []byte) error {
			if offset > 3*chunkBytes {
				t.Fatalf("%s: the hole at %d was read", command, offset)
			}
			return nil
		}))
	}
}
