package debian

import (
	"bytes"
	"crypto/rand"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/integration/need"
)

// bootWithUnit boots this computer's own systemd on an overlay of its root file system. That
// systemd knows the packaged units and no other service.
func (s *site) bootWithUnit() *machine {
	s.t.Helper()
	need.Program(s.t, "/lib/systemd/systemd", "systemd")
	need.Program(s.t, "losetup", "mount")
	// The overlay's changes must not be stored on the file system below it.
	dir := filepath.Join(s.dir, "n1")
	s.sh(`mkdir $0; mount -t tmpfs changes $0`, dir)
	s.t.Cleanup(func() { s.sh(`umount $0`, dir) })
	probe := `grep -qw cgroup2 /proc/mounts; losetup --find; cd $0; mkdir a b c
		unshare -m mount -t overlay -o lowerdir=/,upperdir=a,workdir=b overlay c`
	if out, err := exec.Command("sh", "-ec", probe, dir).CombinedOutput(); err != nil {
		need.Missing(s.t, "cgroup2, loop devices and an overlay of the root file system: "+string(out))
	}
	s.sh(`install -D $1 $0/usr/bin/clade; mkdir -p $0/units/clade.service.d; cd $0/units
		cp $2/clade.service $2/clade-backup-agent.service $2/clade-smart.* $2/postinstall.sh .
		install -D -t $0/usr/share/clade $2/clade-smart
		for target in default sysinit basic; do printf '[Unit]\nDefaultDependencies=no\n' >$target.target; done
		printf '[Service]\nStandardOutput=append:/unit.log\nStandardError=inherit\n' >clade.service.d/log.conf`,
		filepath.Join(dir, "changes"), need.Clade(s.t), s.sh(`realpath ../../cmd/clade/package`))
	m := s.start("n1", 2, "BASE=/",
		"INIT=SYSTEMD_UNIT_PATH=/units SYSTEMD_GENERATOR_PATH=/units/none /lib/systemd/systemd")
	m.run(`rm -rf /var/lib/clade; mkdir /var/lib/clade; sh /units/postinstall.sh`)
	return m
}

// ioCalls matches the system calls of disk I/O in the output of strace, and their results.
var ioCalls = regexp.MustCompile(
	`(?m)\b(cachestat|syscall_0x1c3|io_submit)(?:\(| resumed>).* = (\d|-1 EPERM|-1 ENOSYS)`)

// harmlessEPERM matches the calls that seem forbidden outside a sandbox, too. Go tries to poll
// regular files, which epoll refuses, and rt_sigreturn returns whatever a register held.
var harmlessEPERM = regexp.MustCompile(`epoll_ctl|rt_sigreturn`)

// ioPath writes to the volume e7.1, and returns the kinds of I/O calls that the running node makes
// for that. It fails the test if a system call is forbidden.
func (s *site) ioPath(m *machine) []string {
	s.t.Helper()
	m.run(untilHealthy)
	strace := m.command("sh", "-c", `exec strace -f -e raw=all -o /trace -p `+workerPid)
	m.run(`rm -f /trace`)
	must(s.t, strace.Start())
	m.run(`for i in $(seq 1200); do [ ! -s /trace ] || exit 0; sleep 0.1; done; exit 1`)
	data := make([]byte, 8<<20)
	rand.Read(data)
	write := exec.Command("ip", "netns", "exec", s.space,
		need.Clade(s.t), "initiator", "copy", "-i", "san", "-", "e7.1")
	write.Stdin = bytes.NewReader(data)
	if out, err := write.CombinedOutput(); err != nil {
		s.t.Fatalf("%v\n%s\n%s", err, out, m.run(`tail -n 40 /*.log; clade status || true`))
	}
	// Only long writes and background write-back call cachestat, and a busy machine may have done
	// neither yet.
	m.run(`for i in $(seq 150); do grep -qE 'cachestat|syscall_0x1c3' /trace && break; sleep 0.1; done`)
	m.run("kill " + workerPid) // it writes back all data, and exits
	must(s.t, strace.Wait())
	trace := m.run(`cat /trace`)
	for line := range strings.Lines(trace) {
		if strings.Contains(line, "= -1 EPERM") && !harmlessEPERM.MatchString(line) {
			s.t.Errorf("a system call is forbidden: %s", line)
		}
	}
	var calls []string
	for _, call := range ioCalls.FindAllStringSubmatch(trace, -1) {
		calls = append(calls, call[1]+strings.TrimLeft(call[2], "-0123456789"))
	}
	slices.Sort(calls)
	return slices.Compact(calls)
}

// TestNodeUnderThePackagedUnit runs one node first as a lab does, as root without a sandbox, and
// then under the packaged unit.
func TestNodeUnderThePackagedUnit(t *testing.T) {
	need.Namespaces(t)
	need.Program(t, "strace", "strace")
	s := newSite(t)
	m := s.bootWithUnit()
	m.run(`clade init --cluster lab --shelf 7 --node n1 --advertise 192.168.7.2:7770 --san eth1 --disk /dev/loop[0-9]*
		clade serve >/lab.log 2>&1 &
		` + untilHealthy + `; clade volume create --slot 1 --size 64MiB --layout 1+0 --access open`)
	inLab := s.ioPath(m)
	if !slices.Contains(inLab, "io_submit") {
		t.Fatalf("the lab node uses no asynchronous I/O: %q\n%s", inLab, m.run(`cat /lab.log`))
	}

	m.run(fakeSATADisk)
	// With Type=notify, the admin socket answers as soon as the start has returned.
	m.run(`systemctl start clade || { cat /unit.log; exit 1; }; clade status --json | grep -q '"pid"'`)
	m.run(untilSMARTReport)
	m.run(untilHealthy + "\n" + untilScheduledBackup)
	if inUnit := s.ioPath(m); !slices.Equal(inUnit, inLab) {
		t.Errorf("I/O calls under the unit: %q, in a lab: %q\n%s", inUnit, inLab, m.run(`cat /unit.log`))
	}
	t.Logf("I/O calls: %q", inLab)

	m.run(`systemctl stop clade; systemctl reset-failed
		sed -i "s/^listen = '.*/listen = 'nowhere:red'/" /var/lib/clade/config.toml
		if systemctl start clade; then exit 1; fi`)
	time.Sleep(2 * time.Second) // RestartSec is 1
	m.run(`systemctl is-failed clade; test $(grep -c 'listen: port .red' /unit.log) = 1`)
}

// fakeSATADisk adds a drive, and a smartctl that prints its own capabilities.
const fakeSATADisk = `mkdir /sys/block/sdz; echo 5 >/sys/block/sdz/diskseq
	printf '#!/bin/sh\ngrep CapEff /proc/self/status\n' >/usr/sbin/smartctl; chmod +x /usr/sbin/smartctl`

// untilSMARTReport checks that the node's unit starts the timer, that smartctl gets CAP_SYS_RAWIO
// and CAP_SYS_ADMIN, and that the node's user can read its report.
const untilSMARTReport = `report=/run/clade-smart/sdz-5.json
	for i in $(seq 600); do [ -e $report ] && break; sleep 0.1; done
	setpriv --reuid clade --regid clade --clear-groups grep 0000220000 $report ||
		{ cat $report; systemctl status clade-smart.timer clade-smart.service; exit 1; }`

// untilScheduledBackup checks that the node's unit starts the agent, and that the agent's sandbox
// sees a file system that is mounted later. Outside a container, systemd shares the mounts itself.
const untilScheduledBackup = `systemctl is-active clade-backup-agent
	mount --make-rshared /; systemctl restart clade-backup-agent
	pid=$(systemctl show -P MainPID clade-backup-agent)
	for i in $(seq 600); do grep -qx clade /proc/$pid/comm && break; sleep 0.1; done
	mkdir -p /mnt/nas; mount -t tmpfs nas /mnt/nas
	clade backup repository add nas /mnt/nas/clade --key-file /nas.key
	clade volume create small --size 1MiB --layout 1+0; clade backup schedule small --monthly 1
	for i in $(seq 600); do clade backup schedule | grep -q kept && exit; sleep 0.2; done
	clade backup schedule; systemctl status clade-backup-agent; exit 1`

// workerPid is a shell expression for the process id of the node's worker.
const workerPid = `$(clade status --json | sed -n 's/.*"pid": *\([0-9]*\).*/\1/p')`

const untilHealthy = `for i in $(seq 600); do clade status >/dev/null 2>&1 && break
	[ $i -lt 600 ] || clade status; sleep 0.2; done`
