package guest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
)

// lockLVM sets a guest up as docs/hosts/shared-volumes.md says for hosts that share a volume group.
// The rest stands in for systemd and udev.
func (s *site) lockLVM(m *Machine, host int) {
	s.t.Helper()
	s.run(m, fmt.Sprintf(`set -e
hostname g%[1]d
mkdir -p /dev/shm /etc/lvm /run/lvm /run/lock/lvm /var/log
mount -t tmpfs tmpfs /dev/shm
syslogd -O /var/log/messages
for c in vgcreate vgchange vgs lvcreate lvchange lvremove lvs; do ln -s lvm /sbin/$c; done
echo 'activation { udev_sync = 0 udev_rules = 0 monitoring = 0 } devices { obtain_device_list_from_udev = 0 }' > /etc/lvm/lvm.conf
echo 'global { use_lvmlockd = 1 } local { host_id = %[1]d }' > /etc/lvm/lvmlocal.conf
wdmd
sanlock daemon
lvmlockd`, host)+found("e7.1"))
}

// lvm runs a command of LVM, and logs it with what it printed.
func (s *site) lvm(m *Machine, command string) {
	s.t.Helper()
	began := time.Now()
	out, err := m.Run(within(s.t, 3*time.Minute), command)
	s.t.Logf("%s after %.1f s# %s\n%s", m.spec.Name, time.Since(began).Seconds(), command, out)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, s.run(m, "tail -n 40 /var/log/messages; tail -n 20 /var/log/sanlock.log; dmesg | tail"))
	}
}

// lockedOut has a guest try what another one's lock on a logical volume forbids.
func (s *site) lockedOut(m *Machine, volume string) {
	s.t.Helper()
	for _, command := range []string{"lvremove -y ", "lvchange -aey ", "lvchange -asy "} {
		out, err := m.Run(within(s.t, time.Minute), command+volume)
		if err == nil || !strings.Contains(out, "LV locked by other host: "+volume) {
			s.t.Errorf("%s: %s%s, which is active on another host: %v\n%s", m.spec.Name, command, volume, err, out)
		}
	}
}

// TestTwoGuestsShareAVolumeGroup: each of two guests uses a logical volume of one volume group. Neither can activate or remove the other's, also while
// the owner of Clade's volume dies, until the other has deactivated it or is dead.
func TestTwoGuestsShareAVolumeGroup(t *testing.T) {
	needLong(t)
	s := newSite(t, lab.Spec{Nodes: 3, SizeBytes: 512 << 20})
	one, two := s.boot("g1", Features{LVM: true}), s.boot("g2", Features{LVM: true})
	s.lockLVM(one, 1)
	s.lockLVM(two, 2)
	s.lvm(one, "vgcreate --shared vg /dev/etherd/e7.1")
	// Without udev, the device with the locks appears when the first attempt has ended, which needed it.
	s.lvm(two, "vgchange --lock-start vg || vgchange --lock-start vg")
	for i, m := range []*Machine{one, two} {
		s.lvm(m, fmt.Sprintf("lvcreate -y -L 96M -n %[1]s vg && mkfs.ext4 -q /dev/vg/%[1]s && mount /dev/vg/%[1]s /mnt", m.spec.Name))
		must(t, m.Start(within(t, time.Minute), Load{Name: "files", Kind: "files", Path: "/mnt/files", Bytes: 16 << 20, Seed: uint64(i)}))
		s.awaitOperations(m, 20)
	}
	s.lockedOut(one, "vg/g2")
	s.lockedOut(two, "vg/g1")

	n := s.owner()
	must(t, s.lab.Do(lab.FaultKill, n))
	s.lvm(one, "lvcreate -y -L 16M -n spare vg")
	s.lockedOut(two, "vg/spare")
	s.lvm(one, "lvchange -an vg/spare")
	s.lvm(two, "lvchange -aey vg/spare && lvremove -y vg/spare")
	s.lockedOut(two, "vg/g1")
	for _, m := range []*Machine{one, two} {
		t.Logf("%s: the longest operation on a file took %.0f ms", m.spec.Name, s.awaitOperations(m, 20))
	}
	must(t, s.lab.Do(lab.FaultRestart, n))
	s.healthy()

	for _, m := range []*Machine{one, two} {
		r := s.stopLoad(within(t, 3*time.Minute), m, "files")
		t.Logf("%s: %d operations, %d MiB written", m.spec.Name, r.Operations, r.Bytes>>20)
		s.expectNotLogged(m, "I/O error", "EXT4-fs error")
	}
	before := s.run(one, sums)
	must(t, one.Close())
	s.lockedOut(two, "vg/g1") // it may be alive and cut off: its lock ends when its watchdog must have reset it
	s.lvm(two, "umount /mnt; for i in $(seq 160); do lvchange -aey vg/g1 2> /dev/null && exit; sleep 1; done; exit 1")
	s.lvm(two, "mount /dev/vg/g1 /mnt")
	if after := s.run(two, sums); after != before {
		t.Errorf("the dead host's files were\n%s\nand are\n%s", before, after)
	}
	s.lvm(two, "umount /mnt && e2fsck -fn /dev/vg/g1 && e2fsck -fn /dev/vg/g2")
}
