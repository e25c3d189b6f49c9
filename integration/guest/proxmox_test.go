package guest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
)

// TestAGroupAsProxmoxSharesIt types the LVM commands of docs/hosts/shared-lvm.md on two hosts
// that have system ids. Proxmox itself is not there: the test activates disks as it would, and
// takes its lock by doing one thing at a time. "vgchange -aay" is what a boot does.
func TestAGroupAsProxmoxSharesIt(t *testing.T) {
	needLong(t)
	page, err := os.ReadFile("../../docs/hosts/shared-lvm.md")
	must(t, err)
	lines := regexp.MustCompile(`(?m)^ *(vgc\w+ --s[ye].*)`).FindAllStringSubmatch(string(page), -1)
	if len(lines) != 3 {
		t.Fatalf("the page has the commands %q", lines)
	}
	create, repair := lines[0][1], "yes | "+lines[1][1]+" && "+lines[2][1]

	s := newSite(t, lab.Spec{Nodes: 3, SizeBytes: 128 << 20})
	one, two := s.boot("g1", Features{LVM: true}), s.boot("g2", Features{LVM: true})
	for _, m := range []*Machine{one, two} {
		s.run(m, fmt.Sprintf(`hostname %s; mkdir -p /etc/lvm /run/lvm /run/lock/lvm
for c in vgcreate vgchange vgremove vgs lvcreate lvchange; do ln -s lvm /sbin/$c; done
echo 'activation { udev_sync = 0 udev_rules = 0 monitoring = 0 } devices { obtain_device_list_from_udev = 0 }
global { system_id_source = "uname" }' > /etc/lvm/lvm.conf`, m.spec.Name)+found("e7.1"))
	}
	expect := func(m *Machine, script, want string) {
		t.Helper()
		if got := strings.TrimSpace(s.run(m, script)); got != want {
			t.Fatalf("%s# %s\nprints %q, not %q", m.spec.Name, script, got, want)
		}
	}
	const (
		boot  = "vgchange -aay > /dev/null 2>&1 || true; ls /sys/block | grep -c dm- || true"
		sees  = "vgs --noheadings -o name,systemid,autoactivation 2> /dev/null"
		disk  = "lvcreate -y -L 16M -n vm-1-disk-0 guests && lvchange -an guests/vm-1-disk-0"
		start = "lvchange -aey guests/vm-1-disk-0"
	)

	// Without the options both things go wrong, and the repair helps.
	s.lvm(one, "vgcreate guests /dev/etherd/e7.1 && "+disk)
	expect(two, sees, "")
	expect(one, boot, "1")
	s.lvm(one, repair+" && vgchange -an guests")
	expect(two, sees, "guests")
	expect(one, boot, "0")
	expect(two, boot, "0")

	s.lvm(one, "vgremove -f guests && "+create+" && "+disk)
	expect(two, sees, "guests")
	expect(two, boot, "0")
	s.lvm(one, start+" && mkfs.ext4 -q /dev/guests/vm-1-disk-0 && mount /dev/guests/vm-1-disk-0 /mnt")
	must(t, s.lab.Do(lab.FaultKill, s.owner()))
	s.lvm(two, "lvcreate -y -L 16M -n vm-2-disk-0 guests")
	sum := s.run(one, "head -c 4000000 /dev/urandom > /mnt/data; md5sum < /mnt/data")
	s.lvm(one, "umount /mnt && lvchange -an guests/vm-1-disk-0")
	s.lvm(two, start+" && mount /dev/guests/vm-1-disk-0 /mnt")
	expect(two, "md5sum < /mnt/data", sum)
	expect(one, boot, "0")
}

// lvm runs a command of LVM, and logs it with what it printed.
func (s *site) lvm(m *Machine, command string) {
	s.t.Helper()
	began := time.Now()
	out, err := m.Run(within(s.t, 3*time.Minute), command)
	s.t.Logf("%s after %.1f s# %s\n%s", m.spec.Name, time.Since(began).Seconds(), command, out)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, s.run(m, "dmesg | tail"))
	}
}
