package guest

import (
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
)

func TestTheGuideToPacemakerOverAoE(t *testing.T) { testPacemaker(t, overAoE) }

func TestTheGuideToPacemakerOverNVMe(t *testing.T) { testPacemaker(t, overNVMe) }

// startPacemaker has a long timeout, because an emulated guest may pause for seconds.
const startPacemaker = `cat > /etc/corosync/corosync.conf <<EOF
totem {
  version: 2
  cluster_name: db
  token: 20000
}
quorum {
  provider: corosync_votequorum
  two_node: 1
}
nodelist {
$(for n in 1 2; do printf 'node {\nname: db%s\nnodeid: %s\nring0_addr: 10.79.0.1%s\n}\n' $n $n $n; done)
}
EOF
systemctl restart corosync pacemaker
` + awaitBothOnline

const (
	awaitBothOnline = "until crm_mon -1 | grep 'Online: . db1 db2'; do sleep 15; done"
	awaitMount      = "until findmnt /srv; do sleep 5; done"

	// Pacemaker would wait out its timeout for an unfencing that the reset interrupts.
	slowGuests = `crm_attribute --type op_defaults --name timeout --update 180s
crm_attribute --name stonith-timeout --update 180s
crm_attribute --name stonith-max-attempts --update 1`

	// A clean stop would hang in the lost file system.
	restartPacemaker = `systemctl kill --signal=KILL pacemaker corosync || :
systemctl stop pacemaker corosync
ip route del blackhole 10.79.0.12
systemctl start corosync pacemaker`
)

func testPacemaker(t *testing.T, protocol string) {
	s := newSharedSite(t, "o2cb ocfs2 lvm2-monitor dlm")
	hosts, options := s.connectFencedHosts(protocol, 2)
	db1, db2 := hosts[0], hosts[1]
	// The delay makes db1 lose a split.
	guide := s.page("access").With("pcmk_reboot_action=off", "pcmk_reboot_action=off pcmk_delay_base=db2:40s",
		"fstype=ext4", "fstype=ext4 --disabled")
	s.each(startPacemaker, hosts...)
	s.each(slowGuests+"\n"+options+guide.Script("stonith create"), db1)
	s.each(guide.Script("mkfs")+`
		crm_resource --resource srv --move --node db1
		crm_resource --resource srv --meta --delete-parameter target-role
		`+awaitMount, db1)
	s.addAndRetireVolume(hosts) // Pacemaker unfences a host again only if a resource may run there
	s.each(awaitMount+"; crm_resource --resource srv --clear", db1)
	s.writeThroughFailover(hosts[:1], func() {})

	s.each(pauseWatchdog+`
		(set +e; while sleep 4; do date >> /srv/dirty; mktemp -d -p /srv; done) > /dev/null 2>&1 &
		ip route add blackhole 10.79.0.12`, db1)
	s.each(awaitMount+"\n"+startWriter, db2)
	s.awaitFiles(db2)
	s.each(restartPacemaker, db1)
	// Unfencing is not repeated before the next change, and may come before db1's fencer is ready.
	s.each(`for try in $(seq 99); do
			grep 'may still hold old writes' /var/log/pacemaker/pacemaker.log && break
			[ $((try % 12)) != 0 ] || crm_attribute --node db1 --name try --update $try || :
			sleep 5
		done
		[ $try != 99 ]`, db1)
	s.each("until grep 'Unfencing of db1.*failed' /var/log/pacemaker/pacemaker.log; do sleep 5; done", db2)
	s.each(options+`printf '%s\n' action=status plug=db1 $options | fence_clade | grep OFF`, db2)
	s.awaitFiles(db2)
	s.each(stopWriter, db2)
	verify := verifyFiles("/srv", hosts...)
	s.each(resumeWatchdog, db1)
	db1.awaitReset("was fenced")
	s.each(verify+`cd /; until crm_mon -1 | grep 'OFFLINE: . db1'; do sleep 10; done
		crm_resource --resource srv --move --node db1`, db2)

	s.reboot(db1)
	s.each(verify, db1)
	s.each(guide.Script("stonith fence"), db2)
	db1.awaitReset("was fenced")
	s.each(awaitMount+"\n"+verify, db2)
	s.each(`crm_resource --resource srv --meta --set-parameter target-role --parameter-value Stopped
		while findmnt /srv; do sleep 2; done
		e2fsck -fn /dev/clade/shared`, db2)
	s.outlastOutage(hosts[1:])
}

// addAndRetireVolume follows the guide with a second volume, whose detach must reset no host.
func (s *sharedSite) addAndRetireVolume(hosts []*sharedHost) {
	guide, removal := s.page("access"), s.page("shared-volumes").Section("Remove a volume").With(" db3", "")
	s.clade("volume create logs --slot 2 --size 16MiB --attach db1,db2")
	disconnect := removal.Script("host disconnect")
	if hosts[0].protocol == overAoE {
		token := s.clade("token create both --role fence --volumes shared,logs")
		s.each("echo "+token+" > /etc/clade.token; clade host connect -i eth1 e7.2 --persistent", hosts...)
		disconnect = strings.Replace(disconnect, "logs", "e7.2", 1)
	} else {
		s.each("clade host connect logs --nvme 10.78.0.1 --persistent", hosts...)
	}
	s.each(guide.Section("Add a volume").Script("stonith update")+"; crm_resource --wait", hosts[0])
	s.each("until grep -r logs /run/fence_clade; do sleep 5; done", hosts...)
	s.each(guide.Section("Remove a volume").Script("stonith update"), hosts[0])
	s.each(disconnect, hosts...)
	s.onNode(removal.Script("volume detach"))
	s.each("fence_clade -o check; sleep 25; systemctl is-active watchdog", hosts...) // it checks every 10 s
	s.clade("volume delete logs --yes")
}

// outlastOutage pauses all nodes for longer than the watchdog daemon tolerates a slow test.
func (s *sharedSite) outlastOutage(hosts []*sharedHost) {
	for _, n := range s.lab.Nodes {
		must(s.t, s.lab.Do(lab.FaultStop, n.Name))
	}
	time.Sleep(130 * time.Second)
	for _, n := range s.lab.Nodes {
		must(s.t, s.lab.Do(lab.FaultCont, n.Name))
	}
	s.healthy()
	s.each("systemctl is-active watchdog; until fence_clade -o check; do sleep 2; done", hosts...)
}
