package guest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"clade/integration/lab"
	"clade/integration/manual"
)

var matrix = flag.Bool("guest.matrix", false, "NVMe/TCP on four kernels, two of them from other Debian suites")

// matrixHost is a guest of TestNVMeMatrix.
type matrixHost struct {
	*nvmeSite

	connectCLI string // the manual's command for nvme-cli
	policies   []string
}

// TestNVMeMatrix boots each kernel once. Each part begins and ends without any path.
func TestNVMeMatrix(t *testing.T) {
	if !*matrix {
		t.Skip("takes a quarter of an hour: -guest.matrix")
	}
	for _, kernel := range []Kernel{LinuxOldest, Linux61, Linux612, LinuxNewest} {
		t.Run(string(kernel), func(t *testing.T) {
			h := newMatrixHost(t, kernel)
			for _, part := range []struct {
				name string
				run  func()
			}{
				{"tools", h.standardTools}, {"reattach", h.reattachWithCLI}, {"failover", h.failover},
				{"stack", h.storageStack}, {"discard", h.largeDiscard}, {"replica", h.promoteReplica},
			} {
				t.Run(part.name, func(t *testing.T) {
					h.t = t
					defer h.disconnectAll()
					defer h.logEvidence()
					h.sh("dmesg -c > /dev/null")
					part.run()
				})
			}
		})
	}
}

func newMatrixHost(t *testing.T, kernel Kernel) *matrixHost {
	cluster := newNVMeLab(t, lab.Spec{NoSAN: true, DiskBytes: 2 << 30})
	h := &matrixHost{
		nvmeSite:   cluster.bootNVMe(Features{Kernel: kernel, XFS: true, LVM: true, MD: true}, Spec{Name: "nv"}, 2),
		connectCLI: manual.Page(t, "docs/hosts/nvme.md").With("10.0.1.11", "10.78.0.2").Script("nvme connect-all"),
		policies:   []string{"numa", "round-robin"},
	}
	h.kernel = h.sh("uname -r")
	flags := "--from 10.79.0.0/16"
	if kernel == LinuxOldest || kernel == Linux61 {
		h.attachGuest(nvmeHostNQN, flags+" --no-auth")
	} else {
		h.sh("echo %s > /etc/nvme/hostkey", h.attachGuest(nvmeHostNQN, flags))
		h.connectCLI += " --dhchap-secret $(cat /etc/nvme/hostkey)"
		h.policies = append(h.policies, "queue-depth")
	}
	return h
}

func (h *matrixHost) disconnectAll() {
	h.sh(`for f in $(ls /run/clade-host/nvme 2> /dev/null); do clade host disconnect ${f%%.json}; done
		nvme disconnect-all`)
	h.awaitLive(0)
}

// prints checks that a script's output matches a regular expression.
func (h *matrixHost) prints(script, pattern string) {
	h.t.Helper()
	if out := h.sh("%s", script); !regexp.MustCompile(pattern).MatchString(out) {
		h.t.Errorf("%s: want %q in:\n%s", script, pattern, out)
	}
}

func (h *matrixHost) standardTools() {
	h.undisturbed(func() {
		h.sh("%s --hdr-digest --data-digest", h.connectCLI)
		h.awaitPaths()
		h.sh(`head -c 4096 /dev/urandom > /tmp/block; nvme write /dev/nvme?n1 -c 7 -z 4096 -d /tmp/block
			nvme read /dev/nvme?n1 -c 7 -z 4096 -d /tmp/back; cmp /tmp/block /tmp/back`)
	})
	h.await("cd /sys/block/nvme?n1/queue; cat logical_block_size physical_block_size minimum_io_size", "512 4096 4096")
	h.prints("nvme list", `Clade .* (\d\.\d+ +MB|[\d.]+ +k?B) / +67\.11 +MB`)
	h.prints("nvme smart-log /dev/nvme?n1", `critical_warning\s*: 0\ntemperature\s*: \d`)
}

// reattachWithCLI also checks that a persistent discovery controller hears of the change.
func (h *matrixHost) reattachWithCLI() {
	h.sh("%s", h.connectCLI)
	h.awaitPaths()
	h.sh(`nvme discover -t tcp -a 10.78.0.2 --persistent; mount -t tracefs none /sys/kernel/tracing
		echo 1 > /sys/kernel/tracing/events/nvme/nvme_async_event/enable`)
	h.detach()
	h.clade("volume attach db web --nvme")
	h.await("grep -m 1 -c -e DISC_CHANGE -e 0x70f002 /sys/kernel/tracing/trace", "1")
	h.sh("%s", h.connectCLI)
	h.await("[ -b /dev/nvme?n1 ] && "+nvmeWrite+" 2> /dev/null && echo written", "written")
	h.sh(nvmeConnect)
	h.await("cat /sys/class/nvme/*/subsysnqn | grep -c clade", "3")
}

// failover hides the module parameter that RHEL 10 lacks.
func (h *matrixHost) failover() {
	const parameters = "/sys/module/nvme_core/parameters"
	h.sh("[ ! -e %s/iopolicy ] || mount -o bind /dev/null %[1]s/multipath", parameters)
	h.sh(nvmeConnect + " --hdr-digest --data-digest")
	h.awaitPaths()
	h.mountAndProbe()
	if strings.Contains(h.connectCLI, "dhchap") {
		h.undisturbed(func() { h.measure("the key is replaced", h.replaceKey) })
	}
	h.failOwner("the owner is paused", lab.FaultCont, lab.FaultStop)
	h.addFiles()
	h.failOwner("the owner is killed", lab.FaultRestart, lab.FaultKill)
	h.verify()
}

// largeDiscard: Linux 5.10 ignores the limit that a target states for the size of a discard.
func (h *matrixHost) largeDiscard() {
	h.clade("volume grow db --size 4GiB --yes")
	h.sh(`device=$(%s); places="0 300000 700000 1048575"
		for at in $places; do dd if=/dev/urandom of=$device bs=4k seek=$at count=1 oflag=direct; done
		/sbin/blkdiscard -f $device; head -c 4096 /dev/zero > /tmp/zeros
		for at in $places; do dd if=$device bs=4k skip=$at count=1 iflag=direct | cmp - /tmp/zeros; done`, nvmeConnect)
}

// promoteReplica: a host that is connected in advance finds the partitions after the promotion.
// The cluster is unhealthy afterwards, because its peer is gone.
func (h *matrixHost) promoteReplica() {
	primary := newSite(h.t, lab.Spec{Nodes: 1, Layout: "1+0", Shelf: 9, Slots: -1, Connect: h.lab.Spec.Name})
	disk := make([]byte, 4<<20)
	copy(disk[446:], []byte{4: 0x83, 9: 8, 13: 8, 64: 0x55, 0xaa}) // an MBR with a partition of 1 MiB
	copy(disk[1<<20:], "replicated")
	file := filepath.Join(primary.dir, "image")
	must(h.t, os.WriteFile(file, disk, 0o600))
	primary.clade("volume import " + file + " standby")
	h.clade(strings.TrimPrefix(primary.clade("peer invite --name dr"), "clade ") + " --name prod")
	primary.clade("replication start standby --to dr")
	primary.clade("replication sync standby")
	h.clade("volume attach standby web --nvme")
	h.undisturbed(func() {
		h.sh("%s", h.connectCLI)
		primary.clade("replication demote standby")
		h.clade("replication promote standby")
		h.await("head -c 10 /dev/nvme*n1p1", "replicated")
	})
	h.sh("dd if=/dev/zero of=$(ls /dev/nvme*n1p1) bs=4k count=1 oflag=direct")
}

// These scripts handle ext4 and XFS on LVM on a fail-fast mirror of two volumes.
const (
	stackEnvironment = "export DM_DISABLE_UDEV=1 MDADM_NO_UDEV=1; "
	stackCreate      = `mkdir -p /ext4 /xfs /run/lock
		mdadm --create /dev/md0 --run -l 1 -n 2 --size 400M --assume-clean --failfast /dev/nvme*n1
		lvm vgcreate vg /dev/md0; lvm lvcreate -Zn -L 16M -n ext4 vg; lvm lvcreate -Zn -L 320M -n xfs vg
		mkfs.ext4 -q /dev/vg/ext4; mkfs.xfs -q /dev/vg/xfs`
	stackAssemble = "mdadm --assemble /dev/md0 /dev/nvme*n1; lvm vgchange -ay vg"
	stackMount    = "mount -t ext4 /dev/vg/ext4 /ext4; mount -t xfs /dev/vg/xfs /xfs"
	stackWrite    = `head -c 131072 /dev/urandom > /tmp/data
		for dir in /ext4 /xfs; do dd if=/tmp/data of=$dir/data bs=4k oflag=direct conv=fsync; done`
	stackCompare = `cmp /tmp/data /ext4/data; cmp /tmp/data /xfs/data
		[ $(cat /sys/block/md0/md/dev-*/state | grep -cx in_sync,failfast) = 2 ]`
	stackStop = `umount /ext4 /xfs; e2fsck -fn /dev/vg/ext4; xfs_repair -n /dev/vg/xfs
		lvm vgchange -an vg; mdadm --stop /dev/md0`
)

// storageStack uses the same file systems with each tool, number of ports and I/O policy.
func (h *matrixHost) storageStack() {
	h.clade("volume grow db --size 402MiB")
	h.clade("volume create mirror --thin --size 402MiB")
	h.lab.Spec.Slots++ // a healthy lab has that many volumes
	h.clade("volume attach mirror web --nvme")
	const hostConnect = nvmeConnect + "; clade host connect mirror --transport nvme"
	const reuse = stackAssemble + "\n" + stackMount + "\n" + stackCompare
	h.useStack("nvme-cli, one port", h.connectCLI, 6, stackCreate+"\n"+stackMount)
	h.useStack("host connect, one port", hostConnect, 6, reuse)
	h.addSecondPort()
	h.useStack("nvme-cli, two ports", fmt.Sprintf("%s -w 10.79.0.10; %[1]s -w 10.79.1.10", h.connectCLI), 12, reuse)
	h.addSecondListeners()
	h.useStack("host connect, two ports", hostConnect, 12, reuse)
}

func (h *matrixHost) useStack(what, connect string, paths int, start string) {
	h.t.Logf("Linux %s, %s", h.kernel, what)
	h.sh("%s", connect)
	h.awaitLive(paths)
	h.await("ls /dev/nvme*n1 | wc -l", "2")
	h.undisturbed(func() {
		h.sh("%s", stackEnvironment+start)
		for _, policy := range h.policies {
			h.setPolicy(policy)
			h.sh(stackWrite + "\n" + stackCompare)
		}
		h.pauseBriefly(h.owner())
		h.sh("sleep 1; " + stackWrite + "\n" + stackCompare)
		h.sh(stackEnvironment + stackStop)
	})
	h.disconnectAll()
}
