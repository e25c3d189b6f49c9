package csi

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"clade/integration/lab"
	"clade/integration/wait"
)

// failOverAndLosePower kills the owner of a volume, and once another node has the volume, cuts the
// power of all nodes.
func (s *site) failOverAndLosePower(id string) {
	s.t.Helper()
	s.healthy()
	owner := s.status(id).OwnerName
	must(s.t, s.lab.Do(lab.FaultPowerLoss, owner))
	must(s.t, lab.Await(within(s.t), s.lab, "another node has the volume", func(st *lab.NodeStatus) bool {
		for _, v := range st.Volumes {
			if v.Serial == id {
				return v.Active && v.OwnerName != "" && v.OwnerName != owner
			}
		}
		return false
	}))
	for _, n := range s.lab.Nodes {
		if n.Name != owner {
			must(s.t, s.lab.Do(lab.FaultPowerLoss, n.Name))
		}
	}
	for _, n := range s.lab.Nodes {
		must(s.t, s.lab.Do(lab.FaultRestart, n.Name))
	}
	s.healthy()
}

// One file system belongs to a host that 'clade host connect' has set up, and one to a claim.
func TestFileSystemsSurviveTheTrash(t *testing.T) {
	t.Parallel()
	s := newSiteWith(t, lab.Spec{DiskBytes: lab.SmallDiskBytes, VolatileCache: true})
	c, h := connector{s}, s.host("h1")

	serial, dir := filepath.Base(s.dir), filepath.Join(s.dir, "mnt")
	s.clade("volume", "create", "db", "--slot", "77", "--size", "32MiB", "--serial", serial)
	s.clade("volume", "trash", "1h", "--volume", "db")
	const connect = "connect -i san0 --transport nbdfuse e7.77"
	t.Cleanup(func() {
		syscall.Unmount(dir, syscall.MNT_DETACH)
		c.try("disconnect e7.77 --force")
	})
	sum := c.sh(fmt.Sprintf(`mkfs.ext4 -q %[1]s; mkdir %[2]s; mount %[1]s %[2]s
		head -c 4000000 /dev/urandom > %[2]s/file; md5sum < %[2]s/file; umount %[2]s`, c.run(0, connect), dir))
	c.run(0, "disconnect e7.77")
	s.clade("volume", "delete", "db", "--yes")
	if out, err := c.try(connect + " --timeout 1s"); err == nil {
		t.Fatalf("a host has connected a volume in the trash: %s", out)
	}

	claim := s.volume("claim", "ext4", oneNode)
	claim.parameters = map[string]string{"trashPeriod": "soon"}
	refused(t, claim.create(), codes.InvalidArgument, "trashPeriod")
	claim.parameters = map[string]string{"trashPeriod": "7d", "protected": "true"}
	s.patiently(claim.create)
	claim.bring(h)
	claim.write(h, 0, "precious")
	claim.take(h)
	refused(t, claim.remove(), codes.FailedPrecondition, "is protected")
	s.clade("volume", "protect", "csi-claim", "off")
	s.patiently(claim.remove)
	s.patiently(claim.remove) // a repetition must not purge it
	refused(t, claim.attach(h), codes.NotFound, "no volume")
	listed, err := s.api().ListVolumes(within(t), &spec.ListVolumesRequest{})
	if err != nil || len(listed.GetEntries()) > 0 {
		t.Fatalf("the driver lists %v: %v", listed, err)
	}
	successor := s.volume("claim", "ext4", oneNode) // its class has no trash
	s.patiently(successor.create)
	s.patiently(successor.remove)
	if successor.id == claim.id || s.status(successor.id) != nil {
		t.Fatalf("a new claim of the same name was %s, and is left as %+v", successor.id, s.status(successor.id))
	}

	s.failOverAndLosePower(serial)
	s.clade("volume", "undelete", "db")
	s.clade("volume", "undelete", "csi-claim")
	s.failOverAndLosePower(claim.id)

	now := c.sh(fmt.Sprintf("e2fsck -fn %[1]s > /dev/null 2>&1; mount %[1]s %[2]s; md5sum < %[2]s/file; umount %[2]s",
		c.run(0, connect), dir))
	if now != sum {
		t.Errorf("the file had the sum %s, and now has %s", sum, now)
	}
	claim.bring(h)
	claim.holds(h, 0, "precious")
	claim.take(h)
}

// A host that still has the volume keeps its subsystem's name, so it can reconnect.
func TestAnNVMeAttachmentSurvivesTheTrash(t *testing.T) {
	t.Parallel()
	s := newNVMeSite(t)
	s.restartController(s.storeSecret(nvmeSecret))
	h := &host{id: fmt.Sprintf("w@nqn.2026-01.clade.csi:%032x", 1)}
	v := s.volume("claim", "block", oneNode)
	v.parameters = map[string]string{"trashPeriod": "1h"}
	s.patiently(v.create)
	v.on(h, v.attach)
	device, err := v.login(h, nvmeSecret)
	must(t, err)
	data := fmt.Appendf(nil, "%4096s", "precious")
	must(t, device.Write(within(t), 0, data))
	nqn := s.status(v.id).NVMe[0].NQN

	s.clade("volume", "delete", "csi-claim", "--yes", "--force")
	wait.Until(t, "the attachment has ended", func() bool { return len(s.status(v.id).NVMe) == 0 })
	s.clade("volume", "undelete", "csi-claim")
	device, err = v.login(h, nvmeSecret)
	must(t, err)
	got := make([]byte, len(data))
	must(t, device.Read(within(t), 0, got))
	if now := s.status(v.id).NVMe[0].NQN; string(got) != string(data) || now != nqn {
		t.Errorf("subsystem %s has become %s, or its data has changed", nqn, now)
	}
}
