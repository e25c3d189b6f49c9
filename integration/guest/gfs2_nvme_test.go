package guest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"clade/integration/lab"
)

// dlmConf follows docs/hosts/shared-volumes.md.
const dlmConf = `device clade /usr/sbin/fence_clade volumes=e7.1 token_file=/etc/clade.token api=https://10.78.0.1:7772
connect clade node=1 plug=g1
connect clade node=2 plug=g2
unfence clade
`

// TestGFS2OverNVMe: dlm_controld connects each guest with fence_clade, and fences one that hangs.
func TestGFS2OverNVMe(t *testing.T) {
	needLong(t)
	s := newSite(t, lab.Spec{Nodes: 3, SizeBytes: 128 << 20, NVMe: true, NoSAN: true})
	token := s.enableAPI()
	image := imageWith(t, Features{GFS2: true, NVMe: true})
	boot := func(number int) *Machine {
		name := fmt.Sprint("g", number)
		nqn := "nqn.2026-01.example:" + name
		s.clade("host add " + name + " --no-auth --from 10.79.0.0/24 --nqn " + nqn)
		m, err := Boot(within(t, 15*time.Minute), Spec{Image: image, Drive: built(t), Dir: s.dir, Name: name,
			Space: s.lab.RouterNamespace(), Nics: []Nic{{lab.HostBridge, s.lab.Spec.MTU}}})
		must(t, err)
		t.Cleanup(func() {
			if t.Failed() {
				ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
				defer cancel()
				t.Log(m.Run(ctx, "dmesg | tail -n 40; tail -n 20 /var/log/dlm_controld/* /run/clade-host/follow/log"))
			}
			must(t, m.Close())
		})
		s.run(m, gfs2Setup(number)+fmt.Sprintf(`ip link set eth0 up
ip addr add 10.79.0.1%d/24 dev eth0; ip route add 10.78.0.0/24 via %s
mkdir /etc/nvme; echo %s > /etc/nvme/hostnqn; echo %s > /etc/clade.token; printf '%s' > /etc/dlm/dlm.conf
ln -s /bin/clade /usr/sbin/fence_clade; corosync`, number, lab.HostGateway, nqn, token, dlmConf))
		return m
	}
	const mount = "mount -t gfs2 -o noatime /dev/nvme?n1 /mnt"
	one, two := boot(1), boot(2)
	s.gfs2Join(one)
	s.gfs2Join(two)
	s.run(one, "mkfs.gfs2 -q -O -p lock_dlm -t clade:vol -j 2 -J 8 /dev/nvme?n1 && "+mount)
	s.run(two, mount)
	must(t, two.Start(within(t, time.Minute), Load{Name: "files", Kind: "files", Path: "/mnt/of2", Bytes: 4 << 20}))
	s.awaitOperations(two, 10)
	owner := s.owner()
	must(t, s.lab.Do(lab.FaultKill, owner))
	s.run(one, "dd if=/dev/urandom of=/mnt/of1 bs=64k count=4 conv=fsync")
	s.awaitOperations(two, 10)
	must(t, s.lab.Do(lab.FaultRestart, owner))
	s.healthy()
	s.expectNotLogged(two, "(WRITE", "withdr")

	must(t, two.Freeze())
	before := s.run(one, "echo survivor > /mnt/of2/mine || exit; "+sums) // this needs the frozen guest's locks
	s.run(one, "printf '%s\\n' action=status plug=g2 $(head -n 1 /etc/dlm/dlm.conf) | fence_clade | grep OFF")
	must(t, two.Thaw())
	s.run(two, "! dd if=/dev/zero of=$(ls /dev/nvme?n1) bs=1M count=1 oflag=direct")
	must(t, two.Close())
	two = boot(2)
	s.gfs2Join(two)
	s.run(two, mount)
	for _, m := range []*Machine{two, one} {
		if after := s.run(m, sums); after != before {
			t.Errorf("%s sees other files:\n%s\n\n%s", m.spec.Name, before, after)
		}
		s.run(m, "umount /mnt")
	}
	s.expectNotLogged(one, "(WRITE", "withdr")
	t.Log(s.run(one, "fsck.gfs2 -n /dev/nvme?n1"))
}
