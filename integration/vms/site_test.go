//go:build linux

package vms

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"clade/cluster/admin"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/nvme"
	"clade/cluster/daemon"
	"clade/cluster/host/nvmehost"
	"clade/cluster/local/config"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/cluster/vm"
	"clade/cluster/vm/proxmox"
	"clade/integration/inprocess"
	"clade/integration/need"
	"clade/integration/wait"
)

// site is a cluster without a SAN. The hosts reach the admin API of its first node through an
// Interrupter.
type site struct {
	*client.Client

	t           testing.TB
	dir         string
	cluster     *inprocess.Cluster
	nodes       []*daemon.Runtime
	listeners   []netip.AddrPort
	interrupter *Interrupter
}

func newSite(t *testing.T) *site { return newSiteOf(t, "lab", 1, 1<<30) }

func newSiteOf(t testing.TB, name string, nodes int, diskBytes uint64) *site {
	s := &site{t: t, dir: need.ShortDir(t, "vms-"), cluster: inprocess.New(name, 9000)}
	s.cluster.Ports, s.cluster.SectorCount = nil, 0
	t.Cleanup(s.cluster.Stop)
	var socket string
	for i := range nodes {
		cfg := config.Config{Node: fmt.Sprint("n", i+1), Listen: need.Port(t, "127.0.0.1")}
		cfg.Advertise, cfg.Admin.Peer = cfg.Listen, need.Port(t, "127.0.0.1")
		cfg.NVMe.Listen = []string{need.Port(t, "127.0.0.1")}
		s.listeners = append(s.listeners, netip.MustParseAddrPort(cfg.NVMe.Listen[0]))
		dir := filepath.Join(s.dir, cfg.Node)
		socket = cmp.Or(socket, config.SocketPath(dir, cfg))
		check(t, s.cluster.Prepare(t.Context(), setup.JoinOptions{Dir: dir, Config: cfg, Addr: s.cluster.Token(),
			Disks: []string{dir + ".img"}, DiskBytes: diskBytes}))
		s.nodes = append(s.nodes, s.start(cfg.Node))
	}
	var err error
	s.Client, err = client.New(client.Config{Addresses: []string{"unix:" + socket}})
	check(t, err)
	l, err := net.Listen("unix", filepath.Join(s.dir, "api"))
	check(t, err)
	s.interrupter = NewInterrupter(t, l, socket)
	wait.NoError(t, func() error {
		if _, err := s.CreateVolume(t.Context(), api.VolumeSpec{Name: "probe", SizeBytes: 1 << 20}); err != nil {
			return err
		}
		_, err := s.DeleteVolume(t.Context(), "probe", api.DeleteOptions{})
		return err
	})
	return s
}

func (s *site) start(node string) *daemon.Runtime {
	r, err := s.cluster.Start(filepath.Join(s.dir, node), func(opt *daemon.Options) {
		inprocess.RelaxTiming(&opt.Config)
		opt.Admin = admin.Serve(admin.Options{Dir: opt.Dir, Config: opt.Config, Log: opt.Log})
	})
	check(s.t, err)
	return r
}

func (s *site) volume(name string) *api.Volume {
	s.t.Helper()
	v, err := s.Volume(s.t.Context(), name)
	check(s.t, err)
	return v
}

// host is a machine whose devices are connections in user space. Like Linux, it gives a new device
// the lowest free number. An empty file stands for each device.
type host struct {
	t    testing.TB
	site *site
	name string
	root string
	nqn  string

	patience time.Duration

	mu      sync.Mutex
	noAPI   bool
	key     nvme.Key
	devices map[string]*device // by NGUID
	kill    context.CancelFunc
}

type device struct {
	*nvmehost.Host

	path, nqn      string
	open, readOnly bool
}

func (s *site) newHost(name string) *host {
	h := &host{t: s.t, site: s, name: name, root: filepath.Join(s.dir, name), nqn: "nqn.2026-01.test:" + name,
		key: nvme.NewKey([32]byte{1}), devices: map[string]*device{}}
	for _, dir := range []string{"dev/clade", "etc/pve", "etc/libvirt/qemu"} {
		check(s.t, os.MkdirAll(filepath.Join(h.root, dir), 0o700))
	}
	s.t.Cleanup(func() { h.SetCutOff(true) })
	return h
}

func (h *host) vm() vm.Host {
	return vm.Host{Devices: h, Name: h.name, Root: h.root, Patience: h.patience}
}

func (h *host) connectAPI() (*client.Client, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	socket := filepath.Join(h.site.dir, "api")
	if h.noAPI {
		socket += "-down"
	}
	return client.New(client.Config{Addresses: []string{"unix:" + socket}})
}

func (h *host) setAPI(up bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.noAPI = !up
}

// reboot loses the devices and /run, but tells the cluster nothing.
func (h *host) reboot() {
	h.SetCutOff(true)
	clear(h.devices)
	check(h.t, errors.Join(os.RemoveAll(h.root+"/run"), os.RemoveAll(h.root+"/dev"), os.Mkdir(h.root+"/dev", 0o700)))
}

func (h *host) Login(bool) (api.HostLogin, error) {
	return api.HostLogin{NQN: h.nqn, Key: h.key.Reveal()}, nil
}

func (h *host) Connect(ctx context.Context, a *api.Attachment, readOnly bool) (string, error) {
	if d := h.device(a.NGUID); d != nil && d.nqn == a.NQN {
		return d.path, nil
	}
	if err := errors.Join(h.CheckUnused(ctx, a.NGUID), h.Disconnect(ctx, a.NGUID)); err != nil {
		return "", err
	}
	c, err := nvmehost.Connect(ctx, nvmehost.Options{NQN: h.nqn, Key: h.key}, a.NQN, h.site.listeners)
	if err != nil {
		return "", err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for n := 0; ; n++ {
		path := fmt.Sprintf("%s/dev/nvme%dn1", h.root, n)
		if _, err := os.Stat(path); err != nil {
			h.devices[a.NGUID] = &device{Host: c, path: path, nqn: a.NQN, readOnly: readOnly}
			return path, os.WriteFile(path, nil, 0o600)
		}
	}
}

func (h *host) device(nguid string) *device {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.devices[nguid]
}

func (h *host) CheckUnused(_ context.Context, nguid string) error {
	if d := h.device(nguid); d != nil && d.open {
		return refusal.Refuse(refusal.InUse, "", "%s is open", d.path)
	}
	return nil
}

func (h *host) Disconnect(_ context.Context, nguid string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	d := h.devices[nguid]
	if d == nil {
		return nil
	}
	delete(h.devices, nguid)
	d.Close()
	return os.Remove(d.path)
}

func (h *host) AwaitSize(ctx context.Context, nguid string, bytes uint64) error {
	if d := h.device(nguid); d != nil {
		poll.Until(ctx, poll.Forever, func() bool { return d.Bytes() >= bytes })
	}
	return ctx.Err()
}

func (h *host) List(ctx context.Context) map[string]vm.Device {
	volumes, err := nvmehost.Discover(ctx, nvmehost.Options{NQN: h.nqn}, h.site.listeners[0])
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]vm.Device{}
	for nguid, d := range h.devices {
		all[nguid] = vm.Device{Path: d.path, Ended: err == nil}
		for _, v := range volumes {
			if v.NQN == d.nqn {
				all[nguid] = vm.Device{Path: d.path, Volume: v.Name}
			}
		}
	}
	return all
}

// at returns the device that a link leads to.
func (h *host) at(link string) *device {
	h.t.Helper()
	path, err := os.Readlink(h.root + link)
	check(h.t, err)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, d := range h.devices {
		if d.path == path {
			return d
		}
	}
	h.t.Fatalf("%s leads to %s, which does not exist", link, path)
	return nil
}

func (h *host) Read(link string) string {
	h.t.Helper()
	sector := make([]byte, 512)
	check(h.t, h.at(link).Read(h.t.Context(), 0, sector))
	return string(bytes.TrimRight(sector, "\x00"))
}

func (h *host) Write(link, text string) error {
	h.t.Helper()
	if h.at(link).readOnly {
		return fs.ErrPermission
	}
	sector := make([]byte, 512)
	copy(sector, text)
	return h.at(link).Write(h.t.Context(), 0, sector)
}

func (h *host) Size(link string) uint64 { return h.at(link).Bytes() }

// SetCutOff does not reconnect: every test has ended the host's attachments by then.
func (h *host) SetCutOff(cut bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, d := range h.devices {
		if cut {
			d.Close()
		}
	}
}

func (h *host) SetMembers(text string) {
	check(h.t, os.WriteFile(h.root+"/etc/pve/.members", []byte(text), 0o600))
}

func (h *host) Leftovers() (left []string) {
	for _, dir := range []string{"/dev", "/run"} {
		_ = filepath.WalkDir(h.root+dir, func(path string, e fs.DirEntry, err error) error { // /run may not exist
			if err == nil && !e.IsDir() && e.Name() != "lock" {
				left = append(left, path)
			}
			return nil
		})
	}
	return left
}

func (h *host) Sh(script string) string {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.WaitDelay = h.root, time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// start returns the context of a command that Kill ends.
func (h *host) start() context.Context {
	h.mu.Lock()
	defer h.mu.Unlock()
	var ctx context.Context
	ctx, h.kill = context.WithCancel(h.t.Context())
	return ctx
}

func (h *host) Kill() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kill()
}

// relay stands in for 'clade proxmox', and passes its request to the test process.
const relay = `socket(S, 1, 1, 0); connect(S, pack("Sa108", 1, $ARGV[0])) or die $!; syswrite(S, <STDIN>); print <S>`

// plugin starts the Perl file on the host. Without a command, it talks to the real Go code.
func (h *host) plugin(version int, command ...string) *Plugin {
	perl := need.Program(h.t, "perl", "perl")
	if command == nil {
		command = []string{perl, "-e", relay, h.serveProxmox()}
	}
	source, err := os.ReadFile(PluginFile)
	check(h.t, err)
	check(h.t, os.WriteFile(h.root+"/CladePlugin.pm", source, 0o600))
	check(h.t, os.WriteFile(h.root+"/play.pl", []byte(Player), 0o600))
	h.Sh("mkfifo call result")
	args := append([]string{"-T", h.root + "/play.pl", h.root, fmt.Sprint(version)}, command...)
	player := exec.CommandContext(h.t.Context(), perl, args...)
	player.Stderr = os.Stderr
	check(h.t, player.Start())
	h.t.Cleanup(func() { _ = player.Wait() }) // the end of the test has killed it
	return &Plugin{Machine: h, T: h.t, Name: h.name, Properties: map[string]string{}}
}

func (h *host) serveProxmox() (socket string) {
	l, err := net.Listen("unix", h.root+"/proxmox")
	check(h.t, err)
	h.t.Cleanup(func() { _ = l.Close() })
	connect := func(_, _ string) (*client.Client, error) { return h.connectAPI() }
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_ = proxmox.Serve(h.start(), h.vm(), connect, c, c) // the plugin reports a missing answer
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}
