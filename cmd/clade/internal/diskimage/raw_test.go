package diskimage

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"clade/integration/need"
)

const (
	// sgdisk sleeps for a second after writing, so the tests share one disk.
	makeGPT = "truncate -s 4M gpt; sgdisk -n 1:0:+512K gpt; touch out"
	makeExt = "mkfs.ext4 -q out 4M; "
	// makeMBR has one partition, from 1 to 4 MiB.
	makeMBR = `truncate -s 450 out; printf '\203\0\0\0\0\10\0\0\0\30' >> out
		truncate -s 510 out; printf '\125\252' >> out; `
)

func TestRawImages(t *testing.T) {
	newDisk(t)
	need.Program(t, "sgdisk", "gdisk")
	need.Program(t, "mkfs.ext4", "e2fsprogs")
	produce(t, makeGPT)
	for _, c := range []struct{ name, command, refusal string }{
		{"debian.qcow2", "echo '<!DOCTYPE html><title>404</title>' > out", "HTML page"},
		{"a.img", "yes ' <html>' | head -c 1M > out", "HTML page"},
		{"a.img", `echo '<?xml version="1.0"?><Error/>' > out`, "XML document"},
		{"a.img", `echo '{"error": "not found"}' > out`, "text file"},
		{"a.QCOW2", "cp raw out", "ends in .qcow2"},
		{"a.img", `printf '\135\0\0\4\0' | cat - raw >out`, "lzma"}, // as from xz -0 -Flzma
		{"a.img.xz", "cp raw out", "ends in .xz"},
		{"a.img", "head -c 2M gpt > out", "GPT partition table describes 4194304"},
		{"a.img", makeMBR + "truncate -s 4095K out", "MBR partition table describes 4194304"},
		{"a.img", makeExt + "truncate -s 2M out", "file system describes 4194304"},
		{"a.img", `printf 'XFSB\0\0\20\0\0\0\0\0\0\0\4\0' > out`, "XFS file system describes 4194304"},
		{"a.iso", `truncate -s 32K out; printf '\1CD001%74s\0\10\0\0%44s\0\10' >> out`, "describes 4194304"},
		{"a.img", "head -c 512 gpt > out; truncate -s 4K out; tail -c +513 gpt >> out; truncate -s 32M out",
			"4 KiB sectors"},

		{"a.img", "cp gpt out", ""},
		{"grown", "cat gpt raw > out", ""},
		{"stale-gpt", "head -c 512 /dev/zero > out; tail -c +513 gpt | head -c 1M >> out", ""},
		{"a.img", makeMBR + "truncate -s 4M out", ""},
		{"a.ext4", makeExt, ""},
		{"boot-sector", `yes 'No system' | head -c 510 > out; printf '\125\252' >> out`, ""},
		{"vm-flat.vmdk", "cp raw out", ""},
		{"a.qcow2.raw", "cp raw out", ""},
		{"blank", "truncate -s 1M out", ""},
		{"odd-size", "tail -c +1001 raw | head -c 777 > out", ""},
		{"pattern", "yes | head -c 1000000 > out", ""},
		{"a.img", "echo '<html>' | cat - raw > out", ""},
		{"a.img", "echo BZh | cat - raw > out", ""},
	} {
		file := produce(t, c.command)
		stored, err := os.ReadFile("out")
		check(t, err)
		got, fromFile := readAll(file, Options{Path: c.name})
		_, fromPipe := readAll(bytes.NewReader(stored), Options{Path: c.name})
		_, spooled := readAll(bytes.NewReader(stored), Options{Path: c.name, NeedSize: true})
		for _, err := range []error{fromFile, fromPipe, spooled} {
			explained := strings.Contains(fmt.Sprint(err), c.refusal) && strings.Contains(fmt.Sprint(err), "--raw")
			if (c.refusal == "" && err != nil) || (c.refusal != "" && !explained) {
				t.Errorf("%s: got %v, want %q", c.command, err, c.refusal)
			}
		}
		if c.refusal != "" {
			got, err = readAll(bytes.NewReader(stored), Options{Path: c.name, Format: Raw, NeedSize: true})
		}
		if err != nil || !bytes.Equal(got, stored) {
			t.Errorf("%s: the copy differs: %v", c.command, err)
		}
	}
}

func TestImagesThatWouldBeMisread(t *testing.T) {
	newDisk(t)
	need.Program(t, "mkfs.ext4", "e2fsprogs")
	need.Program(t, "qemu-img", "qemu-utils")
	withExt4At := func(offset string) string {
		return makeMBR + "truncate -s 32M out; mkfs.ext4 -q fs 2M; dd if=fs of=out bs=1M conv=notrunc seek=" + offset
	}
	const toQcow2 = "; qemu-img convert -f raw -O qcow2 out new; mv new out"
	for _, c := range []struct{ name, command, refusal string }{
		{"a.img", withExt4At("1"), ""},
		{"a.img", withExt4At("8"), "4 KiB sectors"},
		{"a.img", withExt4At("1") + toQcow2, ""},
		{"a.img", withExt4At("8") + toQcow2, "4 KiB sectors"},
		{"a.raw", withExt4At("1") + toQcow2, "begins like a qcow2 image"},
	} {
		_, err := readAll(produce(t, "rm -f fs; "+c.command), Options{Path: c.name})
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: got %v, want %q", c.command, err, c.refusal)
		}
	}
}
