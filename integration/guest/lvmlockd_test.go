package guest

import "testing"

// TestTheGuideToSharedLVM: a host of each protocol has a logical volume, and mounts it at boot. Its
// lock survives a failover, and expires after a detach has reset the host.
func TestTheGuideToSharedLVM(t *testing.T) {
	s := newSharedSite(t, "corosync dlm o2cb ocfs2 pacemaker watchdog")
	hosts := s.connectHosts(overNVMe, overAoE)
	db1, db2 := hosts[0], hosts[1]
	guide := s.page("shared-lvm").With("100G", "32M")
	s.each(guide.Script("host_id"), hosts...)
	s.each(guide.Script("vgcreate"), db2) // with the 4 KiB blocks of NVMe, the locks take 1 GiB
	s.each(guide.Script("enable lvmlocks"), hosts...)
	s.each(guide.Script("lvcreate"), db1)
	s.each(guide.With("db1", "db2", "data", "other").Script("lvcreate"), db2)

	const lockedOut = `for command in 'lvchange -aey' 'lvchange -asy' 'lvremove -y'; do
		$command vg/data 2>&1 | grep 'LV locked by other host'; done`
	s.writeThroughFailover(hosts, func() { s.each(lockedOut, db2) })
	verify := verifyFiles("/mnt", db1) + verifyFiles("/srv", db2)
	s.reboot(hosts...)
	s.each("wdmd --dump | grep sanlock_lvm_vg", hosts...) // the watchdog guards the locks

	s.onNode(guide.Script("volume detach"))
	s.each(lockedOut, db2)
	s.each("until lvchange -aey vg/data; do sleep 2; done", db2)
	select {
	case <-db1.m.exit:
	default:
		t.Fatal("db2 has the lock, and db1 has not reset")
	}
	s.each(guide.Script("--deltag"), db2)
	s.each(verify, db2)
	s.each("umount /mnt /srv; e2fsck -fn /dev/vg/data; e2fsck -fn /dev/vg/other", db2)
}
