package csi

import (
	"fmt"
	"os/exec"
	"sync/atomic"
	"syscall"

	"github.com/godbus/dbus/v5"

	"clade/cluster/local/logind"
	"clade/integration/need"
	"clade/integration/wait"
)

// cache writes a file, but does not flush it.
func (v *volume) cache(h *host, n int64, word string) {
	h.sh(fmt.Sprintf("%s | dd %s iflag=fullblock", pattern(word), v.piece(h, "of", n)))
}

// survivesReboot requires that a piece is on the volume, and then deletes the volume.
func (v *volume) survivesReboot(h *host, n int64, word string) {
	h.reboot()
	v.take(h)
	v.bring(h)
	v.holds(h, n, word)
	v.take(h)
	v.patiently(v.remove)
}

func unpublishingFlushes(s *site, one, _ *host) {
	v := s.volume("flushed", "ext4", oneNode)
	s.patiently(v.create)
	v.bring(one)
	v.cache(one, 0, "cached")
	v.on(one, v.unpublish)
	v.survivesReboot(one, 0, "cached")
}

// mockLogind serves a private bus.
type mockLogind struct {
	*dbus.Conn
	preparing atomic.Bool
	inhibits  atomic.Int32
}

const logindName, logindPath = "org.freedesktop.login1", "/org/freedesktop/login1"

func (l *mockLogind) Get(_, _ string) (dbus.Variant, *dbus.Error) {
	return dbus.MakeVariant(l.preparing.Load()), nil
}

func (l *mockLogind) Inhibit(_, _, _, _ string) (dbus.UnixFD, *dbus.Error) {
	l.inhibits.Add(1)
	return dbus.UnixFD(syscall.Stdin), nil
}

func (l *mockLogind) announce(shutdown bool) error {
	l.preparing.Store(shutdown)
	return l.Emit(logindPath, logindName+".Manager.PrepareForShutdown", shutdown)
}

func (s *site) startLogind(socket string) *mockLogind {
	need.Program(s.t, "dbus-daemon", "dbus-daemon")
	bus := exec.CommandContext(s.t.Context(), "dbus-daemon", "--session", "--address=unix:path="+socket)
	must(s.t, bus.Start())
	s.t.Cleanup(func() { bus.Wait() })
	l := &mockLogind{}
	wait.Until(s.t, "the bus answers", func() bool {
		l.Conn, _ = dbus.Connect("unix:path=" + socket)
		return l.Conn != nil
	})
	must(s.t, l.Export(l, logindPath, logindName+".Manager"))
	must(s.t, l.Export(l, logindPath, "org.freedesktop.DBus.Properties"))
	_, err := l.RequestName(logindName, 0)
	must(s.t, err)
	return l
}

func aShutdownFlushesAndDisconnects(s *site, one, _ *host) {
	l := s.startLogind(s.dir + "/bus")
	p := one.plugin
	p.env = append(p.env, logind.BusVariable+"="+s.dir+"/bus")
	terminate := func() {
		must(s.t, p.cmd.Process.Signal(syscall.SIGTERM))
		must(s.t, p.cmd.Wait())
		p.kill()
		l.preparing.Store(false)
		before := l.inhibits.Load()
		p.start()
		wait.Until(s.t, "the plugin delays shutdowns", func() bool { return l.inhibits.Load() > before })
	}
	terminate()
	v := s.volume("shutdown", "ext4", oneNode)
	s.patiently(v.create)
	v.on(one, v.attach, v.stage)
	for _, shutdown := range []bool{false, true} {
		l.preparing.Store(shutdown)
		terminate()
		if mounts := one.mounts(); (len(mounts) == 0) != shutdown {
			s.t.Fatalf("shutdown: %t, but the mounts are %v", shutdown, mounts)
		}
	}

	// That shutdown was canceled. In the next one, the kubelet does nothing.
	v.on(one, v.publish)
	v.cache(one, 0, "cached")
	before := l.inhibits.Load()
	must(s.t, l.announce(true))
	wait.Until(s.t, "the plugin notices", func() bool { return p.hasLogged("is shutting down") })
	must(s.t, l.announce(false))
	wait.Until(s.t, "the plugin has finished", func() bool { return l.inhibits.Load() > before })
	v.survivesReboot(one, 0, "cached")
}
