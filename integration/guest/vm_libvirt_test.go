package guest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/manual"
	"clade/integration/wait"
)

// hypervisor is an emulated Debian host with libvirtd, which runs the guest web1.
type hypervisor struct {
	*installed
	name, address string
}

const writerDomain = `<domain type='qemu'>
  <name>web1</name>
  <uuid>0d9a6c1e-52b7-4f0b-8a44-6e1f3c7d2b90</uuid>
  <memory unit='MiB'>16</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type><boot dev='hd'/></os>
  <devices>
    %s
    <serial type='file'><source path='/var/log/libvirt/web1.serial'/></serial>
    <controller type='usb' model='none'/>
    <controller type='scsi' model='virtio-scsi'/>
    <memballoon model='none'/>
  </devices>
</domain>`

// prepareHypervisor sets up the system on disk $0 as the host $1 with the address $2.
const prepareHypervisor = `mkdir $0.mnt; mount -o loop $0 $0.mnt
install -D -t $0.mnt/usr/share/clade ../../cmd/clade/package/libvirt-hook
cd $0.mnt
echo $1 > etc/hostname
printf '10.79.0.11 h1\n10.79.0.12 h2\n' >> etc/hosts
printf '\tup ip addr add %s/24 dev eth0; ip route add 10.78.0.0/24 via ` + lab.HostGateway + `\n' $2 \
	>> etc/network/interfaces
mkdir -p etc/nvme; echo nqn.2026-01.com.example:$1 > etc/nvme/hostnqn
printf 'auth_tcp = "none"\nhost_uuid_source = "machine-id"\n' >> etc/libvirt/libvirtd.conf
echo $1 | md5sum | cut -c -32 > etc/machine-id
sed -i 's,^devices {,& filter = ["r|/dev/vda|"],' etc/lvm/lvm.conf
systemctl --root=$PWD mask ifupdown-pre
# The rest only saves emulated CPU time.
rm -rf etc/ssl/certs usr/bin/qemu-system-i386 etc/libvirt/nwfilter/* lib/modules/*/kernel/arch/x86/kvm
find usr/lib/udev/rules.d usr/lib/systemd/system-generators usr/lib/systemd/system/*.wants \
	etc/systemd/system/*.wants ! -type d |
	grep -vE 'udev-default|storage|99-systemd|fstab|journald|udevd|dbus|virt.*socket|agent|69-lvm|-dm' | xargs rm
printf 'Storage=volatile\nReadKMsg=no\n' >> etc/systemd/journald.conf
cd /; umount $0.mnt`

// TestGuestOfLibvirt follows the manual with Debian's libvirt on two hosts. The guest verifies its
// writes through a migration, a growth, a node's death, and its host's death and return.
func TestGuestOfLibvirt(t *testing.T) {
	if !*debian {
		t.Skip("takes ten minutes: -guest.debian")
	}
	needPrograms(t, map[string]string{"as": "binutils", "ld": "binutils"})
	s := newSite(t, lab.Spec{NVMe: true, NoSAN: true, SizeBytes: nvmeVolumeBytes})
	page := manual.Page(t, "docs/hosts/virtual-machines.md")
	h1, h2 := s.hypervisors(page)
	start := page.Section("libvirt").With("qemu+ssh", "qemu+tcp").Script("virsh migrate")
	start, migrate, _ := strings.Cut(start, "\n")

	t.Log("of two simultaneous starts, one wins")
	var refusals [2]error
	var both sync.WaitGroup
	for i, h := range []*hypervisor{h1, h2} {
		both.Go(func() { _, refusals[i] = h.m.Run(within(t, 10*time.Minute), start) })
	}
	both.Wait()
	t.Log(refusals)
	if (refusals[0] == nil) == (refusals[1] == nil) {
		t.Fatal("want one winner")
	}
	if refusals[0] != nil {
		h1, h2 = h2, h1
	}
	h1.awaitWrites()
	h1.sh("[ -b /dev/disk/clade-guest/nvme?n1 ] && [ -z \"$(ls /dev/disk/by-id | grep nvme)\" ]")
	h1.sh(`pvs --all --config 'devices/filter="a|.|"' | grep nvme; pvs --all | (! grep -e nvme -e vda)`)
	h1.eventually(2*time.Minute, "grep com.example:"+h1.name+" /run/libvirt/qemu/web1.xml")

	t.Log("an offline migration does not unlock the disk")
	migrate = strings.ReplaceAll(migrate, "//h2/", "//"+h2.name+"/")
	h1.sh(strings.Replace(migrate, "--live", "--offline", 1))
	h2.refusedStart(h1)

	h1.sh(migrate)
	h2.awaitWrites()
	h1.refusedStart(h2)
	h1.sh("[ -z \"$(ls /dev/clade /sys/class/nvme | grep -e web1 -e '^nvme')\" ]")

	h2.sh("systemctl restart libvirtd; virsh domstate web1 | grep running")
	h2.awaitWrites()
	h2.growAndPlug(page)
	owner := s.owner()
	must(t, s.lab.Do(lab.FaultKillAll, owner))
	h2.awaitWrites()
	must(t, s.lab.Do(lab.FaultRestart, owner))
	s.healthy()

	t.Log("the host dies")
	written := h2.awaitWrites()
	must(t, h2.m.Freeze())
	s.clade(strings.TrimPrefix(h1.refusedStart(h2), "clade "))
	h1.sh(start)
	h1.expectResumedAfter(written)

	t.Log("it returns, with its copy of the guest")
	must(t, h2.m.Thaw())
	h2.eventually(5*time.Minute, "grep ^E /var/log/libvirt/web1.serial")
	written = h1.awaitWrites()
	h1.sh("virsh destroy web1")
	h2.sh(strings.ReplaceAll(migrate, "//"+h2.name, "//"+h1.name) + " 2>&1 | grep 'has been fenced'")
	h1.sh(start)
	h2.sh("virsh destroy web1")
	h2.refusedStart(h1)
	h1.expectResumedAfter(written)
	written = h1.awaitWrites()

	t.Log("the guest is deleted, and comes back from the trash")
	h1.sh("virsh destroy web1")
	s.clade("volume trash 7d")
	s.clade("volume delete web1 --yes")
	undelete, _, _ := strings.Cut(page.Section("Get a deleted guest back").Script("undelete"), "\n")
	s.clade(strings.TrimPrefix(undelete, "clade "))
	h2.sh(start)
	h2.expectResumedAfter(written)
}

// hypervisors creates the volume web1 with the writer on it, and two hosts that can run it.
func (s *site) hypervisors(page manual.Text) (_, _ *hypervisor) {
	image := filepath.Join(s.dir, "writer")
	_, err := output(s.t.Context(), "", "sh", "-ec", `as --32 -o $0.o testdata/writer.s
		ld -m elf_i386 -Ttext 0x7c00 -e 0x7c00 --oformat binary -o $0 $0.o; truncate -s 16M $0`, image)
	must(s.t, err)
	s.clade("volume delete e7.1 --yes")
	s.clade("volume import " + image + " web1 --slot 1")
	var addresses []string
	for n := 1; n <= 3; n++ {
		addresses = append(addresses, fmt.Sprintf("https://10.78.0.%d:7772", n))
		s.reconfigure(fmt.Sprint("n", n), "\n[admin]\n", fmt.Sprintf("\n[admin]\nhttps = '10.78.0.%d:7772'\n", n))
	}
	token := s.clade("token create hosts --role admin")
	disk := regexp.MustCompile(`(?s)<disk .*</disk>`).FindString(page.String())
	setup := "modprobe virtio_net; systemctl start basic.target networking libvirtd-tcp.socket\n"
	setup += page.Section("libvirt").Script("libvirt-hook") + fmt.Sprintf(`
		echo %s > /etc/clade.token
		sed -i 's/^#export/export/; s|CLADE_API=.*|CLADE_API=%s|' /etc/libvirt/hooks/qemu.d/clade
		echo "%s" | virsh define /dev/stdin`, token, strings.Join(addresses, ","), fmt.Sprintf(writerDomain, disk))

	var hosts []*hypervisor
	for n := 1; n <= 2; n++ {
		h := &hypervisor{name: fmt.Sprint("h", n), address: fmt.Sprint("10.79.0.1", n)}
		own := &site{t: s.t, lab: s.lab, dir: filepath.Join(s.dir, h.name)}
		must(s.t, os.Mkdir(own.dir, 0o700))
		h.installed = own.install("libvirt-daemon-system", "libvirt-clients", "qemu-system-x86")
		_, err := output(s.t.Context(), "", "unshare", "--mount", "sh", "-ec", prepareHypervisor,
			h.disk, h.name, h.address)
		must(s.t, err)
		s.clade(fmt.Sprintf("host add %s --nqn nqn.2026-01.com.example:%[1]s --no-auth --from %s", h.name, h.address))
		s.t.Cleanup(h.logEvidence)
		hosts = append(hosts, h)
	}
	var both sync.WaitGroup
	failures := make([]error, len(hosts))
	for i, h := range hosts {
		both.Go(func() { failures[i] = h.powerOn(setup) })
	}
	both.Wait()
	must(s.t, errors.Join(failures...))
	return hosts[0], hosts[1]
}

func (h *hypervisor) powerOn(setup string) (err error) {
	h.m, err = Boot(within(h.t, 20*time.Minute), Spec{Image: &h.system.Image, Dir: h.dir, Name: h.name,
		Space: h.lab.RouterNamespace(), Nics: []Nic{{lab.HostBridge, 9000}}, MiB: 1536,
		Disk:   "cache=unsafe,file=" + h.disk,
		Append: "systemd.unit=basic.target " + fewerKernelTasks + " " + LeanArgs(hostClock())})
	if err == nil {
		_, err = h.m.Run(within(h.t, 20*time.Minute), setup)
	}
	return err
}

func (h *hypervisor) logEvidence() {
	if h.t.Failed() && h.m != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
		defer cancel()
		h.t.Log(h.m.Run(ctx, "set +e; journalctl -b -n 25; tail -n 5 /var/log/libvirt/web1.serial"))
	}
}

// reported returns the number in the guest's last line of a kind, or 0.
func (h *hypervisor) reported(kind string) (n uint64) {
	for line := range strings.Lines(h.run(h.m, "sleep 1; cat /var/log/libvirt/web1.serial")) {
		if strings.HasPrefix(line, "E") {
			h.t.Fatalf("the guest on %s has lost data, or its I/O has failed: %s", h.name, line)
		}
		if digits, ok := strings.CutPrefix(strings.TrimSpace(line), kind); ok && len(digits) == 4 {
			n, _ = strconv.ParseUint(digits, 16, 16) // the guest prints only digits
		}
	}
	return n
}

// awaitWrites returns the last sector that the guest has written, after at least two more.
func (h *hypervisor) awaitWrites() uint64 {
	written := func() uint64 { return h.reported("W") }
	before := wait.For(h.t, "the guest runs on "+h.name, written, func(n uint64) bool { return n > 0 })
	return wait.For(h.t, "the guest writes on "+h.name, written, func(n uint64) bool { return n >= before+2 })
}

func (h *hypervisor) expectResumedAfter(written uint64) {
	h.awaitWrites()
	if next := h.reported("R"); next <= written {
		h.t.Fatalf("the guest had written sector %d, but finds %d empty", written, next)
	}
}

// refusedStart returns the command that libvirt's error advises.
func (h *hypervisor) refusedStart(holder *hypervisor) string {
	fence := regexp.MustCompile("clade volume detach .*").FindString(h.sh("! virsh start web1 2>&1"))
	if fence != "clade volume detach web1 "+holder.name {
		h.t.Fatalf("the advice is %q", fence)
	}
	return fence
}

func (h *hypervisor) growAndPlug(page manual.Text) {
	const api = "eval \"$(grep ^export /etc/libvirt/hooks/qemu.d/clade)\"\n"
	steps := page.Section("Grow or hot-plug a disk")
	h.sh(api + steps.With("64GiB", "64MiB").Script("blockresize") +
		"\nvirsh domblkinfo web1 vda | grep 'Capacity: *67108864'")
	h.clade("volume create data --thin --size 4MiB")
	// Only an operating system can confirm that a virtio disk is gone, so the disk is on SCSI.
	h.sh(api + steps.With("vdb", "sdb").Script("attach-disk"))
	h.sh(api + "clade libvirt web1 unplug data 2>&1 | grep 'is open in'")
	h.sh(api + steps.With("vdb", "sdb").Script("detach-disk") + "; " + steps.Script("unplug"))
	h.sh("[ ! -L /dev/clade/data ]")
	h.clade("volume delete data --yes") // a healthy lab has only its own volumes
}
