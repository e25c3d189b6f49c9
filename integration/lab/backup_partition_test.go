package lab

import (
	"bufio"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"clade/integration/manual"
	"clade/integration/need"
)

// twoPartitions returns a master boot record with partitions of 4 MiB, at 1 and 5 MiB.
func twoPartitions() []byte {
	record := make([]byte, 512)
	for i := range 2 {
		entry := record[446+16*i:]
		entry[4] = 0x83
		binary.LittleEndian.PutUint32(entry[8:], uint32(2048+8192*i))
		binary.LittleEndian.PutUint32(entry[12:], 8192)
	}
	record[510], record[511] = 0x55, 0xaa
	return record
}

func TestTheManualGetsAFileBackFromAGuestsDisk(t *testing.T) {
	t.Parallel()
	need.Namespaces(t)
	need.Program(t, "nbdfuse", "libnbd-bin")
	if _, err := os.Stat("/dev/fuse"); err != nil {
		need.Missing(t, "/dev/fuse")
	}
	dir := t.TempDir()
	shell := func(script string) *exec.Cmd {
		cmd := exec.CommandContext(within(t, ample), "unshare", "--mount", "sh", "-ec", script)
		cmd.Dir, cmd.Stderr = dir, t.Output()
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(need.Clade(t))+":"+os.Getenv("PATH"))
		return cmd
	}
	must(t, os.WriteFile(filepath.Join(dir, "image"), twoPartitions(), 0o600))
	must(t, shell(`truncate -s 10M image; mkdir -p root/etc; echo web1 > root/etc/hostname
		mkfs.ext4 -qF -d root -E offset=5242880 image 4M`).Run())
	backUpImage(t, dir, 10<<20)

	page := manual.Page(t, "docs/hosts/virtual-machines.md").Section("Get a file back")
	server := shell("exec " +
		page.With("web1", "db", "offsite", "./nas --key-file key --transport nbdfuse").Script("backup connect"))
	printed, err := server.StdoutPipe()
	must(t, err)
	must(t, server.Start())
	device, err := bufio.NewReader(printed).ReadString('\n')
	must(t, err)
	steps := page.With("/dev/nbd0", strings.TrimSpace(device), "/mnt/old", "old").Script("partx")
	if err := shell(steps + "\ngrep -x web1 hostname").Run(); err != nil {
		t.Error(err)
	}
	must(t, server.Process.Signal(syscall.SIGINT))
	must(t, server.Wait())
}
