//go:build linux

package vms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/nvme"
	"clade/cluster/vm"
	"clade/cluster/vm/libvirt"
)

func newLibvirt(t *testing.T, volumes ...string) (s *site, h1, h2 *host) {
	t.Parallel()
	s = newSite(t)
	for _, name := range volumes {
		s.create(name)
	}
	return s, s.newHost("h1"), s.newHost("h2")
}

func (s *site) create(name string) {
	_, err := s.CreateVolume(s.t.Context(), api.VolumeSpec{Name: name, SizeBytes: 1 << 20, Thin: true})
	check(s.t, err)
}

// domain returns a guest's XML. A volume may be followed by further elements of its disk.
func domain(disks ...string) string {
	text := "<domain><devices><disk type='file'><source file='/srv/other.img'/></disk>"
	for _, d := range disks {
		name, more, _ := strings.Cut(d, " ")
		text += fmt.Sprintf("<disk type='block'><source dev='/dev/clade/%s'/>%s</disk>", name, more)
	}
	return text + "</devices></domain>"
}

func (h *host) hookWithin(ctx context.Context, guest, operation string, disks ...string) error {
	_, err := h.runHook(ctx, domain(disks...), guest, operation, "begin")
	return err
}

// runHook returns the guest's XML as libvirt would have it afterwards.
func (h *host) runHook(ctx context.Context, text, guest, operation, argument string) (string, error) {
	var out strings.Builder
	hook := libvirt.Hook{Host: h.vm(), In: strings.NewReader(text), Out: &out, Connect: h.connectAPI}
	hook.StartVirsh = func(args ...string) {
		option := func(name string) string { return args[slices.Index(args, name)+1] }
		begin := fmt.Sprintf("<%s:host xmlns:%[1]s=%q", option("--key"), option("--uri"))
		element := strings.NewReplacer("<host", begin, "</", "</"+option("--key")+":").Replace(option("--set"))
		text = strings.Replace(text, "<devices>", "<metadata>"+element+"</metadata><devices>", 1)
	}
	err := hook.Run(ctx, guest, operation, argument)
	return cmp.Or(out.String(), text), err
}

func (h *host) hook(guest, operation string, disks ...string) error {
	return h.hookWithin(h.t.Context(), guest, operation, disks...)
}

func (h *host) hotplug(guest, operation, volume string) error {
	_, err := h.runHook(h.t.Context(), "", guest, operation, volume)
	return err
}

func TestTheLockFollowsTheGuest(t *testing.T) {
	s, h1, h2 := newLibvirt(t, "root", "data")
	disks := []string{"root", "data"}
	check(t, h1.hook("web", "prepare", disks...))
	check(t, h1.Write("/dev/clade/root", "one"))
	expectError(t, h2.hook("web", "prepare", disks...), "clade volume detach data,root h1")
	check(t, h2.hook("web", "release", disks...))
	expectError(t, h1.hook("twin", "prepare", "root"), "in use by guest web")
	check(t, h1.hook("twin", "release", "root"))

	for _, succeeds := range []bool{false, true} {
		check(t, h2.hook("web", "migrate", disks...))
		check(t, h2.hook("web", "prepare", disks...))
		check(t, h1.Write("/dev/clade/root", fmt.Sprint(succeeds)))
		expect(t, "the destination reads", h2.Read("/dev/clade/root"), succeeds)
		loser := map[bool]*host{false: h2, true: h1}[succeeds]
		check(t, loser.hook("web", "release", disks...))
		expect(t, "the disks are still shared", s.volume("root").Shared || s.volume("data").Shared, false)
		expectError(t, loser.hook("web", "prepare", disks...), "locked by host")
		expect(t, "the host without the guest keeps", loser.Leftovers(), "[]")
	}

	check(t, h2.Write("/dev/clade/root", "last"))
	for _, name := range disks {
		check(t, s.Detach(t.Context(), name, "h2", api.DetachOptions{}))
	}
	check(t, h1.hook("web", "prepare", disks...))
	expect(t, "the fenced host's write fails", h2.Write("/dev/clade/root", "stale") != nil, true)
	check(t, h2.hook("web", "release", disks...))
	expect(t, "the data", h1.Read("/dev/clade/root"), "last")

	h1.reboot()
	expectError(t, h2.hook("web", "prepare", disks...), "locked by host h1")
	check(t, h1.hook("web", "prepare", disks...))
	check(t, h1.hook("web", "release", disks...))
	expect(t, "what is left", fmt.Sprint(s.volume("root").Hosts, h1.Leftovers(), h2.Leftovers()), "[] [] []")
}

func TestAFencedGuestCannotMigrate(t *testing.T) {
	s, h1, h2 := newLibvirt(t, "root")
	h3 := s.newHost("h3")
	start := func(h *host, text string, operations ...string) (_ string, err error) {
		for _, operation := range append(operations, "prepare", "started") {
			if text, err = h.runHook(t.Context(), text, "web", operation, "begin"); err != nil {
				return "", errors.Join(err, h.hook("web", "release"))
			}
		}
		return text, nil
	}
	onH1, err := start(h1, domain("root"))
	check(t, err)
	onH2, err := start(h2, onH1, "migrate")
	check(t, errors.Join(err, h1.hook("web", "release")))

	check(t, s.Detach(t.Context(), "root", "h2", api.DetachOptions{}))
	_, err = start(h3, onH2, "migrate")
	expectError(t, err, "has been fenced")
	onH1, err = start(h1, domain("root"))
	check(t, err)
	_, err = start(h3, onH2, "migrate")
	expectError(t, err, "has been fenced")
	expect(t, "the hosts", s.volume("root").Hosts, "[h1]")

	onH3, err := start(h3, onH1, "migrate")
	check(t, errors.Join(err, h1.hook("web", "release"), h2.hook("web", "release")))
	_, err = start(h2, onH3, "migrate")
	check(t, err)
}

func TestOnlyALiveMigrationSharesTheLock(t *testing.T) {
	_, h1, h2 := newLibvirt(t, "root")
	check(t, h1.hook("web", "prepare", "root"))
	check(t, h2.hook("other", "migrate", "root"))
	expectError(t, h2.hook("web", "prepare", "root"), "locked")

	notes, _ := filepath.Glob(h2.root + vm.RunDir + "/*.arriving") // the pattern is valid
	check(t, os.Chtimes(notes[0], time.Time{}, time.Now().Add(-time.Minute)))
	expectError(t, h2.hook("other", "prepare", "root"), "locked")

	check(t, h2.hook("web", "migrate", "root")) // with --offline
	check(t, os.WriteFile(h2.root+"/etc/libvirt/qemu/web.xml", nil, 0o600))
	expectError(t, h2.hook("web", "prepare", "root"), "locked")
}

func TestAStartAfterAFailedMigrationIsStopped(t *testing.T) {
	s, h1, h2 := newLibvirt(t, "root")
	check(t, h1.hook("web", "prepare", "root"))
	start := func(arguments string) error {
		check(t, errors.Join(h2.hook("web", "migrate", "root"), h2.hook("web", "prepare", "root")))
		h2.Sh("mkdir -p run/libvirt/qemu proc/42; printf 42 > run/libvirt/qemu/web.pid")
		check(t, os.WriteFile(h2.root+"/proc/42/cmdline", []byte(strings.ReplaceAll(arguments, " ", "\x00")), 0o600))
		err := h2.hook("web", "started", "root")
		check(t, h2.hook("web", "release", "root"))
		return err
	}
	check(t, start("qemu -S -incoming defer "))
	check(t, start("")) // the process cannot be inspected
	expectError(t, start("qemu -S -name guest=web-incoming "), "may still run on the source")
	expect(t, "the hosts", s.volume("root").Hosts, "[h1]")
	check(t, h1.Write("/dev/clade/root", "not fenced"))

	check(t, errors.Join(h2.hook("web", "migrate", "root"), h2.hook("web", "restore", "root")))
	expectError(t, h2.hook("web", "prepare", "root"), "locked")
	check(t, h1.hook("web", "release", "root"))
	check(t, errors.Join(h2.hook("web", "prepare", "root"), h2.hook("web", "started", "root")))
}

func TestSimultaneousStartsHaveOneWinner(t *testing.T) {
	s, h1, h2 := newLibvirt(t, "a", "b")
	for range 10 {
		var first, second error
		var both sync.WaitGroup
		both.Go(func() { first = h1.hook("web", "prepare", "a", "b") })
		both.Go(func() { second = h2.hook("web", "prepare", "b", "a") })
		both.Wait()
		expect(t, fmt.Sprint("exactly one of ", first, second, " is an error"), (first == nil) != (second == nil), true)
		expectError(t, errors.Join(first, second), "clade volume detach")
		winner := map[bool]*host{true: h1, false: h2}[first == nil]
		expect(t, "the hosts", append(s.volume("a").Hosts, s.volume("b").Hosts...), []string{winner.name, winner.name})
		check(t, winner.hook("web", "release"))
	}
}

func TestThirtyGuestsStartOnANewHost(t *testing.T) {
	s, h1, _ := newLibvirt(t)
	each := func(do func(name string) error) {
		var all errgroup.Group
		for i := range 30 {
			all.Go(func() error { return do(fmt.Sprint("g", i)) })
		}
		check(t, all.Wait())
	}
	each(func(name string) error { s.create(name); return nil })
	each(func(name string) error { return h1.hook(name, "prepare", name) })
	each(func(name string) error { return h1.Write("/dev/clade/"+name, name) })
	for i := range 30 {
		expect(t, "the data", h1.Read(fmt.Sprint("/dev/clade/g", i)), fmt.Sprint("g", i))
	}
	each(func(name string) error { return h1.hook(name, "release") })
	expect(t, "the host keeps", h1.Leftovers(), "[]")
}

func TestAShareableDiskStaysUntilItsLastGuestStops(t *testing.T) {
	s, h1, h2 := newLibvirt(t, "gfs")
	const disk = "gfs <shareable/>"
	check(t, errors.Join(h1.hook("a", "prepare", disk), h1.hook("b", "prepare", disk), h2.hook("c", "prepare", disk)))
	expectError(t, h1.hook("d", "prepare", "gfs"), "locked by host h2")
	check(t, errors.Join(h1.hook("a", "release"), h2.hook("c", "release")))
	check(t, h1.Write("/dev/clade/gfs", "b"))
	check(t, h1.hook("b", "release"))
	expect(t, "what is left", fmt.Sprint(s.volume("gfs").Hosts, h1.Leftovers()), "[] []")
}

func TestAFailedStartKeepsNothing(t *testing.T) {
	s, h1, _ := newLibvirt(t, "a", "b")
	expectError(t, h1.hook("web", "prepare", "a", "typo"), `no volume "typo"`)
	expectError(t, h1.hook("web", "prepare", s.volume("a").Address), "Write: /dev/clade/a")
	start := func() { _ = h1.hookWithin(h1.start(), "web", "prepare", "a", "b") } // the write below checks it
	for n := 1; s.interrupter.During(n, h1.Kill, start); n++ {
		check(t, h1.hook("web", "release"))
		expect(t, "what is left", fmt.Sprint(s.volume("a").Hosts, s.volume("b").Hosts, h1.Leftovers()), "[] [] []")
	}
	check(t, h1.Write("/dev/clade/b", "started"))

	h1.setAPI(false)
	expectError(t, h1.hook("web", "release"), "does not answer")
	h1.setAPI(true)
	check(t, errors.Join(h1.hook("other", "prepare", "a", "b"), h1.hook("other", "release")))
	expect(t, "what is left", fmt.Sprint(s.volume("a").Hosts, h1.Leftovers()), "[] []")
}

func TestTheHookTakesNothingFromOthers(t *testing.T) {
	s, h1, h2 := newLibvirt(t, "root")
	check(t, h1.hook("web", "prepare", "root"))
	h1.at("/dev/clade/root").open = true

	h2.nqn, h2.key = h1.nqn, nvme.NewKey([32]byte{2}) // a cloned machine, which cannot connect
	expect(t, "the clone fails", h2.hook("web", "prepare", "root") != nil, true)
	check(t, h1.Write("/dev/clade/root", "not fenced"))

	check(t, os.RemoveAll(h1.root+vm.RunDir)) // now it is an operator's mount
	expectError(t, h1.hook("other", "prepare", "root"), "is open")
	check(t, h1.hook("other", "release"))
	check(t, h1.Write("/dev/clade/root", "still mounted"))

	reinstalled := s.newHost("h1")
	reinstalled.nqn += "-new"
	expectError(t, reinstalled.hook("web", "prepare", "root"), "--replace")
}

func TestARenamedDiskKeepsItsLinkAndItsLock(t *testing.T) {
	s, h1, _ := newLibvirt(t, "root")
	check(t, h1.hook("web", "prepare", "root"))
	check(t, h1.Write("/dev/clade/root", "first"))
	_, err := s.UpdateVolume(t.Context(), "root", api.VolumeUpdate{Name: "old"})
	check(t, err)
	s.create("root")
	expectError(t, h1.hook("other", "prepare", "old"), "in use by guest web")
	expectError(t, h1.hook("other", "prepare", "root"), "another volume")
	expect(t, "the data", h1.Read("/dev/clade/root"), "first")
	check(t, h1.hook("web", "release"))
	expect(t, "what is left", fmt.Sprint(s.volume("old").Hosts, h1.Leftovers()), "[] []")
}

func TestHotPlug(t *testing.T) {
	s, h1, h2 := newLibvirt(t, "root", "data")
	check(t, errors.Join(h1.hook("web", "prepare", "root"), h1.hotplug("web", "plug", "data")))
	expectError(t, h2.hotplug("db", "plug", "data"), "locked by host h1")
	h1.at("/dev/clade/data").open = true
	expectError(t, h1.hotplug("web", "unplug", "data"), "is open")
	h1.at("/dev/clade/data").open = false
	check(t, h1.hotplug("web", "unplug", "data"))
	expect(t, "the hosts", fmt.Sprint(s.volume("root").Hosts, s.volume("data").Hosts), "[h1] []")
}

func TestOtherGuestsAndHooksNeedNoCluster(t *testing.T) {
	run := func(operation, text string) error {
		hook := libvirt.Hook{Host: vm.Host{Root: t.TempDir()}, In: strings.NewReader(text),
			Connect: func() (*client.Client, error) { return nil, errors.New("no cluster") }}
		return hook.Run(t.Context(), "web", operation, "begin")
	}
	for operation, text := range map[string]string{"migrate": domain(), "prepare": domain("pve/vm/vm-1-disk-0"),
		"release": domain("root"), "reconnect": "no XML", "started": domain("root")} {
		check(t, run(operation, text))
	}
	overlay := `<domain><devices><disk><source file='/srv/overlay'/>
		<backingStore><source dev='/dev/clade/root'/></backingStore></disk></devices></domain>`
	expectError(t, run("prepare", overlay), "no cluster")
}
