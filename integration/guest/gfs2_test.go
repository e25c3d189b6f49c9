package guest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/wait"
)

func TestTheGuideToGFS2OverAoE(t *testing.T) { testGFS2(t, overAoE) }

func TestTheGuideToGFS2OverNVMe(t *testing.T) { testGFS2(t, overNVMe) }

func testGFS2(t *testing.T, protocol string) {
	s := newSharedSite(t, "o2cb ocfs2 lvm2-monitor pacemaker")
	hosts, options := s.connectFencedHosts(protocol, 3)
	s.followGFS2Guide(hosts, options)
	s.fenceFrozenHost(hosts)
}

// When Linux replays a journal, it updates the counters for df without their lock, and keeps the
// block cached. If another host updates them next, that update is later overwritten, and fsck
// reports it. So the hosts do not update them periodically, and the replaying host goes first.
const (
	rareStatfs        = "statfs_quantum=3600"
	statfsAfterReplay = `if dmesg -c | grep 'Updated master statfs'; then
		echo 1 > /sys/fs/gfs2/db:shared/statfs_sync
	fi`
)

// followGFS2Guide lengthens corosync's timeout, because an emulated guest may pause for seconds.
func (s *sharedSite) followGFS2Guide(hosts []*sharedHost, options string) {
	guide := s.page("gfs2").With("10.0.2.", "10.79.0.",
		"version: 2", "version: 2\ntoken: 12000", "mkfs.gfs2", "echo y | mkfs.gfs2", "noatime", "noatime,"+rareStatfs)
	s.each(guide.Script("corosync.conf"), hosts...)
	s.each(options+guide.Script("dlm.conf"), hosts...)
	s.each(guide.Script("mkfs"), hosts[0])
	s.each(guide.Script("fstab"), hosts...)
	s.countUnderLock(hosts...)
}

// fenceFrozenHost freezes one of three writing hosts, and kills the volume's owner when dlm starts
// the fence agent. The host thaws, and all nodes restart while it still tries to write.
func (s *sharedSite) fenceFrozenHost(hosts []*sharedHost) {
	t := s.t
	survivors, victim := hosts[:2], hosts[2]
	s.each(startWriter, hosts...)
	s.awaitFiles(hosts...)
	// GFS2 leaves the first 64 KiB unused. Writes there need no lock, so only the fence stops them.
	const probeIsBlank = "dd if=/dev/clade/shared bs=32k count=1 iflag=direct | cmp -n 32768 - /dev/zero"
	must(t, victim.m.Start(t.Context(), Load{Name: "probe", Kind: "probe", Path: victim.device(), Bytes: 32 << 10}))
	s.each("while "+probeIsBlank+"; do sleep 1; done", hosts[0])

	s.each(pauseWatchdog, victim)
	owner := s.owner()
	must(t, victim.m.Freeze())
	s.each("(journalctl -fu dlm 2>&1 &) | grep -m1 'fence request 3'", hosts[0])
	must(t, s.lab.Do(lab.FaultKillAll, owner))
	s.each(verifyFiles("/srv", victim), survivors...) // this waits for the victim's locks
	s.each(`dd if=/dev/zero of=/dev/clade/shared bs=32k count=1 oflag=direct
		md5sum /srv/db3/* > /run/fenced; journalctl -u dlm -o short-precise | grep fence`, hosts[0])
	must(t, s.lab.Do(lab.FaultRestart, owner))
	s.healthy()

	// If their corosyncs met again, dlm on each side would race to evict the other.
	s.each("ip route add blackhole 10.79.0.13", survivors...)
	must(t, victim.m.Thaw())
	victim.awaitRefusal()
	s.restartNodes(survivors)
	s.each(stopWriter, survivors...)
	s.each(statfsAfterReplay, survivors...)
	verify := verifyFiles("/srv", hosts...)
	s.each(verify+"md5sum /srv/db3/* | cmp - /run/fenced\n"+probeIsBlank, hosts[0])

	s.each(resumeWatchdog, victim)
	victim.awaitReset("was fenced")
	s.each("ip route del blackhole 10.79.0.13", survivors...)
	s.reboot(victim)
	s.each(verify, victim)
	s.countUnderLock(hosts...)

	s.each(s.page("gfs2").Script("systemctl kill"), victim)
	victim.awaitReset("was fenced")
	s.countUnderLock(survivors...)
	s.each(statfsAfterReplay, survivors...)
	s.each("umount /srv", survivors...)
	s.each("fsck.gfs2 -n /dev/clade/shared", hosts[0])
}

// awaitRefusal waits until the volume has refused a write. The AoE driver retries it indefinitely.
func (h *sharedHost) awaitRefusal() {
	if h.protocol == overAoE {
		must(h.t, h.follow("until dmesg | grep -m1 'aoe: error packet from 7.1'; do sleep 1; done"))
		return
	}
	wait.Until(h.t, "a write gets a reservation conflict", func() bool {
		seen, err := h.m.Take(within(h.t, time.Minute), "probe")
		must(h.t, err)
		return strings.Contains(fmt.Sprint(seen.Errors), syscall.EBADE.Error())
	})
	must(h.t, h.m.Pause(h.t.Context(), true)) // failing writes would keep a core busy
	must(h.t, h.follow(`while sleep 2; do echo late | dd of=/dev/clade/shared bs=4k conv=sync oflag=direct || :
		done > /dev/null 2>&1 &
		fence_clade --via reservation --volumes shared -o off -n db1 2>&1 | grep 'is not registered'
		fence_clade --via reservation --volumes shared -o on -n db3 2>&1 | grep 'was fenced'
		fence_clade -o check | grep 'has to restart'`))
}

// restartNodes restarts one node after the other, while the hosts write.
func (s *sharedSite) restartNodes(hosts []*sharedHost) {
	for _, n := range s.lab.Nodes {
		s.clade("drain " + n.Name)
		must(s.t, s.lab.Do(lab.FaultKill, n.Name))
		s.awaitFiles(hosts...)
		must(s.t, s.lab.Do(lab.FaultRestart, n.Name))
		wait.NoError(s.t, func() error {
			_, err := s.lab.Run(s.t.Context(), 0, []string{"drain", "--undo", n.Name, "--dir", s.lab.DataDir(n.Name)})
			return err
		})
		s.healthy()
	}
}
