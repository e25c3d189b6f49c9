package guest

import (
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
)

// The usual storage stacks work on volumes, and clade host check helps to recover devices that the
// driver has failed.
func TestDebianRecipes(t *testing.T) {
	if !*debian {
		t.Skip("takes many minutes: -guest.debian")
	}
	i := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SizeBytes: 256 << 20, Slots: 4}).install()
	i.on()
	i.sh("clade host setup")
	i.eventually(time.Minute, "ls /dev/etherd/e7.4")
	i.sh("mkfs.ext4 -q /dev/etherd/e7.1")
	i.recipes()
	i.givenUp()
}

// recipes does what docs/hosts/aoe.md says about the things that people put on volumes.
func (i *installed) recipes() {
	i.t.Helper()
	i.sh(`# a volume group of one host is left alone by another, which has another name
host() { echo "global { system_id_source=lvmlocal } local { system_id=$1 }"; }
vgcreate --config "$(host a)" own /dev/etherd/e7.3
! vgremove -f --config "$(host b)" own || exit 1
! vgchange -ay --config "$(host b)" own || exit 1
vgremove -f --config "$(host a)" own`)
	i.sh(`# a backup that is one moment's
mount /dev/etherd/e7.1 /mnt; echo before > /mnt/file; fsfreeze -f /mnt
from=$(date +%s%N); dd if=/dev/etherd/e7.1 of=/root/backup bs=1M iflag=direct 2>&1; fsfreeze -u /mnt; echo "frozen for $((($(date +%s%N) - from) / 1000000)) ms"
e2fsck -fn /root/backup; rm /root/backup`)
	if out, err := i.m.Run(within(i.t, time.Minute), "fstrim /mnt"); err == nil || !strings.Contains(out, "not supported") {
		i.t.Errorf("fstrim: %v %s", err, out)
	}
	i.sh("umount /mnt")
	i.sh(`# LUKS
echo -n secret | cryptsetup luksFormat --batch-mode --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /dev/etherd/e7.3 -
echo -n secret | cryptsetup open /dev/etherd/e7.3 crypt -
mkfs.ext4 -q /dev/mapper/crypt; mount /dev/mapper/crypt /mnt; echo hidden > /mnt/file; umount /mnt; cryptsetup close crypt
udevadm settle; ls -l /dev/disk/by-uuid/$(cryptsetup luksUUID /dev/etherd/e7.3)
wipefs -aq /dev/etherd/e7.3`)
	i.sh(`# mdadm over two volumes
mdadm --create /dev/md0 --run --level=1 --raid-devices=2 --bitmap=internal /dev/etherd/e7.3 /dev/etherd/e7.4
mkfs.ext4 -q /dev/md0; mount /dev/md0 /mnt; echo mirrored > /mnt/file; umount /mnt; mdadm --stop /dev/md0
mdadm --assemble --scan || mdadm --assemble /dev/md0 /dev/etherd/e7.3 /dev/etherd/e7.4; sleep 1; mount /dev/md/0 /mnt; cat /mnt/file; umount /mnt; mdadm --stop --scan
mdadm --zero-superblock /dev/etherd/e7.3 /dev/etherd/e7.4`)
}

// givenUp makes the driver fail devices that are unresponsive for 10 s, and then follows the advice
// of clade host check.
func (i *installed) givenUp() {
	i.t.Helper()
	i.sh("echo 10 > /sys/module/aoe/parameters/aoe_deadsecs; mount /dev/etherd/e7.1 /mnt; udevadm settle") // udev looks at what mdadm has just written to
	i.shelf(false)
	i.sh("echo all > /dev/etherd/flush; sleep 1; ls /dev/etherd; [ ! -e /dev/etherd/e7.4 ] && [ -e /dev/etherd/e7.1 ]") // before pvs has all of them open
	i.sh("dd if=/dev/etherd/e7.1 of=/dev/null bs=4k count=1 skip=999 iflag=direct > /dev/null 2>&1 &")
	time.Sleep(5 * time.Second)
	if out, err := i.m.Run(within(i.t, time.Minute), "timeout -s KILL 5 pvs"); err == nil {
		i.t.Errorf("LVM does not mind silent volumes: %s", out)
	}
	i.eventually(time.Minute, "grep down '/sys/block/etherd!e7.1/state'")
	i.shelf(true)
	out, err := i.m.Run(within(i.t, time.Minute), "clade host check")
	i.t.Log(out)
	const next = "umount /mnt; echo > /dev/etherd/discover; sleep 1; mount /dev/etherd/e7.1 /mnt"
	if err == nil || !strings.Contains(strings.Join(strings.Fields(out), " "), next) {
		i.t.Errorf("clade host check of a device that the driver has failed: %v\n%s", err, out)
	}
	i.sh(next + "; cat /mnt/file")
}
