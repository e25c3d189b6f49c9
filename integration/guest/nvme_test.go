package guest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/nvme"
	"clade/integration/lab"
	"clade/integration/manual"
	"clade/integration/nvmetest"
)

// TestNVMeWithNVMeCLI: a host with the manual's settings keeps ext4 intact through node faults.
func TestNVMeWithNVMeCLI(t *testing.T) {
	needLong(t)
	for _, kernel := range []Kernel{Linux61, Linux612} {
		t.Run(string(kernel), func(t *testing.T) {
			s := newNVMeSite(t, kernel, lab.Spec{})
			defer s.logEvidence()
			s.connectAll()
			s.compareWithAoE()
			s.mountAndProbe()
			for range 3 {
				s.failOwner("the owner is killed", lab.FaultRestart, lab.FaultKill)
				s.drainOwner()
			}
			s.addFiles()
			s.failOwner("the owner is killed", lab.FaultRestart, lab.FaultKill)
			s.failOwner("the owner is paused", lab.FaultCont, lab.FaultStop)
			s.restartAll()
			s.growAndTrim()
			s.verify()
			s.detach()
			s.sh("nvme disconnect-all")
			s.await("ls /sys/class/nvme", "")
			s.dissect()
		})
	}
}

func (s *nvmeSite) connectAll() {
	connect := manual.Page(s.t, "docs/hosts/nvme.md").With("10.0.1.11", s.lab.NVMeAddrs()[1].Addr().String()).
		Script("nvme connect-all")
	if s.kernel == string(Linux61) { // it cannot authenticate
		s.attachGuest(nvmeHostNQN, nvmeNoAuth)
	} else {
		// This kind of key is hashed with the host's name before use.
		key := strings.Replace(nvme.NewKey([32]byte{1}).Reveal(), ":00:", ":01:", 1)
		file := filepath.Join(s.dir, "key")
		must(s.t, os.WriteFile(file, []byte(key), 0o600))
		s.attachGuest(nvmeHostNQN, "--key-file "+file)
		s.sh("%s || true; %[1]s -S %s || true", connect, nvme.NewKey([32]byte{2}).Reveal())
		s.await("ls /sys/class/nvme", "")
		connect += " -S " + key
	}
	s.sh("%s", connect)
	s.awaitPaths()
	s.await("cd /sys/block/nvme?n1/queue; cat max_hw_sectors_kb discard_max_bytes", "64 1073741824")
	s.await("cat /sys/class/nvme/*/ctrl_loss_tmo", "off off off")
	s.await("cd /sys/class/nvme; cat */kato */reconnect_delay", "2 2 2 1 1 1")
	s.sh("echo 600 | tee /sys/class/nvme/*/ctrl_loss_tmo") // the kernel's default
	s.refused("clade host check", "ctrl_loss_tmo")
}

// compareWithAoE reads over the other protocol, which shows an error that NVMe reads would mirror.
func (s *nvmeSite) compareWithAoE() {
	ctx := within(s.t, 10*time.Minute)
	host, err := s.lab.OpenHost()
	must(s.t, err)
	defer host.Close()
	must(s.t, s.lab.AddAoEHost(ctx, "reader", []aoe.MAC{host.MAC()}))
	s.clade("volume attach db reader --shared")
	client, err := host.NewClient(initiator.Config{MAC: host.MAC(), Shelf: 7, Slot: 1})
	must(s.t, err)
	sum := s.sh(`head -c 1048576 /dev/urandom > /tmp/data
		dd if=/tmp/data of=$(ls /dev/nvme?n1) bs=1M seek=1 oflag=direct 2> /dev/null; sha256sum /tmp/data`)
	want := make([]byte, 3<<20)
	must(s.t, client.ReadAt(ctx, want, 0))
	if !strings.HasPrefix(sum, fmt.Sprintf("%x", sha256.Sum256(want[1<<20:2<<20]))) {
		s.t.Fatal("the volume does not hold what was written")
	}
	s.sh("/sbin/blkdiscard -f -o 1025K -l 300K /dev/nvme?n1; /sbin/blkdiscard -f -z -o 1500K -l 200K /dev/nvme?n1")
	clear(want[1025<<10:][:300<<10])
	clear(want[1500<<10:][:200<<10])
	got := make([]byte, len(want))
	must(s.t, client.ReadAt(ctx, got, 0))
	if !bytes.Equal(got, want) {
		s.t.Error("discard and Write Zeroes have not cleared exactly their ranges")
	}
}

func (s *nvmeSite) failOwner(what string, undo lab.Fault, faults ...lab.Fault) {
	var owner string
	s.measure(what, func() {
		owner = s.owner()
		for _, f := range faults {
			must(s.t, s.lab.Do(f, owner))
		}
	})
	must(s.t, s.lab.Do(undo, owner))
	s.healthy()
	s.awaitPaths()
}

func (s *nvmeSite) drainOwner() {
	ctx := within(s.t, 10*time.Minute)
	owner := s.owner()
	s.measure("the owner is drained", func() { must(s.t, s.lab.Drain(ctx, owner, false)) })
	must(s.t, s.lab.Drain(ctx, owner, true))
	s.healthy()
}

// restartAll waits only for what an operator sees, and not for the guest's paths.
func (s *nvmeSite) restartAll() {
	for i, node := range s.lab.NodeNames() {
		s.awaitMayStop(i)
		s.measure("rolling restart: "+node, func() { must(s.t, s.lab.Stop(node)) })
		must(s.t, s.lab.Do(lab.FaultRestart, node))
		s.healthy()
	}
}

func (s *site) awaitMayStop(i int) {
	must(s.t, lab.Await(within(s.t, 10*time.Minute), s.lab, "the next node may stop", func(st *lab.NodeStatus) bool {
		return i < len(st.Nodes) && st.Nodes[i].Stop != nil && st.Nodes[i].Stop.May
	}))
}

func (s *nvmeSite) growAndTrim() {
	s.measure("the volume grows", func() {
		s.clade(fmt.Sprintf("volume grow db --size %dB", 2*nvmeVolumeBytes))
		s.await("cat /sys/block/nvme?n1/size", fmt.Sprint(2*nvmeVolumeBytes/512))
	})
	s.sh("resize2fs /dev/nvme?n1; for i in 1 2; do head -c 8000000 /dev/vda; done > /mnt/large; sync")
	var allocated uint64
	awaitAllocated := func(what string, ok func() bool) {
		must(s.t, lab.Await(within(s.t, 5*time.Minute), s.lab, what, func(st *lab.NodeStatus) bool {
			if len(st.Volumes) == 0 || st.Volumes[0].Space == nil {
				return false
			}
			allocated = st.Volumes[0].Space.UsedBytes
			return ok()
		}))
	}
	awaitAllocated("the file is allocated", func() bool { return allocated > 16e6 })
	before := allocated
	s.sh("rm /mnt/large; sync; fstrim /mnt")
	awaitAllocated("fstrim has freed space", func() bool { return allocated < before })
}

const nvmeWrite = "dd if=/dev/zero of=$(ls /dev/nvme?n1) bs=512 count=1 oflag=direct"

func (s *nvmeSite) detach() {
	s.sh(nvmeWrite)
	s.clade("volume detach db web --force")
	s.refused(nvmeWrite, "error writing")
}

func (s *nvmeSite) dissect() {
	must(s.t, s.m.Close())
	nvmetest.Dissect(s.t, s.m.spec.Capture, s.lab.NVMeAddrs(), "Discovery", "Identify", "Write", "Read", "Dataset")
}
