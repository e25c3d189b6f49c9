package guest

import "testing"

// TestTheGuideToOCFS2: two hosts write through a failover, and mount at boot. A detached one
// resets.
func TestTheGuideToOCFS2(t *testing.T) {
	s := newSharedSite(t, "corosync dlm lvm2-monitor pacemaker watchdog")
	hosts := s.connectHosts(overAoE, overAoE)
	guide := s.page("ocfs2").With("10.0.2.", "10.79.0.")
	s.each(guide.Script("add-cluster"), hosts...)
	s.each(guide.Script("mkfs"), hosts[0])
	s.each(guide.Script("fstab"), hosts...)

	s.writeThroughFailover(hosts, func() { s.countUnderLock(hosts...) })
	verify := verifyFiles("/srv", hosts...)
	s.reboot(hosts...)
	s.each(verify, hosts...)

	s.onNode(guide.Script("volume detach"))
	hosts[1].awaitReset("fencing this system")
	s.countUnderLock(hosts[0])
	s.each(verify+"cd /; umount /srv", hosts[0])
	s.each("fsck.ocfs2 -fn /dev/clade/shared", hosts[0])
}
