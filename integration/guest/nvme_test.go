package guest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/nvme/targettest"
	"clade/integration/need"
	"clade/integration/nvmehost/nvmetest"
	"clade/integration/wait"
)

const (
	nvmeHostID      = "5f0c1a52-7d0e-4c59-9a55-0123456789ab"
	nvmeHostNQN     = "nqn.2014-08.org.nvmexpress:uuid:" + nvmeHostID
	nvmeGateway     = "10.0.2.2" // QEMU forwards it to the loopback interface of its namespace
	nvmeVolumeBytes = 32 << 20
)

// nvmeSite is a guest and three NVMe targets, which keep their volume in memory.
type nvmeSite struct {
	*site

	targets *nvmetest.Cluster
	guest   *Machine
	capture string
}

// TestNVMeConformance: Linux and nvme-cli work with the NVMe/TCP target.
func TestNVMeConformance(t *testing.T) {
	needLong(t)
	need.Namespaces(t)
	needPrograms(t, tools)
	// This kind of key is hashed with the host's name before use.
	key, err := nvme.ParseKey(strings.Replace(nvme.NewKey([32]byte{1}).Reveal(), ":00:", ":01:", 1))
	must(t, err)
	for kernel, a := range map[Kernel]target.Attachment{
		Linux61:  {HostNQN: nvmeHostNQN, From: netip.MustParsePrefix("127.0.0.0/8")}, // it cannot authenticate
		Linux612: {HostNQN: nvmeHostNQN, Key: key},
	} {
		t.Run(string(kernel), func(t *testing.T) {
			s := newNVMeSite(t, kernel, a)
			s.connectAll(a.Key)
			s.writeAndDiscard()
			s.failOver()
			s.grow()
			// Linux does not retry a readahead, so a failover may log a failed read.
			s.expectNotLogged(s.guest, "(WRITE", "(DISCARD)", "Buffer I/O error", "EXT4-fs error", "Call Trace")
			s.detach()
			must(t, s.guest.Close())
			s.targets.Dissect(t, s.capture, "Discovery", "Identify", "Write", "Read", "Dataset")
		})
	}
}

func newNVMeSite(t *testing.T, kernel Kernel, a target.Attachment) *nvmeSite {
	img := imageWith(t, Features{Kernel: kernel, NVMe: true})
	dir := need.ShortDir(t, "cn-")
	s := &nvmeSite{site: &site{t: t, dir: dir}, capture: filepath.Join(dir, "nvme.pcap")}
	space := filepath.Base(dir)
	inNewNamespace(t, space, func() { s.targets = nvmetest.Start(t, targettest.New(3, nvmeVolumeBytes, a)) })
	s.targets.Advertise(netip.MustParseAddr(nvmeGateway))
	network := []string{"-netdev", "user,id=n,ipv6=off", "-device", "virtio-net-pci,netdev=n,romfile=",
		"-object", "filter-dump,id=d,netdev=n,file=" + s.capture}
	var err error
	s.guest, err = Boot(within(t, 15*time.Minute), Spec{Image: img, Dir: dir, Name: "nv", Space: space, QEMU: network})
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.guest.console())
		}
		must(t, s.guest.Close())
	})
	s.sh(`ip link set eth0 up; ip addr add 10.0.2.15/24 dev eth0
		mkdir /etc/nvme; echo %s > /etc/nvme/hostnqn; echo %s > /etc/nvme/hostid`, nvmeHostNQN, nvmeHostID)
	return s
}

// inNewNamespace runs a function in a network namespace that has only a loopback interface.
func inNewNamespace(t *testing.T, name string, do func()) {
	_, err := output(t.Context(), "", "ip", "netns", "add", name)
	must(t, err)
	t.Cleanup(func() { must(t, netns.DeleteNamed(name)) })
	_, err = output(t.Context(), "", "ip", "-n", name, "link", "set", "lo", "up")
	must(t, err)
	runtime.LockOSThread() // after a failure, the thread ends with the test
	home, err := netns.Get()
	must(t, err)
	defer home.Close()
	space, err := netns.GetFromName(name)
	must(t, err)
	defer space.Close()
	must(t, netns.Set(space))
	do()
	must(t, netns.Set(home))
	runtime.UnlockOSThread()
}

func (s *nvmeSite) sh(format string, args ...any) string {
	s.t.Helper()
	return s.run(s.guest, "set -e; "+fmt.Sprintf(format, args...))
}

func (s *nvmeSite) await(script, want string) {
	s.t.Helper()
	get := func() string { return s.sh("sleep 0.2; echo $(%s)", script) }
	wait.For(s.t, script+" prints "+want, get, func(got string) bool { return got == want })
}

func (s *nvmeSite) connectAll(key nvme.Key) {
	connect := fmt.Sprintf("nvme connect-all -t tcp -a %s -s %d", nvmeGateway, s.targets.Addresses[1].Port())
	if !key.IsZero() {
		s.sh("%s || true; %[1]s -S %s || true", connect, nvme.NewKey([32]byte{2}).Reveal())
		s.await("ls /sys/class/nvme", "")
		connect += " -S " + key.Reveal()
	}
	s.sh("%s", connect)
	s.await("cat /sys/block/nvme*/ana_state | sort", "inaccessible inaccessible optimized")
	s.await("ls /dev | grep -c nvme.n1", "1")
	s.sh("ln -s /dev/nvme?n1 /dev/volume")
	s.await("cd /sys/block/nvme?n1/queue; cat max_hw_sectors_kb discard_max_bytes", "64 1073741824")
}

// writeAndDiscard looks at the volume's memory, which shows an error that reads would mirror.
func (s *nvmeSite) writeAndDiscard() {
	sum := s.sh(`head -c 1048576 /dev/urandom > /tmp/data
		dd if=/tmp/data of=/dev/volume bs=1M seek=1 oflag=direct 2> /dev/null; sha256sum /tmp/data`)
	var want []byte
	s.targets.Do(func(c *targettest.Cluster) { want = bytes.Clone(c.Data) })
	if !strings.HasPrefix(sum, fmt.Sprintf("%x", sha256.Sum256(want[1<<20:2<<20]))) {
		s.t.Fatal("the volume does not hold what was written")
	}
	s.sh("/sbin/blkdiscard -f -o 1025K -l 300K /dev/volume; /sbin/blkdiscard -f -z -o 1500K -l 200K /dev/volume")
	clear(want[1025<<10:][:300<<10])
	clear(want[1500<<10:][:200<<10])
	s.targets.Do(func(c *targettest.Cluster) {
		if !bytes.Equal(c.Data, want) {
			s.t.Error("discard and Write Zeroes have not cleared exactly their ranges")
		}
	})
}

// failOver takes the volume from each owner while a request waits there, and kills the last one.
func (s *nvmeSite) failOver() {
	s.sh("mkfs.ext4 -q /dev/volume; mount /dev/volume /mnt")
	for _, next := range []int{1, 0, 2} {
		var owner *targettest.Node
		s.targets.Do(func(c *targettest.Cluster) {
			owner = c.Nodes[c.Owner]
			owner.Limited = true
		})
		s.sh("(cp /tmp/data /mnt/copy%d; sync; echo %[1]d > /tmp/done) > /dev/null 2>&1 &", next)
		wait.Until(s.t, "a request waits at the owner", func() (waits bool) {
			s.targets.Do(func(*targettest.Cluster) { waits = len(owner.Waiting) > 0 })
			return waits
		})
		if next == 2 {
			s.targets.Kill(0)
		}
		s.targets.Do(func(c *targettest.Cluster) {
			c.Move(next)
			owner.Limited = false
		})
		s.await("cat /tmp/done", fmt.Sprint(next))
	}
}

func (s *nvmeSite) grow() {
	s.targets.Do(func(c *targettest.Cluster) { c.Grow(nvmeVolumeBytes) })
	s.await("cat /sys/block/nvme?n1/size", fmt.Sprint(2*nvmeVolumeBytes/512))
	s.sh(`resize2fs /dev/volume; fstrim /mnt; umount /mnt; e2fsck -fn /dev/volume
		mount /dev/volume /mnt; for i in 0 1 2; do cmp /tmp/data /mnt/copy$i; done; umount /mnt`)
}

func (s *nvmeSite) detach() {
	s.targets.Do(func(c *targettest.Cluster) {
		c.Volume.Attachments = nil
		c.Publish()
	})
	s.sh("! dd if=/tmp/data of=/dev/volume bs=4k count=1 oflag=direct")
	s.sh("nvme disconnect-all")
	s.await("ls /sys/class/nvme", "")
}
