package debian

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/wait"
)

//go:embed machine.sh
var machineScript string

// site holds a test's switches: lan, on which the machines have IP addresses, and san.
type site struct {
	t     *testing.T
	dir   string
	space string // network namespace of the switches
}

const sanMTU = 9000

func newSite(t *testing.T) *site {
	t.Helper()
	dir, err := os.MkdirTemp("", "cd-") //nolint:usetesting // short: network namespaces are named after it
	must(t, err)
	s := &site{t: t, dir: dir, space: strings.ToLower(filepath.Base(dir))}
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // in the directory for temporary files
	s.addSpace(s.space)
	s.sh(`ip -n $0 link add lan type bridge; ip -n $0 link set lan up; ip -n $0 link add san mtu $1 type bridge; ip -n $0 link set san up`, s.space, fmt.Sprint(sanMTU))
	return s
}

func (s *site) addSpace(name string) {
	s.t.Helper()
	s.sh(`ip netns add $0; ip -n $0 link set lo up`, name)
	s.t.Cleanup(func() { s.sh(`ip netns del $0`, name) })
}

// sh runs a script on this computer.
func (s *site) sh(script string, args ...string) string {
	s.t.Helper()
	out, err := exec.Command("sh", append([]string{"-ec", script}, args...)...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s %s: %v\n%s", script, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// machine is a Debian that runs.
type machine struct {
	t    *testing.T
	name string
	pid  string // of its first process
}

// boot starts a machine with a blank disk, a SAN interface, and a LAN address that also provides
// outside access.
func (s *site) boot(name, release string, number int) *machine {
	s.t.Helper()
	m := s.start(name, number, "BASE="+bare(s.t, release))
	m.run(`echo 'APT::Install-Recommends "false";' >/etc/apt/apt.conf.d/offline`) // it reaches no mirror
	return m
}

// start is boot with the variables BASE and INIT of machine.sh.
func (s *site) start(name string, number int, env ...string) *machine {
	s.t.Helper()
	space, dir := s.space+name, filepath.Join(s.dir, name)
	s.addSpace(space)
	for i, net := range []string{"lan", "san"} {
		s.sh(`ip -n $0 link add $1 type veth peer name $2 netns $3; mtu=$(ip netns exec $0 cat /sys/class/net/$4/mtu)
			ip -n $0 link set $1 mtu $mtu master $4 up; ip -n $3 link set $2 mtu $mtu up`, s.space, name+net, fmt.Sprintf("eth%d", i), space, net)
	}
	s.sh(`ip -n $0 addr add 192.168.7.$1/24 dev eth0; ip -n $0 route add default via 192.168.7.1`, space, fmt.Sprint(number))
	file := filepath.Join(s.dir, name+".disk")
	disk := s.sh(`truncate -s 200G $0; losetup --find --show $0`, file)
	s.t.Cleanup(func() { s.sh(`losetup --detach $0`, disk) })

	cmd := exec.Command("sh", "-c", machineScript)
	cmd.Env = append(append(os.Environ(), "NAME="+name, "DIR="+dir, "SPACE="+space, "DISKS="+disk), env...)
	var log bytes.Buffer // read when it has ended
	cmd.Stdout, cmd.Stderr = &log, &log
	must(s.t, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	m := &machine{t: s.t, name: name}
	s.t.Cleanup(func() {
		if m.pid != "" {
			out, _ := m.command("journalctl", "--no-pager", "--unit=clade").Output() // the machine may be off
			if err := lab.CheckLog(out); err != nil {
				s.t.Error(err)
			}
		}
		if s.t.Failed() && m.pid != "" {
			out, _ := m.command("journalctl", "--no-pager", "--lines=60", "--unit=clade").CombinedOutput() // for the reader of the failure only
			s.t.Logf("log of %s:\n%s", name, out)
		}
		_ = cmd.Process.Kill() // and all its processes with it: see --kill-child
		<-ended
		if s.t.Failed() {
			s.t.Logf("%s said:\n%s", name, log.String())
		}
		s.sh(`group=$(awk '$3 == "cgroup2" {print $2; exit}' /proc/mounts)/clade-$0
			for i in $(seq 100); do find $group -depth -type d -delete 2>/dev/null && exit; sleep 0.1; done`, space)
	})
	var state []byte
	wait.Until(s.t, name+" is up", func() bool {
		if len(ended) > 0 {
			s.t.Fatalf("%s does not start", name)
		}
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid)) // there is none yet
		if m.pid = strings.TrimSpace(string(children)); m.pid != "" {
			state, _ = m.command("systemctl", "is-system-running", "--wait").Output()
		}
		return len(state) > 0 && string(state) != "offline\n"
	})
	s.t.Logf("%s is up: %s", name, bytes.TrimSpace(state))
	return m
}

// command prepares a command on the machine.
func (m *machine) command(args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--target", m.pid, "--all", "env", "-i", "HOME=/root", "TERM=linux", "LANG=C.UTF-8",
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, args...)...)
}

// run runs a script on the machine, without a terminal.
func (m *machine) run(script string) string {
	m.t.Helper()
	out, err := m.command("sh", "-exc", script).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", m.name, err, out)
	}
	return string(out)
}

// reinstall leaves nothing of Clade on a machine, except for the data on its disks.
const reinstall = `systemctl kill -s KILL clade; dpkg --purge clade
	rm -rf /var/lib/clade /etc/clade-join.secret /var/cache/clade.deb`

// put copies a file of this computer to the machine.
func (m *machine) put(from, to string) {
	m.t.Helper()
	f, err := os.Open(from)
	must(m.t, err)
	defer f.Close()
	cmd := m.command("sh", "-c", `cat > "$0"`, to)
	cmd.Stdin = f
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("%s: %v\n%s", m.name, err, out)
	}
}

// types runs a command line at a terminal of the machine, answers each question with "y", and
// returns what the screen showed.
func (m *machine) types(line string) (screen string, err error) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), 5*time.Minute)
	defer cancel()
	cmd := m.command("script", "--quiet", "--return", "--command", "stty cols 160; "+line, "/dev/null")
	keys, err := cmd.StdinPipe()
	must(m.t, err)
	shows, err := cmd.StdoutPipe()
	must(m.t, err)
	must(m.t, cmd.Start())
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })
	defer stop()
	var seen strings.Builder
	answered := 0
	for b := make([]byte, 4096); ; {
		n, err := shows.Read(b)
		seen.Write(b[:n])
		if strings.Count(strings.ToLower(seen.String()), "[y/n]") > answered {
			answered++
			_, err := io.WriteString(keys, "y\n")
			must(m.t, err)
		}
		if err != nil {
			break
		}
	}
	err = errors.Join(cmd.Wait(), ctx.Err())
	screen = strings.ReplaceAll(seen.String(), "\r\n", "\n")
	m.t.Logf("\n%s# %s\n%s", m.name, line, screen)
	return screen, err
}

// bare returns a minimal Debian root file system with systemd, built by debootstrap and kept in the
// user's cache.
func bare(t *testing.T, release string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	root := filepath.Join(cache, "clade-debian", release)
	if _, err := os.Stat(root); err == nil {
		return root
	}
	must(t, os.MkdirAll(filepath.Dir(root), 0o755))
	tmp, err := os.MkdirTemp(filepath.Dir(root), "new-") //nolint:usetesting // where it can be renamed from
	must(t, err)
	defer os.RemoveAll(tmp)
	must(t, os.Chmod(tmp, 0o755))
	debootstrap := exec.CommandContext(t.Context(), "debootstrap", "--variant=minbase",
		"--include=systemd-sysv,iproute2,dbus,kmod,curl", release, tmp)
	if out, err := debootstrap.CombinedOutput(); err != nil {
		t.Fatalf("debootstrap: %v\n%s", err, out[max(0, len(out)-3000):])
	}
	must(t, os.Rename(tmp, root))
	return root
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
