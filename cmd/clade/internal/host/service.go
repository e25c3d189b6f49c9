//go:build linux

package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/machine"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// Where systemd runs, each device's server is a service. Its unit is in runtimeUnits, and for a
// persistent device in persistentUnits. No package owns it, so an upgrade does not restart it.
const (
	runtimeUnits    = "/run/systemd/system"
	persistentUnits = "/etc/systemd/system"
)

// volumeUnit is ordered before remote-fs-pre.target, so file systems with _netdev are unmounted
// before it stops. KillMode=mixed keeps nbdfuse running while the server flushes the device.
const volumeUnit = `# Written by clade host connect. To remove it: %[3]s
[Unit]
Description=Clade %[1]s
Wants=network-online.target remote-fs-pre.target
After=network-online.target clade.service
Before=remote-fs-pre.target
StartLimitIntervalSec=0

[Service]
ExecStart=%[2]s
Restart=always
RestartSec=2
KillMode=mixed
OOMScoreAdjust=-900
LimitMEMLOCK=infinity

[Install]
WantedBy=remote-fs.target
`

func unitName(at volref.Address) string { return "clade-volume-" + at.String() + ".service" }

func stableName(volume fmt.Stringer) string { return "/dev/clade/" + volume.String() }

func ruleFile(volume fmt.Stringer) string {
	return "/run/udev/rules.d/61-clade-" + volume.String() + ".rules"
}

func hasUnit(dir string, at volref.Address) bool {
	return machine.HasSystemd() && machine.Exists(filepath.Join(dir, unitName(at)))
}

func isPersistent(at volref.Address) bool { return hasUnit(persistentUnits, at) }

// unitText returns the unit that runs a command line.
func unitText(at volref.Address, command []string) string {
	return serviceText("volume "+at.String(), refusal.Command("host", "disconnect", at), command)
}

func serviceText(description, removal string, command []string) string {
	expansions := strings.NewReplacer("%", "%%", "$", "$$")
	words := cli.Texts(command, func(word string) string { return expansions.Replace(strconv.Quote(word)) })
	return fmt.Sprintf(volumeUnit, description, strings.Join(words, " "), removal)
}

func systemctl(args ...string) error {
	_, err := machine.Run("systemctl", args...)
	return err
}

// startService has systemd run the server, and waits for the device and its stable name.
func startService(ctx context.Context, d *blockdev.Device, args []string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	unit := unitName(d.Address)
	if !isPersistent(d.Address) {
		text := unitText(d.Address, append(append([]string{program}, args...), "--service"))
		if err := os.WriteFile(filepath.Join(runtimeUnits, unit), []byte(text), 0o644); err != nil {
			return err
		}
	}
	if err := errors.Join(systemctl("daemon-reload"), systemctl("start", unit)); err != nil {
		return err
	}
	ready := func() bool { return d.Works() && blockdev.Number(stableName(d.Address)) == blockdev.Number(d.Path()) }
	if !poll.Until(ctx, 3*blockdev.AnswerMax, ready) {
		return refusal.Fail(refusal.Failed, "See: journalctl -u "+unit,
			"the server of %s has connected no device", d.Address)
	}
	return nil
}

// persist makes a running service start at boot, without restarting it.
func persist(d *blockdev.Device) error {
	unit := unitName(d.Address)
	if !isPersistent(d.Address) {
		from, to := filepath.Join(runtimeUnits, unit), filepath.Join(persistentUnits, unit)
		text, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, text, 0o644)
		}
		if err == nil {
			err = errors.Join(blockdev.Sync(to), os.Remove(from))
		}
		if err != nil {
			return err
		}
	}
	return systemctl("enable", unit)
}

// removeService stops and removes a device's service and its stable name, if it has them.
func removeService(at volref.Address) error {
	if !isPersistent(at) && !hasUnit(runtimeUnits, at) {
		return nil
	}
	unit := unitName(at)
	if err := systemctl("disable", "--now", unit); err != nil {
		return err
	}
	err := removeFiles(filepath.Join(persistentUnits, unit), filepath.Join(runtimeUnits, unit))
	return errors.Join(err, removeLink(at), systemctl("daemon-reload"))
}

func removeFiles(paths ...string) error {
	for _, path := range paths {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func removeLink(volume fmt.Stringer) error {
	err := removeFiles(ruleFile(volume), stableName(volume))
	_, _ = machine.Run("udevadm", "control", "--reload") // a container has no udev
	return err
}

// udevMatch selects a device in a udev rule. Device numbers are reused, so it also matches
// what identifies this connection.
func udevMatch(d *blockdev.Device, path string) string {
	number := blockdev.Number(path)
	match := fmt.Sprintf(`ENV{MAJOR}=="%d", ENV{MINOR}=="%d"`, unix.Major(number), unix.Minor(number))
	switch d.Transport {
	case blockdev.NBD:
		match += fmt.Sprintf(`, ATTR{pid}=="%s"`, machine.Text(blockdev.Sysfs(path, "pid")))
	case blockdev.FUSE:
		match += fmt.Sprintf(`, ATTR{loop/backing_file}=="*%s*"`, filepath.Base(d.Dir))
	}
	return match
}

// createLink creates a device's stable name. systemd mounts a device from fstab only if udev knows
// the name, so the link is made directly only where udev does not run.
func createLink(volume fmt.Stringer, path, match string) error {
	rule := ruleFile(volume)
	name := stableName(volume)
	if err := errors.Join(os.MkdirAll(filepath.Dir(rule), 0o755), os.MkdirAll(filepath.Dir(name), 0o755)); err != nil {
		return err
	}
	text := fmt.Sprintf(`ACTION!="remove", SUBSYSTEM=="block", %s, SYMLINK+="clade/%s"`+"\n", match, volume)
	if err := os.WriteFile(rule, []byte(text), 0o644); err != nil {
		return err
	}
	if _, err := machine.Run("udevadm", "control", "--reload"); err == nil {
		return os.WriteFile(blockdev.Sysfs(path, "uevent"), []byte("change"), 0)
	}
	_ = os.Remove(name) // otherwise Symlink fails
	return os.Symlink(path, name)
}

// serverOptions are the flags of the server command.
type serverOptions struct {
	*hostOptions
	serial, transport string
	service           bool
}

// serverCommand is what connect starts. Units that earlier releases have written call it, so its
// flags must stay.
func (h *hostOptions) serverCommand() *cobra.Command {
	o := &serverOptions{hostOptions: h}
	cmd := &cobra.Command{
		Use: "server ADDRESS", Short: "Serve one volume for 'host connect', which runs this",
		Hidden: true, Args: cli.ExactArgs(1), RunE: o.serve,
	}
	f := cmd.Flags()
	f.StringVar(&o.serial, "serial", "", "the volume's serial number")
	f.StringVar(&o.transport, "transport", "auto", "as for connect")
	f.BoolVar(&o.service, "service", false, "systemd has started this process")
	return cmd
}

func (o *serverOptions) serve(cmd *cobra.Command, args []string) error {
	at, err := volref.ParseAddress(args[0])
	if err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	d, err := blockdev.Load(deviceDir(at.String()))
	if !o.service {
		if err != nil {
			return err
		}
		syscall.CloseOnExec(blockdev.InheritedLock)
		return d.Serve(cmd.Context(), log, nil)
	}
	if d.Transport == "" { // the first start after a boot
		d.Address, d.Volume, d.Interfaces, d.Standalone = at, o.serial, o.Interfaces, true
		var names []string
		if names, _, err = blockdev.FindInterfaces(cmd.Context(), o.Interfaces); err == nil {
			d.Interfaces = names
			d.Transport, err = blockdev.ChooseTransport(o.transport, names)
		}
		if err := errors.Join(err, save(d)); err != nil { // saved in any case, so that devices lists it
			return err
		}
	}
	lock, err := d.Lock()
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // only its lock matters
	link := func(path string) error { return createLink(d.Address, path, udevMatch(d, path)) }
	return d.Serve(cmd.Context(), log, link)
}
