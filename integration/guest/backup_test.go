package guest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"clade/integration/lab"
)

const nasHelpers = `set -x
serve_nfs() { echo tcp 2049 > /proc/fs/nfsd/portlist; echo 2 > /proc/fs/nfsd/threads; }
mount_nfs() { mount -t nfs4 -o vers=4.2,addr=127.0.0.1,soft,timeo=20,retrans=1 127.0.0.1:/ /mnt/nas; }
await() { until eval "$1"; do kill -0 $job; sleep 1; done 2> /dev/null; }
`

// nasSetup makes a guest both a cluster of one node and its own NAS.
const nasSetup = `ip link set lo up
cat /dev/vda > /bin/clade
chmod +x /bin/clade
mkdir -p /srv /mnt/nas /mnt/old /tmp/files /var/tmp /var/lib/nfs/v4recovery
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
mkfs.ext4 -q /dev/vdc
mount /dev/vdc /srv
chown 1000 /srv
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -i -o rw,fsid=0,no_subtree_check,all_squash,anonuid=1000 127.0.0.1:/srv
rpc.mountd -F -N 3 > /dev/null 2>&1 &
echo -3 > /proc/fs/nfsd/versions
echo 10 | tee /proc/fs/nfsd/nfsv4gracetime /proc/fs/nfsd/nfsv4leasetime
serve_nfs
mount_nfs

clade init --san none --nvme 127.0.0.1:4420 --advertise 127.0.0.1:7770 --node n1 --disk /dev/vdb
sed -i '` + longLease + `' /var/lib/clade/config.toml
while :; do clade serve || sleep 1; done > /tmp/log 2>&1 &
head -c 3000000 /dev/urandom > /tmp/files/report
mkfs.ext4 -q -d /tmp/files /tmp/image 8M
clade status --wait
clade host add self --nqn nqn.2026-01.com.example:self --no-auth --from 127.0.0.1
clade volume create db --size 8MiB --thin --attach self
clade initiator write --nvme 127.0.0.1:4420 --nqn nqn.2026-01.com.example:self db \
	--depth 1 --timeout 5m < /tmp/image
clade backup repository add nas /mnt/nas/clade --key-file /tmp/key --mbps 0.2`

// nasFaults restarts the server during an upload, and then removes the mount for a while. The
// kernel may block a request instead of failing it, so there is no message to wait for.
const nasFaults = `clade backup create db &
job=$!
await 'ls /srv/clade/*/*/part-*'
echo 0 > /proc/fs/nfsd/threads
sleep 15
serve_nfs
umount -l /mnt/nas
sleep 30
[ -z "$(ls /mnt/nas)" ]
mount_nfs
wait $job
clade backup verify`

const nasConnect = `clade backup connect db --transport nbd > /tmp/device &
job=$!
await '[ -s /tmp/device ]'
cmp $(cat /tmp/device) /tmp/image
mount $(cat /tmp/device) /mnt/old
cmp /mnt/old/report /tmp/files/report
rm /mnt/old/report
umount /mnt/old
kill $job
wait $job
[ -z "$(ls /var/tmp)$(cat /sys/block/nbd*/pid 2> /dev/null)" ]`

// TestBackupOnNFS backs up to the kernel's NFS server through a restart and a lost mount, and reads
// the backup through the kernel's NBD driver.
func TestBackupOnNFS(t *testing.T) {
	needLong(t)
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SizeBytes: 8 << 20})
	must(t, s.lab.Do(lab.FaultKillAll, lab.AllNodes)) // the guest needs only the lab's namespace
	disks := []string{filepath.Join(s.dir, "disk"), filepath.Join(s.dir, "export")}
	for _, path := range disks {
		must(t, os.WriteFile(path, nil, 0o600))
		must(t, os.Truncate(path, 256<<20))
	}
	m, err := Boot(within(t, 15*time.Minute), Spec{Image: imageWith(t, Features{Node: true, NFS: true}),
		Drive: built(t), Disks: disks, Dir: s.dir, Name: "nas", Space: s.lab.SANNamespace(), MiB: 2048})
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	for _, script := range []string{nasSetup, nasFaults, nasConnect} {
		t.Log(s.run(m, nasHelpers+script))
	}
}
