package guest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"clade/cluster/core/nvme"
	"clade/integration/lab"
	"clade/integration/manual"
	"clade/integration/wait"
)

const (
	nvmeConnect      = "clade host connect db --transport nvme --nvme 10.78.0.2"
	nvmeWaitingWrite = "(" + nvmeWrite + " || echo failed) > /tmp/write 2> /dev/null &"
)

// TestNVMeWithHostConnect follows a volume from 'clade host connect' to 'clade host disconnect'.
func TestNVMeWithHostConnect(t *testing.T) {
	s := newNVMeSite(t, Linux612, lab.Spec{NoSAN: true})
	defer s.logEvidence()
	key := s.attachGuest(nvmeHostNQN, "")
	s.sh("echo %s > /tmp/wrong; echo %s > /etc/nvme/hostkey", nvme.NewKey([32]byte{2}).Reveal(), key)
	s.refused(nvmeConnect+" --key-file /tmp/wrong", "rejects this host's key")
	page := manual.Page(t, "docs/hosts/nvme.md").With("10.0.1.11", "10.78.0.2")
	s.sh("[ -b \"$(%s)\" ]", page.Script("clade host connect db"))
	s.awaitPaths()
	s.await("cd /sys/class/nvme/nvme1; cat reconnect_delay kato ctrl_loss_tmo; stat -c %a dhchap_secret", "1 2 off 600")
	s.mountAndProbe()
	if *long {
		s.silentFaults()
	}
	s.addFiles()
	s.failOwner("the owner is paused", lab.FaultCont, lab.FaultStop)
	s.failOwner("the owner is killed", lab.FaultRestart, lab.FaultKill)
	if *long {
		s.resetPath()
		s.refused("clade host connect db --key-file /tmp/wrong", "rejects this host's key")
		s.replaceKey()
		s.restartAll()
		s.killAll()
		s.growAndTrim()
	}
	s.verify()
	s.reattach()
	if *long {
		s.replaceNode()
	}
	s.sh("clade host disconnect db; [ ! -e /run/clade-host/follow ]")
	s.await("ls /sys/class/nvme", "")
	s.dissect()
}

func (s *nvmeSite) silentFaults() {
	for range 3 {
		s.failOwner("the owner loses all links", lab.FaultHeal, lab.FaultCutCluster, lab.FaultCutHosts)
		s.failOwner("the owner is paused", lab.FaultCont, lab.FaultStop)
	}
	s.t.Log(s.sh("cd /run/clade-host/follow; grep 'a node has failed' log; ! grep 'reset the paths' log"))
	s.failOwner("the owner loses its link to the hosts", lab.FaultHeal, lab.FaultCutHosts)
}

// killAll leaves one node without a quorum for longer than a login may wait.
func (s *nvmeSite) killAll() {
	s.measure("all nodes are killed, and have no quorum for 10 s", func() {
		must(s.t, s.lab.Do(lab.FaultKillAll, lab.AllNodes))
		must(s.t, s.lab.Do(lab.FaultRestart, "n1"))
		time.Sleep(10 * time.Second)
		must(s.t, s.lab.Do(lab.FaultRestart, lab.AllNodes))
	})
	s.healthy()
	s.awaitPaths()
}

// resetPath imitates a kernel that cannot abort connections.
func (s *nvmeSite) resetPath() {
	s.sh("rmmod tcp_diag")
	s.failOwner("the owner is paused, and the host has to reset its path", lab.FaultCont, lab.FaultStop)
	s.t.Log(s.sh("grep 'reset the paths' /run/clade-host/follow/log"))
}

// replaceKey follows the manual, while the volume is in use.
func (s *nvmeSite) replaceKey() {
	page := manual.Page(s.t, "docs/hosts/nvme.md").Section("Replace a key").With("web1", "web")
	s.sh("echo %s > /etc/nvme/hostkey", s.clade("host add web --replace --nqn "+nvmeHostNQN))
	s.sh("%s", page.Script("clade host connect"))
	wait.Until(s.t, "all connections use the new key", func() bool {
		return !strings.Contains(strings.Join(strings.Fields(s.clade("host show web")), " "), "with an old key")
	})
	s.clade(strings.TrimPrefix(page.Script("revoke-key"), "clade "))
	s.sh("clade host check")
}

// reattach: a fenced device keeps failing, until connect replaces it.
func (s *nvmeSite) reattach() {
	s.sh("mount -o ro /dev/nvme?n1 /mnt")
	s.detach()
	s.clade("volume attach db web --nvme")
	s.refused(nvmeWrite, "error writing")
	if *long {
		s.t.Log(s.sh("clade host devices | grep 'db.*nvme.*failed'"))
		s.refused("clade host check", "was detached")
		s.refused("clade host connect db", "is mounted at /mnt")
		s.refused("clade host disconnect db", "is mounted at /mnt")
	}
	s.sh("umount /mnt; e2fsck -fn $(clade host connect db); %s", nvmeWrite)
}

// replaceNode: the host finds the new node, and forgets the old one.
func (s *nvmeSite) replaceNode() {
	_, err := s.lab.Replace(within(s.t, 10*time.Minute), "n3")
	must(s.t, err)
	s.await("cut -d, -f1 /sys/class/nvme/*/address | sort", "traddr=10.78.0.1 traddr=10.78.0.2 traddr=10.78.0.4")
	s.awaitPaths()
	s.t.Log(s.sh("clade host check; clade host devices"))
}

// TestNVMeHostConnectWithoutAuthentication also has the refusals that depend on the kernel.
func TestNVMeHostConnectWithoutAuthentication(t *testing.T) {
	needLong(t)
	s := newNVMeSite(t, Linux61, lab.Spec{NoSAN: true})
	defer s.logEvidence()
	s.refused(nvmeConnect, "--nqn "+nvmeHostNQN)
	s.refused("clade host connect db --transport nvme", "Add the NVMe address")
	s.refused(nvmeConnect+":4421", "no node answers")
	s.sh("echo %s > /etc/nvme/hostkey", s.attachGuest(nvmeHostNQN, ""))
	s.refused(nvmeConnect, "kernel lacks NVMe authentication")
	s.clade("volume detach db web --force")
	s.clade("host remove web")
	s.attachGuest(nvmeHostNQN, nvmeNoAuth)

	t.Log("connect takes over from nvme-cli, while a node is down")
	must(t, s.lab.Stop("n3"))
	s.sh("nvme connect-all -t tcp -a 10.78.0.1 -s 4420 || true; clade host connect e7.1 --transport nvme")
	s.refused("clade host check", "no path to 10.78.0.3")
	must(t, s.lab.Do(lab.FaultRestart, "n3"))
	s.healthy()
	s.awaitPaths()
	s.mountAndProbe()
	s.failOwner("the owner loses all links", lab.FaultHeal, lab.FaultCutCluster, lab.FaultCutHosts)
	s.addFiles()
	s.failOwner("the owner is paused", lab.FaultCont, lab.FaultStop)
	s.verify()

	t.Log("a detach during an outage fails waiting I/O")
	s.sh("ip route del 10.78.0.0/24; " + nvmeWaitingWrite)
	s.await("cat /sys/class/nvme/*/state", "connecting connecting connecting")
	s.clade("volume detach db web --force")
	s.sh("ip route add 10.78.0.0/24 via %s", lab.HostGateway)
	s.await("cat /tmp/write", "failed")
	s.clade("volume attach db web --nvme")
	s.clade("volume rename db renamed")
	s.sh("clade host connect db")

	t.Log("a forced disconnect ends I/O that waits for the cluster")
	must(t, s.lab.Do(lab.FaultKillAll, lab.AllNodes))
	s.sh(nvmeWaitingWrite)
	s.sh("clade host devices | grep 'db.*unreachable'; clade host disconnect db --force")
	s.await("cat /tmp/write", "failed")

	s.sh("rmmod nvme_tcp nvme_fabrics nvme_core")
	s.refused(nvmeConnect, "nvme-tcp cannot be loaded")
	s.sh("cd /modules; insmod nvme-core.ko multipath=N; insmod nvme-fabrics.ko; insmod nvme-tcp.ko")
	s.refused(nvmeConnect, "nvme_core.multipath=Y")
}

// TestNVMePersistent: Debian mounts a volume from fstab, even if it boots before the cluster.
func TestNVMePersistent(t *testing.T) {
	if !*debian {
		t.Skip("takes ten minutes: -guest.debian")
	}
	i := newDefaultNVMeLab(t, 2).install()
	i.on()
	i.sh(fmt.Sprintf("printf '\\tup %s\\n' >> /etc/network/interfaces; %[1]s; ! %s", nvmeNetwork, nvmeConnect))
	i.attachGuest(i.sh("cat /etc/nvme/hostnqn"), nvmeNoAuth)
	i.clade("volume rename e7.2 scratch")
	i.clade("volume attach scratch web --nvme")
	i.sh(`set -x; ` + nvmeConnect + `
vgcreate busy $(clade host connect scratch --transport nvme); lvcreate -l 1 busy # in use during the shutdown
[ $(clade host connect db --persistent) = /dev/clade/db ]; mkfs.ext4 -q /dev/clade/db
echo "/dev/clade/db /srv ext4 _netdev,nofail,x-systemd.device-timeout=infinity 0 0" >> /etc/fstab
systemctl daemon-reload; systemctl restart clade-nvme; mount /srv; echo unsynced > /srv/file`)
	i.offWithoutWaiting()
	i.shelf(false)
	i.on()
	const showLog = "journalctl -u clade-nvme || true; "
	i.sh(showLog + "clade host devices | grep 'db.*waiting' && ! clade host devices | grep scratch")
	i.shelf(true)
	i.eventually(5*time.Minute, showLog+"grep -q unsynced /srv/file && clade host check")
	i.sh(`set -x; umount /srv; clade host disconnect /dev/clade/db
[ -z "$(find /dev/clade/db /etc/clade-host/nvme/* /sys/class/nvme/* 2> /dev/null)" ]
[ -z "$(find /etc/systemd /run/systemd/system -name 'clade-nvme*')" ]; ! systemctl is-active clade-nvme`)
}
