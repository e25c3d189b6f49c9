package guest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"clade/integration/need"
)

// luksPackages are the recipe's packages and the tool that drives it. They are preinstalled,
// because guests are offline.
var luksPackages = []string{"tang", "cryptsetup", "clevis-luks", "clevis-systemd", "expect"}

// typeAt runs $LINE on a terminal, and answers the prompts. The programs may discard input that
// arrives immediately after a prompt.
const typeAt = `TERM=linux expect -c '
set timeout 280
spawn -noecho sh -c "stty cols 160; $env(LINE)"
expect {
	"in capital letters" { sleep 2; send "YES\r"; exp_continue }
	-re {(Enter|Verify) passphrase[^\n]*: *$|LUKS password: *$} { sleep 2; send "for the day without Tang\r"; exp_continue }
	-re {\[(ynYN|y/N)\] *$} { sleep 2; send "y\r"; exp_continue }
	timeout { exit 99 }
	eof
}
exit [lindex [wait] 3]'`

// types types a command line at a terminal.
func (i *installed) types(line string) {
	i.t.Helper()
	out, err := i.m.Run(within(i.t, 5*time.Minute), "export LINE='"+strings.ReplaceAll(line, "'", `'\''`)+"'\n"+typeAt)
	i.t.Logf("# %s\n%s", line, out)
	must(i.t, err)
}

// serveTang runs the Tang server from a disk in a network namespace, with the given address and key
// directory.
func serveTang(t *testing.T, space, disk, address, keys string) (stop func()) {
	t.Helper()
	cmd := exec.Command("ip", "netns", "exec", space, "sh", "-ec", `mount -o loop,ro,noload "$0" /mnt; mount --bind "$1" /mnt/mnt
exec chroot /mnt systemd-socket-activate --accept --inetd --listen="$2" /usr/libexec/tangd /mnt`, disk, keys, address+":80")
	var said bytes.Buffer
	cmd.Stdout, cmd.Stderr = &said, &said
	must(t, cmd.Start())
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // its mounts end with it
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("Tang said:\n%s", said.String())
		}
	})
	t.Cleanup(stop)
	return stop
}

var commandBlock = regexp.MustCompile("(?s)```sh\n(.*?)\n *```")

// TestEncryptedDisk types what docs/protect/security.md says about encrypted disks. The node then
// has its disk after each boot, as soon as Tang answers, and serves what was written before.
func TestEncryptedDisk(t *testing.T) {
	if !*debian {
		t.Skip("takes many minutes: -guest.debian")
	}
	text, err := os.ReadFile("../../docs/protect/security.md")
	must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## Encrypted disks\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var lines []string
	for _, block := range commandBlock.FindAllStringSubmatch(section, -1) { // all are run on the node
		for line := range strings.Lines(block[1]) {
			lines = append(lines, strings.ReplaceAll(strings.TrimSpace(line), "by-id/DISK", "by-id/virtio-vault"))
		}
	}
	if len(lines) < 6 {
		t.Fatalf("the recipe has %d lines: %q", len(lines), lines)
	}

	dir := need.ShortDir(t, "ck-")
	imageWith(t, Features{}) // with it comes the agent
	system, err := BuildDebian(within(t, 25*time.Minute), cacheDir(t))
	if err == nil {
		system, err = system.With(within(t, 10*time.Minute), cacheDir(t), luksPackages...)
	}
	if err != nil {
		need.Missing(t, "a Debian system: "+err.Error())
	}
	_, err = output(within(t, 10*time.Minute), "", "../../cmd/clade/package/build.sh", filepath.Join(dir, "deb"), "amd64")
	must(t, err)
	debs, err := filepath.Glob(filepath.Join(dir, "deb", "clade_*.deb"))
	must(t, err)
	node, err := system.With(within(t, 10*time.Minute), dir, debs...)
	must(t, err)

	// The machine is on a LAN with Tang, which is 10.0.0.9, and on a SAN with this host.
	space, vault, keys := strings.ToLower(filepath.Base(dir)), filepath.Join(dir, "vault"), filepath.Join(dir, "keys")
	_, err = output(t.Context(), "", "sh", "-ec", `mkdir "$2"; truncate -s 1G "$1"
ip netns add $0; ip -n $0 link add lan type bridge; ip -n $0 link add san mtu 9000 type bridge
ip -n $0 addr add 10.0.0.9/24 dev lan; for l in lo lan san; do ip -n $0 link set $l up; done`, space, vault, keys)
	must(t, err)
	t.Cleanup(func() {
		_, err := output(context.Background(), "", "ip", "netns", "del", space)
		must(t, err)
	})
	i := &installed{site: &site{t: t, dir: dir}, system: node, disk: filepath.Join(dir, "disk")}
	must(t, node.CopyTo(within(t, 5*time.Minute), i.disk, filepath.Join(cacheDir(t), "agent")))
	on := func() {
		t.Helper()
		i.m, err = Boot(within(t, 10*time.Minute), Spec{Image: &system.Image, Dir: dir, Name: "n1", Space: space, Nics: []Nic{{"lan", 1500}, {"san", 9000}},
			Disk: "cache=unsafe,file=" + i.disk, Disks: []string{vault}, Append: debianArgs, MiB: 1024})
		must(t, err)
	}
	t.Cleanup(func() {
		if i.m != nil {
			must(t, i.m.Close())
		}
	})
	volume := func(args ...string) string {
		t.Helper()
		out, err := output(within(t, 5*time.Minute), "", "ip", append([]string{"netns", "exec", space, built(t), "initiator"}, args...)...)
		must(t, err)
		return out
	}

	on()
	i.sh(`systemctl disable --now tangd.socket || true # the system is still booting
cat > /etc/network/interfaces <<END
auto lo eth0 eth1
iface lo inet loopback
iface eth0 inet static
	address 10.0.0.1/24
iface eth1 inet manual
	pre-up ip link set eth1 mtu 9000
	up ip link set eth1 up
END
systemctl restart networking`)
	stop := serveTang(t, space, system.Disk, "10.0.0.9", keys)
	for _, l := range lines {
		i.types(l)
	}
	address := regexp.MustCompile(`e\d+\.1\b`).FindString(i.sh("clade volume create --size 64MiB --access open"))
	written := strings.Repeat("what nobody may read on a disk\n", 4096)
	data := filepath.Join(dir, "data")
	must(t, os.WriteFile(data, []byte(written), 0o600))
	volume("write", "-i", "san", address, "--input", data)
	i.off()
	if out, err := exec.Command("grep", "--count", "--text", "what nobody may read", vault).Output(); err == nil {
		t.Errorf("the disk has it in %s lines", out)
	}

	stop()
	on()
	i.eventually(5*time.Minute, "clade status | grep missing") // the node runs without it
	serveTang(t, space, system.Disk, "10.0.0.9", keys)
	i.eventually(10*time.Minute, "clade status")
	if volume("read", "-i", "san", address, "--length", fmt.Sprint(len(written))) != written {
		t.Error("the volume has other data after a boot")
	}
	i.off()
}
