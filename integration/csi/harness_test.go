package csi

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"clade/cluster/core/report"
	"clade/integration/lab"
	"clade/integration/need"
	"clade/integration/wait"
)

var long = flag.Bool("csi.long", false, "also csi-sanity, every fault after every call, 255 volumes, and guests: some minutes")

const (
	mib = 1 << 20
	// ample is the timeout for steps that are normally instant. It allows for a heavily loaded
	// machine.
	ample = 5 * time.Minute
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "relay" {
		relay(os.Args[2:])
		return
	}
	flag.Parse()
	if os.Geteuid() == 0 {
		_, _ = lab.Sweep() // remove the labs of killed test runs
	}
	os.Exit(m.Run())
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), ample) // cleanups need it, too
	t.Cleanup(cancel)
	return ctx
}

// refused checks an error's code, and that its message contains words.
func refused(t testing.TB, err error, code codes.Code, words string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(err.Error(), words) {
		t.Fatalf("want %s with %q, got: %v", code, words, err)
	}
}

func shell(t testing.TB, script string) (string, error) {
	out, err := exec.CommandContext(within(t), "sh", "-ec", script).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// plugin is a process of 'clade csi', and a connection to it.
type plugin struct {
	t         testing.TB
	namespace string
	socket    string
	env, args []string
	cmd       *exec.Cmd
	conn      *grpc.ClientConn
}

func (s *site) plugin(name, namespace string, env []string, args ...string) *plugin {
	s.t.Helper()
	p := &plugin{t: s.t, namespace: namespace, socket: filepath.Join(s.dir, name+".sock"), env: env, args: append([]string{s.binary, "csi"}, args...)}
	s.t.Cleanup(func() {
		p.kill()
		if log, _ := os.ReadFile(p.socket + ".log"); s.t.Failed() {
			s.t.Logf("log of %s:\n%s", name, log[max(0, len(log)-2500):])
		}
	})
	p.start()
	return p
}

// start enters only the network namespace, so that the test sees the plugin's mounts.
func (p *plugin) start() {
	p.t.Helper()
	log, err := os.OpenFile(p.socket+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(p.t, err)
	defer log.Close()
	p.cmd = exec.Command("nsenter", append([]string{"--net=/run/netns/" + p.namespace}, p.args...)...)
	p.cmd.Env, p.cmd.Stderr = append(append(os.Environ(), "CSI_ENDPOINT=unix://"+p.socket), p.env...), log
	must(p.t, p.cmd.Start())
	wait.Until(p.t, "the plugin answers", func() bool {
		if stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid)); strings.Contains(string(stat), ") Z ") {
			p.t.Fatal("the plugin has ended")
		}
		p.conn, err = grpc.NewClient("unix://"+p.socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(p.t, err)
		if _, err = spec.NewIdentityClient(p.conn).GetPluginInfo(within(p.t), &spec.GetPluginInfoRequest{}); err != nil {
			p.conn.Close()
		}
		return err == nil
	})
}

func (p *plugin) kill() {
	if p.cmd != nil {
		p.cmd.Process.Kill()
		p.cmd.Wait()
		p.cmd = nil
	}
	if p.conn != nil {
		p.conn.Close()
	}
}

// site is a lab without volumes, and a controller that reaches all of its nodes over HTTPS.
type site struct {
	t           testing.TB
	lab         *lab.Lab
	dir, binary string
	controller  *plugin
}

func newSite(t testing.TB) *site {
	t.Helper()
	return newSiteWith(t, lab.Spec{})
}

func newSiteWith(t testing.TB, shape lab.Spec) *site {
	t.Helper()
	need.Namespaces(t)
	for program, debian := range map[string]string{"nbdfuse": "libnbd-bin", "nsenter": "util-linux", "mkfs.ext4": "e2fsprogs", "mkfs.xfs": "xfsprogs"} {
		need.Program(t, program, debian)
	}
	dir := need.ShortDir(t, "cs-")
	shareMounts(t, dir)
	s := &site{t: t, dir: dir, binary: need.Clade(t)}
	var err error
	shape.Name, shape.Dir, shape.Binary = filepath.Base(dir), filepath.Join(dir, "lab"), s.binary
	shape.Held, shape.Slots, shape.DiskBytes = true, -1, cmp.Or(shape.DiskBytes, 16<<30)
	shape.NotStrict = true // the same test on physical and virtual machines
	s.lab, err = lab.Up(within(t), shape, nil)
	must(t, err)
	t.Cleanup(func() { must(t, s.lab.Down()) })
	var apis []string
	for _, n := range s.lab.Nodes {
		addr := fmt.Sprintf("10.77.%d.%d:7772", cmp.Or(s.lab.Uplink, &lab.Uplink{}).Subnet, n.Host)
		if shape.NVMe { // hosts reach only this network
			addr = fmt.Sprintf("10.78.0.%d:7772", n.Host)
		}
		path := filepath.Join(s.lab.DataDir(n.Name), "config.toml")
		config, err := os.ReadFile(path)
		must(t, err)
		must(t, os.WriteFile(path, regexp.MustCompile(`(?m)^\[admin\]$`).ReplaceAll(config, []byte("[admin]\nhttps = '"+addr+"'")), 0o600))
		must(t, s.lab.Do(lab.FaultKillAll, n.Name))
		apis = append(apis, "https://"+addr)
	}
	for _, n := range s.lab.Nodes {
		must(t, s.lab.Do(lab.FaultRestart, n.Name))
	}
	s.healthy()
	token := s.clade("token", "create", "csi", "--role", "admin")
	s.controller = s.plugin("controller", "clade-"+s.lab.Spec.Name+"-n1", []string{"CLADE_TOKEN=" + token}, "--mode", "controller", "--api",
		strings.Join(apis, ","))
	return s
}

// shareMounts makes dir a shared mount, as systemd does with every mount. Other tests create mount
// namespaces at any time, with 'ip netns exec'. Each gets a copy of the mounts that exist, and the
// copy of a private mount survives umount and keeps its device busy.
func shareMounts(t testing.TB, dir string) {
	t.Helper()
	must(t, syscall.Mount(dir, dir, "", syscall.MS_BIND, ""))
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	must(t, syscall.Mount("", dir, "", syscall.MS_SHARED, ""))
}

// healthy waits until all nodes are up and all volumes healthy.
func (s *site) healthy() {
	s.t.Helper()
	must(s.t, lab.AwaitLeases(within(s.t), s.lab))
	must(s.t, lab.Await(within(s.t), s.lab, "all is well", func(st *lab.NodeStatus) bool {
		ok := st.Leader != 0
		for _, n := range st.Nodes {
			ok = ok && n.State == "up"
		}
		for _, d := range st.Disks {
			ok = ok && d.State == "ok"
		}
		for _, v := range st.Volumes {
			ok = ok && v.Health == "healthy"
		}
		return ok
	}))
}

func (s *site) clade(args ...string) string {
	s.t.Helper()
	out, err := s.lab.Run(within(s.t), 0, append(args, "--dir", s.lab.DataDir("n1")))
	must(s.t, err)
	return strings.TrimSpace(out)
}

// status returns the status of the volume with the given ID, or nil.
func (s *site) status(id string) *report.VolumeStatus {
	s.t.Helper()
	st, err := s.lab.AskCluster(within(s.t))
	must(s.t, err)
	for i := range st.Volumes {
		if st.Volumes[i].Serial == strings.TrimPrefix(id, "luks:") {
			return &st.Volumes[i]
		}
	}
	return nil
}

func (s *site) api() spec.ControllerClient { return spec.NewControllerClient(s.controller.conn) }

// host is a machine with a node service: an interface of the lab, or a guest.
type host struct {
	t      testing.TB
	dir    string
	id     string
	plugin *plugin // nil: it is a guest
	guest  grpc.ClientConnInterface
	try    func(script string) (string, error)
}

func (h *host) api() spec.NodeClient {
	if h.plugin == nil {
		return spec.NewNodeClient(h.guest)
	}
	return spec.NewNodeClient(h.plugin.conn)
}

func (h *host) sh(script string) string {
	h.t.Helper()
	out, err := h.try(script)
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// host adds an interface to the SAN, and runs a plugin on it. All hosts share one host name.
func (s *site) host(name string, args ...string) *host {
	s.t.Helper()
	h := &host{t: s.t, dir: filepath.Join(s.dir, name), try: func(script string) (string, error) { return shell(s.t, script) }}
	h.sh(fmt.Sprintf(`ip -n %[1]s link add to-%[3]s mtu 9000 type veth peer name %[3]s mtu 9000 netns %[2]s
		ip -n %[1]s link set to-%[3]s master %[4]s up; ip -n %[2]s link set %[3]s up`, s.lab.SANNamespace(), s.lab.InitiatorNamespace(), name, s.lab.SANBridge(0)))
	s.t.Cleanup(h.powerOff)
	if len(args) == 0 {
		args = []string{"--mode", "node"}
	}
	h.plugin = s.plugin(name, s.lab.InitiatorNamespace(), nil, append(args, "-i", name, "--state-dir", h.dir+"/state")...)
	h.introduce()
	return h
}

func (h *host) introduce() {
	h.t.Helper()
	info, err := h.api().NodeGetInfo(within(h.t), &spec.NodeGetInfoRequest{})
	must(h.t, err)
	h.id = info.GetNodeId()
}

// sessions returns the names of the host's session directories.
func (h *host) sessions() (names []string) {
	entries, _ := os.ReadDir(h.dir + "/state")
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// signalServers signals the NBD servers of the host's plugin, and returns their number.
func (h *host) signalServers(signal syscall.Signal) (n int) {
	lines, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range lines {
		if line, _ := os.ReadFile(path); strings.HasPrefix(string(line), "clade\x00csi\x00server\x00"+h.dir+"/state/") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			syscall.Kill(pid, signal)
			n++
		}
	}
	return n
}

// loops returns the loop devices on the FUSE files of some sessions. Stacked devices come first.
func loops(sessions []string) (devices []string) {
	files, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	on := func(suffix string) (out []string) {
		for _, path := range files {
			if backing, _ := os.ReadFile(path); strings.HasSuffix(strings.TrimSuffix(strings.TrimSpace(string(backing)), " (deleted)"), suffix) {
				out = append(out, "/dev/"+strings.Split(path, "/")[3])
			}
		}
		return out
	}
	for _, session := range sessions {
		for _, device := range on("/clade-" + session) {
			devices = append(append(devices, on(device)...), device)
		}
	}
	return devices
}

func (h *host) mounts() []string {
	return strings.Fields(h.sh(`awk '$2 ~ "^` + h.dir + `/" { print $2 }' /proc/mounts`))
}

// powerOff simulates a power failure. No cached data reaches a volume.
func (h *host) powerOff() {
	if h.plugin != nil {
		h.plugin.kill()
	}
	wait.Until(h.t, "the servers have died", func() bool { return h.signalServers(syscall.SIGKILL) == 0 })
	for _, path := range h.mounts() {
		syscall.Unmount(path, syscall.MNT_DETACH)
	}
	for _, device := range loops(h.sessions()) {
		h.try("losetup -d " + device)
	}
}

// reboot simulates a power failure, and a restart with a new boot ID.
func (h *host) reboot() {
	h.t.Helper()
	h.powerOff()
	for _, name := range h.sessions() {
		path, notes := filepath.Join(h.dir, "state", name, "session.json"), map[string]any{}
		if raw, err := os.ReadFile(path); err == nil {
			must(h.t, json.Unmarshal(raw, &notes))
			notes["boot"] = "an earlier one"
			raw, _ = json.Marshal(notes)
			must(h.t, os.WriteFile(path, raw, 0o600))
		}
	}
	h.plugin.start()
}

// isClean checks that nothing is left on a host after all volumes were unstaged.
func (h *host) isClean() {
	h.t.Helper()
	if left := h.mounts(); len(left) > 0 {
		h.t.Fatalf("still mounted: %v", left)
	}
	wait.Until(h.t, "no notes are left", func() bool { return h.sh("ls "+h.dir+"/state") == "" })
	if h.plugin != nil && h.signalServers(0) > 0 {
		h.t.Fatal("a server still runs")
	}
}
