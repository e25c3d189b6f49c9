package guest

import (
	"slices"
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/integration/lab"
)

// TestHostConnectPersistent follows a volume on a Debian host without the aoe module, from
// 'clade host connect --persistent' to 'clade host disconnect'.
func TestHostConnectPersistent(t *testing.T) {
	if !*debian {
		t.Skip("takes ten minutes: -guest.debian")
	}
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SizeBytes: 32 << 20, Slots: 3})
	awaitAllocated := func(what string, ok func(bytes uint64) bool) {
		t.Helper()
		if err := lab.Await(within(t, 2*time.Minute), s.lab, what, func(st *lab.NodeStatus) bool {
			return slices.ContainsFunc(st.Volumes, func(v report.VolumeStatus) bool {
				return v.Address == "e7.2" && v.Space != nil && ok(v.Space.UsedBytes)
			})
		}); err != nil {
			t.Fatal(err)
		}
	}
	s.clade("volume delete e7.2 --yes")
	s.clade("volume create --slot 2 --size 128MiB --thin")
	i := s.install()
	i.on()
	defer func() {
		if t.Failed() && i.m != nil {
			const evidence = "set +e; ps -eo pid,stat,wchan:20,args | tail -n 30; " +
				"journalctl -n 60 -u 'clade-volume-*'; dmesg | tail -n 30; timeout 20 clade host devices"
			out, _ := i.m.Run(within(t, time.Minute), evidence)
			t.Log(out)
		}
	}()
	i.sh(`
[ $(clade host connect -i eth0 e7.3 --persistent) = /dev/clade/e7.3 ]; clade host devices | grep 'aoe.*connected'
[ $(readlink -f /dev/clade/e7.3) = /dev/etherd/e7.3 ]`)
	s.clade("volume grow e7.3 --size 48MiB")
	i.eventually(2*time.Minute, "[ $(blockdev --getsize64 /dev/clade/e7.3) = 50331648 ]")
	i.sh(`
clade host disconnect e7.3; rmmod aoe; echo 'install aoe /bin/false' > /etc/modprobe.d/no-aoe.conf
clade host connect -i eth0 e7.1 | grep /dev/nbd; clade host connect -i eth0 e7.2
[ $(clade host connect -i eth0 e7.2 --persistent) = /dev/clade/e7.2 ]
clade host connect -i eth0 e7.3 --persistent --transport nbdfuse
for mount in 'e7.2 /srv' 'e7.3 /mnt'; do
	set -- $mount; mkfs.ext4 -q /dev/clade/$1
	echo "/dev/clade/$mount ext4 _netdev,nofail,x-systemd.device-timeout=infinity 0 0" >> /etc/fstab
	systemctl daemon-reload; mount $2; echo unsynced > $2/file
done
clade host devices; [ ! -e /sys/module/aoe ]
if clade host disconnect e7.2; then exit 1; fi`)

	t.Log("a reboot while the cluster is down")
	i.off()
	i.shelf(false)
	i.on()
	i.sh("clade host devices | grep 'e7.2.*waiting' && ! clade host devices | grep e7.1")
	i.shelf(true)
	i.eventually(5*time.Minute, "grep -q unsynced /srv/file && grep -q unsynced /mnt/file")

	ctx := within(t, 30*time.Minute)
	must(t, i.m.Start(ctx, Load{Name: "files", Kind: "files", Path: "/srv/files", Bytes: 16 << 20, Seed: 7}))
	progresses := func() {
		t.Helper()
		i.sh("dd if=/dev/urandom of=/srv/probe bs=64k count=64 conv=fsync")
		first, err := i.m.Take(ctx, "files")
		must(t, err)
		for m := first; m.Operations < first.Operations+5; time.Sleep(200 * time.Millisecond) {
			m, err = i.m.Take(ctx, "files")
			must(t, err)
			if errs := append(first.Errors, m.Errors...); len(errs) > 0 {
				t.Fatal(errs)
			}
		}
	}
	t.Log("the program is replaced, as by an upgrade of the package")
	i.sh(`
servers() { systemctl show -p MainPID 'clade-volume-*' | sort; }
before=$(servers); cd /usr/local/sbin; cp clade clade.new; mv clade.new clade; systemctl daemon-reload
clade host connect -i eth0 e7.2; clade host connect -i eth0 e7.3; [ "$(servers)" = "$before" ]`)
	for _, fault := range []string{"kill -s KILL", "kill -s KILL", "restart"} {
		progresses()
		i.sh("systemctl " + fault + " clade-volume-e7.2")
	}
	progresses()

	t.Log("an outage that is longer than the kernel's request timeout")
	i.shelf(false)
	time.Sleep(45 * time.Second)
	i.shelf(true)
	progresses()
	i.sh("journalctl -b -u clade-volume-e7.2")

	s.clade("volume grow e7.2 --size 256MiB")
	i.eventually(2*time.Minute, "[ $(blockdev --getsize64 /dev/clade/e7.2) = 268435456 ]")
	i.sh("resize2fs /dev/clade/e7.2")
	progresses()
	s.stopLoad(ctx, i.m, "files")
	i.sh("! dmesg | grep 'I/O error' && umount /srv && e2fsck -fn /dev/clade/e7.2 && mount /srv")

	t.Log("discard")
	i.sh("rm -r /srv/files; yes | dd of=/srv/large bs=1M count=64 iflag=fullblock conv=fsync")
	awaitAllocated("the file is allocated", func(bytes uint64) bool { return bytes >= 64<<20 })
	i.sh("rm /srv/large; sync; fstrim -v /srv")
	awaitAllocated("the file's space is free", func(bytes uint64) bool { return bytes < 48<<20 })

	t.Log("nbdfuse: growth, and a killed server")
	s.clade("volume grow e7.3 --size 64MiB")
	i.eventually(2*time.Minute, "[ $(blockdev --getsize64 /dev/clade/e7.3) = 67108864 ]")
	i.sh("echo synced > /mnt/file; sync /mnt/file; systemctl kill -s KILL clade-volume-e7.3")
	i.eventually(2*time.Minute, "clade host devices | grep 'e7.3.*failed'")
	i.sh(`
umount /mnt; clade host connect -i eth0 e7.3; mount /mnt; grep -x synced /mnt/file
umount /mnt; clade host disconnect e7.3; [ -z "$(losetup)" ]`)

	t.Log("a fence")
	s.clade("host add other --mac 02:00:00:00:02:01")
	s.clade("volume attach e7.2 other --force")
	i.eventually(2*time.Minute, "clade host devices | grep 'e7.2.*failed'")
	i.sh(`
if dd if=/dev/zero of=/srv/late bs=4k count=1 conv=fsync; then exit 1; fi
umount /srv; clade host disconnect e7.2; clade host devices | grep 'No volume'
[ -z "$(ls -d /dev/clade/e7.2 /etc/systemd/system/clade-volume-* /sys/block/nbd*/pid 2> /dev/null)" ]`)
}
