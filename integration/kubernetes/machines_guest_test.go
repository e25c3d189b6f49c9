package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"time"

	"clade/integration/guest"
	"clade/integration/need"
)

// guestHost is the only host with a kernel of its own, and so with nvme-tcp and dm-crypt.
const guestHost = "h5"

// startKubelet does for the guest what init.sh does for the other hosts. The disk is moved over the
// initramfs, because runc cannot start containers from a plain chroot.
const startKubelet = `
echo 0 >/proc/sys/kernel/randomize_va_space # QEMU translates code again at each new address
echo never >/sys/kernel/mm/transparent_hugepage/enabled # they are slow to clear
ip link add lan type bridge
ip link set eth0 master lan
for link in lo eth0 lan; do ip link set $link up; done
ip address add 10.96.1.5/16 dev lan
mount -o noinit_itable /dev/vda /mnt
cd /mnt
mount --bind /dev dev
mount --bind /sys sys
export CLADE_KUBERNETES=/cache PATH=$PATH:/cache/debian/usr/bin
setsid unshare -mpf sh -ec 'mount -t proc proc proc; mount --move . /; exec chroot . host.sh h5' \
	>cache/logs/h5 2>&1 </dev/null &`

// bootGuest adds guestHost to the cluster until the test ends.
func (m *machines) bootGuest() *guest.Machine {
	need.Program(m, "qemu-system-x86_64", "qemu-system-x86")
	image := &guest.Image{}
	m.must(json.Unmarshal([]byte(m.sh("cat $CLADE_KUBERNETES/guest.json")), image))
	disk := m.run + guestHost + ".disk"
	m.sh(fmt.Sprintf("./guest-disk.sh %s %s/../lib/modules", disk, filepath.Dir(image.Kernel)))
	vm, err := guest.Boot(m.Context(), guest.Spec{Image: image, Dir: m.run + "../logs", Name: guestHost, MiB: 1536,
		Space: "switches", Nics: []guest.Nic{{Bridge: "lan", MTU: 1500}}, Disk: "cache=unsafe,file=" + disk})
	m.must(err)
	m.Cleanup(func() {
		if m.Failed() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(m.Context()), time.Minute)
			defer cancel()
			m.Log(vm.Run(ctx, "dmesg | tail -n 20; cd /mnt/cache/logs; tail -n 20 h5 h5.pods/pods/*/*/*"))
		}
		m.must(vm.Close())
		m.sh("kubectl delete --ignore-not-found node " + guestHost)
	})
	_, err = vm.Run(m.Context(), startKubelet)
	m.must(err)
	return vm
}

func (m *machines) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}
