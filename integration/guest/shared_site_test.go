package guest

import (
	"context"
	"crypto/md5"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/integration/lab"
	"clade/integration/manual"
	"clade/integration/wait"
)

// The titles in docs/hosts/shared-volumes.md end with these names.
const (
	overAoE  = "AoE"
	overNVMe = "NVMe/TCP"
)

// sharedSANBridge extends the SAN into the router's namespace, where the guests run.
const sharedSANBridge = "brsan"

// sharedSite is a lab with the volume of docs/hosts/shared-volumes.md.
type sharedSite struct {
	*site
	masked string // units that only the other guides need
}

// sharedHost is a Debian guest with an IP network on eth0, and the SAN on eth1.
type sharedHost struct {
	*installed
	number   int
	name     string
	protocol string
}

func newSharedSite(t *testing.T, masked string) *sharedSite {
	if !*debian {
		t.Skip("takes up to ten minutes: -guest.debian")
	}
	s := &sharedSite{newDefaultSite(t, lab.Spec{NVMe: true, SizeBytes: 384 << 20}), masked}
	_, err := output(t.Context(), "", "sh", "-ec", `ip -n $1 link add $2 mtu 9000 up type bridge
		ip -n $1 link add san mtu 9000 master $2 up type veth peer guests mtu 9000 netns $3
		ip -n $3 link set guests master $4 up`,
		"sh", s.lab.RouterNamespace(), sharedSANBridge, s.lab.SANNamespace(), s.lab.SANBridge(0))
	must(t, err)
	s.clade("volume delete e7.1 --yes")
	s.onNode(s.page("shared-volumes").With("1TiB", "384MiB").Script("volume create"))
	return s
}

func (s *sharedSite) page(name string) manual.Text { return manual.Page(s.t, "docs/hosts/"+name+".md") }

func (s *sharedSite) onNode(script string) {
	for line := range strings.Lines(script) {
		s.clade(strings.TrimPrefix(line, "clade "))
	}
}

// prepareHost names the system on disk $0, and masks the units in $2. It also removes what only
// costs boot time, but keeps everything that belongs to the guides' packages.
const prepareHost = `mkdir $0.mnt; mount -o loop $0 $0.mnt
install -D -t $0.mnt/usr/share/clade ../../cmd/clade/package/fence_clade_check
cd $0.mnt
echo $1 > etc/hostname
ln -s /usr/local/sbin/clade usr/sbin/fence_clade
systemctl --root=$PWD mask $2 ifupdown-pre
find usr/lib/udev/rules.d usr/lib/systemd/system-generators usr/lib/systemd/system-shutdown \
	usr/lib/systemd/system/*.wants etc/systemd/system/*.wants ! -type d |
	grep -vE 'udev-default|storage|99-systemd|fstab|sysv|journald|udevd|modules-load|sysctl|remote-fs|networking' |
	grep -vE 'agent|pacemaker|watchdog|corosync|dlm|fs2|lvm|-dm|blk-avail' | xargs rm
echo 'interval = 10' >> etc/watchdog.conf
rm -rf etc/ssl/certs # parsing them would make each HTTPS request of the fence agent time out
echo dm_mod > etc/modules
printf 'Storage=volatile\nReadKMsg=no\n' >> etc/systemd/journald.conf
cd /; umount $0.mnt`

// connectHosts boots a host for each protocol, and connects the volume as the manual says.
func (s *sharedSite) connectHosts(protocols ...string) (hosts []*sharedHost) {
	for i, protocol := range protocols {
		h := &sharedHost{number: i + 1, name: fmt.Sprint("db", i+1), protocol: protocol}
		own := &site{t: s.t, lab: s.lab, dir: filepath.Join(s.dir, h.name)}
		must(s.t, os.Mkdir(own.dir, 0o700))
		h.installed = own.install("gfs2-utils", "dlm-controld", "corosync", "ocfs2-tools",
			"pacemaker", "pacemaker-cli-utils", "pcs", "resource-agents", "watchdog")
		_, err := output(s.t.Context(), "", "unshare", "--mount", "sh", "-ec", prepareHost, h.disk, h.name, s.masked)
		must(s.t, err)
		s.t.Cleanup(h.logEvidence)
		hosts = append(hosts, h)
	}
	s.powerOn("basic", hosts...) // the guides start what they need
	connect := map[*sharedHost]string{}
	for _, h := range hosts {
		address := fmt.Sprint("10.79.0.1", h.number)
		steps := s.page("shared-volumes").
			With("db1", h.name, "10.0.2.11", address, "10.0.1.11", "10.78.0.1", "52:54:00:00:00:01", h.m.mac(1)).
			Section("Connect each host over " + h.protocol)
		s.onNode(steps.Script("host add"))
		network := strings.Replace(nvmeNetwork, "10.79.0.10", address, 1) + "; ip link set eth1 mtu 9000 up"
		connect[h] = fmt.Sprintf("printf '\\tup %s\\n' >> /etc/network/interfaces\n", network) +
			"systemctl start basic.target networking\n" + steps.Script("host connect")
	}
	s.parallel(hosts, func(h *sharedHost) error { return h.follow(connect[h]) })
	return hosts
}

// connectFencedHosts is connectHosts for the fence agent. It also returns the commands that set the
// agent's options.
func (s *sharedSite) connectFencedHosts(protocol string, count int) (hosts []*sharedHost, options string) {
	steps := s.page("shared-volumes").Section("Prepare each host for fencing").With("10.0.0.", "10.78.0.")
	options = steps.Script("via=reservation") + "\n"
	storeToken := ""
	if protocol == overAoE {
		for n := 1; n <= 3; n++ {
			s.reconfigure(fmt.Sprint("n", n), "\n[admin]\n", fmt.Sprintf("\n[admin]\nhttps = '10.78.0.%d:7772'\n", n))
		}
		token := s.clade(strings.TrimPrefix(steps.Script("token create"), "clade "))
		storeToken = "echo " + token + " > /etc/clade.token\n"
		options = steps.Script("token_file=") + "\n"
	}
	hosts = s.connectHosts(slices.Repeat([]string{protocol}, count)...)
	s.each(steps.Script("watchdog.d")+"\n"+storeToken+options+steps.Script("action=monitor"), hosts...)
	return hosts, options
}

// These keep a fenced host running for a while. The lock waits for a check that has begun.
const (
	pauseWatchdog  = "kill -STOP $(cat /run/watchdog.pid); sleep 2; flock /run/fence_clade true"
	resumeWatchdog = "(sleep 2; kill -CONT $(cat /run/watchdog.pid)) > /dev/null 2>&1 &"
)

// awaitReset waits until the guest resets, which ends QEMU, and checks the cause on its console.
func (h *sharedHost) awaitReset(cause string) {
	began := time.Now()
	select {
	case <-h.m.exit:
	case <-time.After(5 * time.Minute):
		h.t.Fatalf("%s does not reset:\n%s", h.name, h.m.console())
	}
	if !strings.Contains(h.m.console(), cause) {
		h.t.Fatalf("%s has reset without %q:\n%s", h.name, cause, h.m.console())
	}
	h.t.Logf("%s has reset after %.0f s", h.name, time.Since(began).Seconds())
	must(h.t, h.m.Close())
	h.m = nil
}

func (s *sharedSite) parallel(hosts []*sharedHost, do func(*sharedHost) error) {
	s.t.Helper()
	var all errgroup.Group
	for _, h := range hosts {
		all.Go(func() error { return do(h) })
	}
	must(s.t, all.Wait())
}

// each runs a script on the hosts simultaneously.
func (s *sharedSite) each(script string, hosts ...*sharedHost) {
	s.t.Helper()
	s.parallel(hosts, func(h *sharedHost) error { return h.follow(script) })
}

// fewerKernelTasks saves emulated CPU time: it disables tracing, and coalesces timers.
const fewerKernelTasks = "highres=off transparent_hugepage=never audit=0 nowatchdog initcall_blacklist=" +
	"btf_module_init,ftrace_check_for_weak_functions,trace_eval_init,tracer_init_tracefs,init_kprobe_trace,init_ima"

// hostClock tells a guest the TSC's frequency. On a busy host, the guest fails to calibrate it, and
// would use the slow HPET. Only in a virtual machine does /proc/cpuinfo show that frequency.
func hostClock() string {
	info, _ := os.ReadFile("/proc/cpuinfo") // without it, the guest calibrates
	mhz := regexp.MustCompile(`(?s)cpu MHz\s*: (\d+)\.(\d{3}).* hypervisor `).FindSubmatch(info)
	if mhz == nil {
		return ""
	}
	return fmt.Sprintf(" tsc=reliable tsc_early_khz=%s%s", mhz[1], mhz[2])
}

// powerOn boots the hosts into a systemd target.
func (s *sharedSite) powerOn(target string, hosts ...*sharedHost) {
	args := fmt.Sprintf("systemd.unit=%s.target %s %s", target, fewerKernelTasks, LeanArgs(hostClock()))
	s.parallel(hosts, func(h *sharedHost) (err error) {
		h.m, err = Boot(within(s.t, 20*time.Minute), Spec{Image: &h.system.Image, Dir: h.dir, Name: h.name,
			Space: s.lab.RouterNamespace(), Nics: []Nic{{lab.HostBridge, 9000}, {sharedSANBridge, 9000}},
			Disk: "cache=unsafe,file=" + h.disk, Append: args})
		return err
	})
}

// reboot shuts the hosts down, boots them, and waits for their mounts.
func (s *sharedSite) reboot(hosts ...*sharedHost) {
	for _, h := range hosts {
		h.off()
	}
	s.powerOn("default", hosts...)
	s.each("until findmnt /srv; do sleep 5; done", hosts...)
}

func (h *sharedHost) device() string {
	if h.protocol == overAoE {
		return "/dev/clade/e7.1"
	}
	return "/dev/clade/shared"
}

// follow runs commands of a guide. Guests reach no mirror, so their packages are in the image.
func (h *sharedHost) follow(script string) error {
	script = strings.NewReplacer("/dev/clade/shared", h.device(), "apt install", "dpkg-query -W",
		"host_id = 1", fmt.Sprint("host_id = ", h.number)).Replace(script)
	began := time.Now()
	out, err := h.m.Run(within(h.t, 10*time.Minute), script)
	h.t.Logf("%s, %.0f s# %s\n%s", h.name, time.Since(began).Seconds(), script, out)
	return err
}

func (h *sharedHost) logEvidence() {
	if h.t.Failed() && h.m != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		h.t.Log(h.m.Run(ctx, "journalctl -b -n 40"))
	}
}

// startWriter writes numbered files. It reports each synced file on the console, where the test can
// read that even if the guest is frozen.
const startWriter = `host=$(hostname); mkdir /srv/$host; cd /srv/$host; sync
(
	n=1
	until [ -e /run/stop ]; do
		seq ${n}0000 ${n}1999 > $n; sync $n .
		echo "synced $n." > /dev/console
		n=$((n + 1)); sleep 2
	done
	rm /run/stop
) > /dev/kmsg 2>&1 &`

// stopWriter also fails if the kernel has logged a failed write or a damaged file system.
const stopWriter = `touch /run/stop; while [ -e /run/stop ]; do sleep 1; done
! dmesg | grep -E '\(WRITE|withdr|EXT4-fs error|OCFS2: ERROR'`

var syncedLine = regexp.MustCompile(`(?s).*synced (\d+)\.`)

// synced returns the number of files that the host's writer has synced.
func (h *sharedHost) synced() (n int) {
	console, err := os.ReadFile(h.m.ConsolePath())
	must(h.t, err)
	if last := syncedLine.FindSubmatch(console); last != nil {
		n, _ = strconv.Atoi(string(last[1]))
	}
	return n
}

// awaitFiles waits until each host has written a whole further file.
func (s *sharedSite) awaitFiles(hosts ...*sharedHost) {
	s.t.Helper()
	before := map[*sharedHost]int{}
	for _, h := range hosts {
		before[h] = h.synced()
	}
	for _, h := range hosts {
		wait.Until(s.t, h.name+" writes files", func() bool { return h.synced() >= before[h]+2 })
	}
}

// verifyFiles returns a script that checks all files which the hosts have synced so far.
func verifyFiles(mountPoint string, hosts ...*sharedHost) string {
	script := "echo 1 > /proc/sys/vm/drop_caches\n"
	for _, h := range hosts {
		count := h.synced()
		sum := md5.New()
		for n := 1; n <= count; n++ {
			for line := range 2000 {
				fmt.Fprintln(sum, n*10000+line)
			}
		}
		script += fmt.Sprintf("cd %s/%s; cat $(seq %d) | md5sum | grep %x\n", mountPoint, h.name, count, sum.Sum(nil))
	}
	return script
}

// writeThroughFailover kills the volume's owner while the hosts write, and calls a function before
// it restarts that node.
func (s *sharedSite) writeThroughFailover(hosts []*sharedHost, meanwhile func()) {
	s.each(startWriter, hosts...)
	s.awaitFiles(hosts...)
	owner := s.owner()
	must(s.t, s.lab.Do(lab.FaultKillAll, owner))
	meanwhile()
	s.awaitFiles(hosts...)
	must(s.t, s.lab.Do(lab.FaultRestart, owner))
	s.each(stopWriter, hosts...)
	s.healthy()
}

// countUnderLock has all hosts of a cluster file system increment one counter.
func (s *sharedSite) countUnderLock(hosts ...*sharedHost) {
	// On OCFS2, a host can get EEXIST without O_EXCL if another creates the file simultaneously.
	s.each("echo 0 > /srv/count; touch /srv/lock", hosts[0])
	s.each(`for i in $(seq 10); do flock /srv/lock sh -c 'read n < /srv/count; echo $((n + 1)) > /srv/count'; done`,
		hosts...)
	s.each(fmt.Sprintf("grep -x %d /srv/count", 10*len(hosts)), hosts...)
}
