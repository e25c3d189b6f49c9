package guest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// debianPackages are what a Debian guest has besides the base system: systemd, udev, the driver's tools, and what people put on volumes.
var debianPackages = []string{"systemd-sysv", "udev", "dbus", "ifupdown", "iproute2", "linux-image-amd64", "initramfs-tools", "zstd",
	"e2fsprogs", "lvm2", "lvm2-lockd", "sanlock", "cryptsetup-bin", "mdadm", "kmod", "libnbd-bin"}

// agentUnit starts the agent in a guest that has an init of its own.
const agentUnit = `[Unit]
Description=Does what the test says
DefaultDependencies=no
After=systemd-udevd.service local-fs.target
[Service]
ExecStart=/usr/local/sbin/agent
StandardOutput=journal+console
[Install]
WantedBy=sysinit.target
`

// Debian is an installed Debian system with systemd: what most hosts are.
type Debian struct {
	Image
	Disk string // path of its disk, of which each guest gets a copy
}

// debianArgs is the kernel command line. On a busy host an emulated timer may fire late, which the
// kernel would treat as a defect. Side-channel mitigations slow an emulated CPU down.
const debianArgs = "root=/dev/vda rw net.ifnames=0 console=ttyS0 panic=-1 loglevel=5 " +
	"systemd.show_status=false no_timer_check mitigations=off"

// LeanArgs returns a kernel command line that saves emulated CPU time. Without address space
// randomization, QEMU translates a library once for all processes.
func LeanArgs(emulatedClock string) string {
	args := debianArgs + " norandmaps no5lvl cryptomgr.notests init_on_alloc=0 lsm=capability modules_load=virtio_net"
	if accelerators() == "tcg" {
		args += emulatedClock
	}
	// The script in the initramfs would run udev a first time.
	return args + ` rdinit=/bin/sh -- -c "/sbin/modprobe -a virtio_pci virtio_blk crc32c_generic ext4; ` +
		`mount -t devtmpfs dev /dev; mount -t ext4 /dev/vda /root; exec run-init /root /sbin/init"`
}

// debianFiles are what a Debian guest has besides what its packages bring.
var debianFiles = map[string]string{
	"etc/systemd/system/agent.service": agentUnit,
	"etc/fstab":                        "/dev/vda / ext4 errors=remount-ro 0 1\n",
	"etc/hostname":                     "guest\n",
	"etc/hosts":                        "127.0.0.1 localhost guest\n",
	"etc/network/interfaces":           "auto lo eth0\niface lo inet loopback\niface eth0 inet manual\n\tpre-up ip link set eth0 mtu 9000\n\tup ip link set eth0 up\n",
	// An initramfs with every disk's driver takes an emulated processor half a minute to unpack and to look through.
	"etc/initramfs-tools/conf.d/guest": "MODULES=list\n",
	"etc/initramfs-tools/modules":      "virtio_pci\nvirtio_blk\next4\ncrc32c_generic\n",
}

// debianScript makes the files of a Debian guest, in directory made, of an empty directory root. Most packages come by apt, which is many times as
// fast as debootstrap, and find their configuration there. What is mounted is gone with the script: it has a mount table of its own.
const debianScript = `set -e
release=$1 packages=$2 files=$3 root=$4 made=$5
debootstrap --variant=minbase "$release" "$root" >&2 || { tail -n 30 "$root/debootstrap/debootstrap.log" >&2; exit 1; }
cp -r "$files/." "$root/"
mount -t proc proc "$root/proc"
export DEBIAN_FRONTEND=noninteractive
chroot "$root" apt-get -q update >&2
chroot "$root" apt-get -qy --no-install-recommends -o Dpkg::Options::=--force-unsafe-io -o Dpkg::Options::=--force-confold install $packages >&2
umount "$root/proc"
systemctl --root="$root" enable agent.service
systemctl --root="$root" disable sanlock wdmd lvmlockd lvmlocks e2scrub_reap apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer
cp "$root"/boot/vmlinuz-* "$made/vmlinuz"
cp "$root"/boot/initrd.img-* "$made/initrd"
rm -rf "$root"/var/cache/apt/* "$root"/var/lib/apt/lists/* "$root"/boot/initrd.img-*
mkfs.ext4 -q -d "$root" "$made/disk" 4G`

// BuildDebian installs a Debian system of the host's release into a disk image. That takes minutes; it stays in the cache.
func BuildDebian(ctx context.Context, cache string) (*Debian, error) {
	if need := missing(map[string]string{"debootstrap": "debootstrap", "mkfs.ext4": "e2fsprogs", "unshare": "util-linux"}); len(need) > 0 {
		return nil, fmt.Errorf("guest: a Debian system needs the packages %s", strings.Join(need, " "))
	}
	release, err := output(ctx, "", "sh", "-c", ". /etc/os-release && echo -n $VERSION_CODENAME")
	if err != nil {
		return nil, err
	}
	packages := strings.Join(debianPackages, " ")
	sum := sha256.Sum256(fmt.Append(nil, release, packages, debianFiles, debianScript)) // a map is printed in the order of its keys
	dir := filepath.Join(cache, "debian-"+hex.EncodeToString(sum[:8]))
	d := &Debian{Image{Kernel: filepath.Join(dir, "vmlinuz"), Initrd: filepath.Join(dir, "initrd")}, filepath.Join(dir, "disk")}
	if _, err := os.Stat(d.Disk); err == nil {
		return d, nil
	}
	tmp, err := os.MkdirTemp(cache, "debian-new-")
	if err != nil {
		return nil, fmt.Errorf("guest: cache: %w", err)
	}
	defer os.RemoveAll(tmp) //nolint:errcheck // what stays is swept with the cache
	files, root, made := filepath.Join(tmp, "files"), filepath.Join(tmp, "root"), filepath.Join(tmp, "made")
	for name, text := range debianFiles {
		path := filepath.Join(files, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // the guest's
			return nil, fmt.Errorf("guest: cache: %w", err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil { //nolint:gosec // the guest's
			return nil, fmt.Errorf("guest: cache: %w", err)
		}
	}
	if err := os.Mkdir(made, 0o755); err != nil { //nolint:gosec // as the others in the cache
		return nil, fmt.Errorf("guest: cache: %w", err)
	}
	if _, err := output(ctx, "", "unshare", "--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-c", debianScript, "sh", release, packages, files, root, made); err != nil {
		return nil, err
	}
	if err := os.Rename(made, dir); err != nil && !errors.Is(err, fs.ErrExist) { // another process was faster
		return nil, fmt.Errorf("guest: cache: %w", err)
	}
	return d, nil
}

// CopyTo makes a guest's own disk, with the agent and other programs of the host in /usr/local/sbin.
func (d *Debian) CopyTo(ctx context.Context, disk string, programs ...string) error {
	if _, err := output(ctx, "", "cp", "--sparse=always", d.Disk, disk); err != nil {
		return err
	}
	for _, p := range programs {
		at := "/usr/local/sbin/" + filepath.Base(p)
		// debugfs writes into its current directory only, and calls everything a success.
		if _, err := output(ctx, "", "sh", "-c", `printf 'cd /usr/local/sbin\nwrite "%s" %s\n' "$1" "${2##*/}" | debugfs -w -f - "$3"`, "sh", p, at, disk); err != nil {
			return err
		}
		if out, err := output(ctx, "", "debugfs", "-R", "stat "+at, disk); err != nil || !strings.Contains(out, "Type: regular") {
			return fmt.Errorf("guest: %s is not on the disk: %w", at, errors.Join(err, errors.New(out)))
		}
	}
	return nil
}
